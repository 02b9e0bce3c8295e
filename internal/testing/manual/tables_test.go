package manual_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/sqlserver"
)

// Each list in tables.md has one row for each table that the engines create, and no other.
func TestTablesPageNamesEveryTable(t *testing.T) {
	inDocs(t)
	page := document(t, "reference/tables.md")
	for _, d := range []dialect.Dialect{postgres.New(), mysql.New(), sqlite.New(), sqlserver.New(), oracle.New()} {
		created := createdTables(t, d)
		if len(created) != 12 {
			t.Errorf("%s creates %d tables, and the page says twelve", d.Name(), len(created))
		}
		for _, heading := range []string{"The tables", "Indexes"} {
			_, text, _ := strings.Cut(page, "\n## "+heading+"\n")
			text, _, _ = strings.Cut(text, "\n## ")
			if listed := tableNames("(?m)^`(\\w+)` \\|", text); !slices.Equal(listed, created) {
				t.Errorf("%q lists %v, and %s creates %v", heading, listed, d.Name(), created)
			}
		}
	}
}

func createdTables(t *testing.T, d dialect.Dialect) []string {
	t.Helper()
	store, err := d.Bind(dialect.Tables{Prefix: "outbox", Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	var schema strings.Builder
	for _, step := range store.Steps() {
		schema.WriteString(step.SQL)
	}
	return tableNames(`CREATE TABLE (?:IF NOT EXISTS )?\W?(\w+)\W? \(`, schema.String())
}

// tableNames returns what the pattern's group matches in text, sorted and in lower case.
func tableNames(pattern, text string) []string {
	var names []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ToLower(m[1]))
	}
	slices.Sort(names)
	return names
}
