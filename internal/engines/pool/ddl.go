package pool

import "regexp"

var (
	ddl        = regexp.MustCompile(`(?i)^(\s|--.*\n)*(CREATE|ALTER|DROP)\s`)
	sessionDDL = regexp.MustCompile(`(?i)^\s*ALTER\s+SESSION\s`)
)

// IsDDL reports whether a statement changes the schema. Its time may grow with a table, and it cannot be split. So a
// pool's limit on the wait for an answer does not apply, and only its context ends it.
func IsDDL(statement string) bool {
	return ddl.MatchString(statement) && !sessionDDL.MatchString(statement)
}
