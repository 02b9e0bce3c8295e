package sqlroutine

import (
	"regexp"
	"strings"
)

// statementEnd matches a line that ends with a semicolon and is no comment.
var statementEnd = regexp.MustCompile(`^\s*([^\s-].*)?;\n$`)

// AlembicSteps turns a script of schema steps into the function upgrade of an Alembic revision.
func AlembicSteps(script string) string {
	var statements []string
	var statement strings.Builder
	for line := range strings.Lines(script) {
		statement.WriteString(line)
		if statementEnd.MatchString(line) {
			statements = append(statements, strings.TrimSuffix(statement.String(), ";\n"))
			statement.Reset()
		}
	}
	return alembic(statements)
}

// alembic returns a Python function that executes the statements. Most drivers take only one at a time.
func alembic(statements []string) string {
	var b strings.Builder
	b.WriteString("def upgrade():\n")
	for _, statement := range statements {
		b.WriteString(`    op.execute("""` + "\n" + escapeForAlembic(strings.TrimSpace(statement)) + "\n" + `""")` + "\n")
	}
	if len(statements) == 0 {
		b.WriteString("    pass\n")
	}
	return b.String()
}

var (
	sqlAlchemyParameter = regexp.MustCompile(`([^:\w$]):([\w$]+[^:\w$])`)
	pythonEscapes       = strings.NewReplacer(`\`, `\\`, `"""`, `\"\"\"`)
)

// escapeForAlembic protects what the name of a schema or a prefix may contain.
func escapeForAlembic(statement string) string {
	return pythonEscapes.Replace(sqlAlchemyParameter.ReplaceAllString(statement, `$1\:$2`))
}
