// Package sqltx adapts the transactions of libraries that rewrite statements, and runs work after a commit.
package sqltx

import (
	"database/sql"
	"reflect"

	"github.com/outbox-suite/outbox/dialect"
)

// Unwrap returns the *sql.Tx inside a bun.Tx, or inside a type that embeds a bun.Tx.
// Bun formats arguments into the statement by its own placeholders and passes none to
// the driver. Any other tx is returned as it is, so wrappers that trace keep working.
//
// Reflection keeps bun out of the imports. The tests are in examples/embedding.
func Unwrap(tx dialect.Tx) dialect.Tx {
	if _, plain := tx.(*sql.Tx); plain {
		return tx
	}
	for v := reflect.Indirect(reflect.ValueOf(tx)); v.Kind() == reflect.Struct; {
		field, ok := v.Type().FieldByName("Tx")
		if !ok || !field.Anonymous {
			break
		}
		inner, err := v.FieldByIndexErr(field.Index)
		if err != nil {
			break
		}
		if plain, ok := reflect.TypeAssert[*sql.Tx](inner); ok && v.Type().PkgPath() == "github.com/uptrace/bun" {
			return plain
		}
		v = reflect.Indirect(inner)
	}
	return tx
}
