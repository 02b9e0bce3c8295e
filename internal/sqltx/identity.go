package sqltx

import (
	"database/sql"
	"reflect"

	"github.com/outbox-suite/outbox/dialect"
)

// maxWrappers ends the search in a wrapper that refers to itself.
const maxWrappers = 16

// Identity returns a map key that is equal for a transaction, its wrappers and its savepoints, or nil if there is none.
// It knows a wrapper by a transaction in a field named Tx or tx, as sqlx, bun, GORM and pgx have.
func Identity(tx dialect.Tx) any {
	v := reflect.ValueOf(tx)
	for range maxWrappers {
		inner := wrapped(v)
		if !inner.IsValid() {
			break
		}
		v = inner
	}
	switch {
	case v.Kind() == reflect.Pointer:
		return v.UnsafePointer() // Interface would refuse a private field
	case isKey(tx):
		return tx
	}
	return nil
}

// wrapped returns the transaction that v wraps, or the zero Value.
func wrapped(v reflect.Value) reflect.Value {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct || v.Type() == reflect.TypeFor[sql.Tx]() {
		return reflect.Value{}
	}
	for i := range v.NumField() {
		field := v.Type().Field(i)
		if field.Name != "Tx" && field.Name != "tx" {
			continue
		}
		if _, commits := field.Type.MethodByName("Commit"); !commits || v.Field(i).IsZero() {
			continue
		}
		if field.Type.Kind() == reflect.Interface {
			return v.Field(i).Elem()
		}
		return v.Field(i)
	}
	return reflect.Value{}
}
