package optional

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// A Repairer is a store that can list messages without their content, and undo a discard. Package sqlrepair
// does the work. The store's Discard records a scheduled message's due time; see package donereason.
type Repairer interface {
	// Repairs describes the store. It does no I/O.
	Repairs() Repairs
}

// Repairs describes an engine that is bound to its tables.
type Repairs struct {
	// Keys has the basics. Its Read must leave the choice of an index to the server.
	Keys
	// Where returns a filter's conditions, each after an AND, with placeholders numbered from 1. A table's alias
	// is the first letter of its name.
	Where func(table dialect.Table, f dialect.Filter) (text string, args []any)
	// Hint follows a table's alias in a SELECT, and the done table's name in an UPDATE. It may be nil.
	Hint func(table dialect.Table, byID bool) string
	// Content lists the columns that all three tables of messages have, separated by ", ". It may leave out seq and replay.
	Content string
	// Held calls insert with the columns and values that make a new parked row held.
	Held func(insert func(columns, values string) error) error
	// Source, if set, rewrites the query of an INSERT into the given columns.
	Source func(columns, query string) string
	// Promote makes the first row of each key its head.
	Promote func(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error
	// BinaryReason is set if a reason is passed as bytes.
	BinaryReason bool
	// Denied reports whether err says that the user lacks a privilege.
	Denied func(err error) bool
}
