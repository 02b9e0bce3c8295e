package outbox_test

import (
	"database/sql"
	"reflect"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
)

// Methods that join a business change must not accept a pool or connection, which would
// write outside the transaction. Assignability decides whether a call compiles.
func TestOutsideTransactionDoesNotCompile(t *testing.T) {
	methods := []struct {
		name string
		f    reflect.Type
		tx   int // the index of the transaction among the parameters
	}{
		{"outbox.Outbox.Enqueue", reflect.TypeOf((*outbox.Outbox).Enqueue), 2},
		{"inbox.Inbox.Record", reflect.TypeOf((*inbox.Inbox).Record), 2},
		{"inbox.Inbox.RecordNext", reflect.TypeOf((*inbox.Inbox).RecordNext), 2},
		{"inbox.Inbox.Skip", reflect.TypeOf((*inbox.Inbox).Skip), 2},
		{"dialect.Producer.Insert", reflect.TypeOf(dialect.Producer.Insert), 2},
		{"dialect.Inbox.Record", reflect.TypeOf(dialect.Inbox.Record), 2},
		{"dialect.Reviser.Revise", reflect.TypeOf(dialect.Reviser.Revise), 2},
		{"dialect.Reviser.Advance", reflect.TypeOf(dialect.Reviser.Advance), 2},
		{"dialect.Reviser.SetProgress", reflect.TypeOf(dialect.Reviser.SetProgress), 2},
	}
	for _, m := range methods {
		parameter := m.f.In(m.tx)
		if tx := reflect.TypeFor[*sql.Tx](); !tx.AssignableTo(parameter) {
			t.Errorf("%s: %v is not assignable to the parameter of type %v, want it accepted", m.name, tx, parameter)
		}
		for _, outside := range []reflect.Type{reflect.TypeFor[*sql.DB](), reflect.TypeFor[*sql.Conn](), reflect.TypeFor[*sql.Stmt]()} {
			if outside.AssignableTo(parameter) {
				t.Errorf("%s: %v is assignable to the parameter of type %v, want a compile error", m.name, outside, parameter)
			}
		}
	}
}
