package mysql_test

import (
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
