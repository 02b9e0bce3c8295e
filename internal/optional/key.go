package optional

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// A KeySearcher is a store that can find and erase messages by key. Package
// sqlkey does the work.
type KeySearcher interface {
	// Keys describes the store. It does no I/O.
	Keys() Keys
}

// Keys describes an engine that is bound to its tables. Its SQL may use the placeholders of
// [dialect.Expand].
type Keys struct {
	// Expand fills in the names.
	Expand   func(text string) string
	Classify func(error) dialect.Class
	// Read and Write run a transaction. LockLane keeps relays and operators out of a lane.
	Read, Write Reader
	LockLane    func(ctx context.Context, tx *sql.Tx, lane int) error

	// Mark begins a numbered placeholder. If it is empty, placeholders are question marks.
	Mark string
	// ID, Key and State select the id's bytes, the key, and the name of a parked row's state.
	ID, Key, State string
	// Now is the SQL for the current time. Micros converts a time to Unix microseconds, and Time
	// converts a placeholder with microseconds to a time.
	Now          string
	Micros, Time func(string) string
	// Limit is a format string for a SELECT with a row limit. Its arguments are the text after the
	// word SELECT, and the limit.
	Limit string
	// Before and After hold the hints that make a SELECT follow a table's order. Before follows the
	// word SELECT, and After follows the table's alias, t.
	Before, After map[dialect.Table]string
	// As is the keyword, if any, that precedes a table's alias.
	As string
	// Erase holds the assignments that erase a row. NotErased is the condition that a row has its
	// content.
	Erase, NotErased string
}

// A Reader runs do in one of an engine's transactions.
type Reader func(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error
