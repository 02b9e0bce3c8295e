package mysql_test

import (
	"math/rand/v2"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/skeleton"
	"github.com/outbox-suite/outbox/mysql"
)

// FuzzNames checks that names change only the quoted identifiers of statements.
func FuzzNames(f *testing.F) {
	skeleton.Fuzz(f, '`', '`', func(schema, prefix string) (string, bool) {
		store, err := mysql.New().Bind(dialect.Tables{Schema: schema, Prefix: prefix, Lanes: 3})
		if err != nil {
			return "", false
		}
		return mysql.Rendered(store), true
	}, skeleton.Same)
}

// TestNamesComeBack checks that the server reads quoted names back unchanged.
func TestNamesComeBack(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		source := rand.New(rand.NewPCG(1, 2))
		for range 300 {
			name := "x" + skeleton.Name(source, 20) // an alias loses its leading space
			if _, err := mysql.New().Bind(dialect.Tables{Prefix: name, Lanes: 1}); err != nil {
				continue // it is refused
			}
			rows, err := f.DB.QueryContext(t.Context(), "SELECT 1 AS "+mysql.Quote(name)) //nolint:rowserrcheck // no row is read
			f.OK(err)
			columns, err := rows.Columns()
			f.OK(err)
			f.OK(rows.Close()) //nolint:sqlclosecheck // in a loop
			f.Is("the column", columns[0], name)
		}
	})
}
