// Package sqlkey finds and erases the messages of a key in SQL databases, and lists done messages.
//
// An index on the key would slow every enqueue and settle, so the package scans each table in its
// existing order, in short transactions. It sends the server only the key's hash and compares the key
// itself, which is exact under any collation and keeps the key out of the server's logs and errors.
// An erasure must not miss a row whose producer stored a wrong hash, so it also reads the keys of all other rows.
package sqlkey

import (
	"context"
	"database/sql"
	"slices"
	"strconv"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Erased replaces the headers and the reason of an erased message. It is not JSON, so a relay
// of any version makes such a message dead instead of publishing it.
const Erased = "erased"

// ErasedHex is [Erased] in hexadecimal.
const ErasedHex = "657261736564"

// Store is an optional interface of a store that can search by key.
type Store interface {
	// Keys describes the store. It does no I/O.
	Keys() Engine
}

// Engine describes an engine that is bound to its tables. Its SQL may use the placeholders of
// [dialect.Expand].
type Engine struct {
	// Expand fills in the names.
	Expand   func(text string) string
	Classify func(error) dialect.Class
	// Read and Write run a transaction. LockLane keeps relays and operators out of a lane.
	Read, Write sqlstore.Reader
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

// A statement is SQL with its arguments.
type statement struct {
	text string
	args []any
}

// and returns s with a further condition.
func (e *Engine) and(s statement, column, operator string, value int64) statement {
	s.args = append(slices.Clip(s.args), value)
	mark := "?"
	if e.Mark != "" {
		mark = e.Mark + strconv.Itoa(len(s.args))
	}
	if column == doneAt {
		mark = e.Time(mark)
	}
	s.text += " AND " + column + " " + operator + " " + mark
	return s
}

// where begins a list of conditions.
var where = statement{text: " WHERE 1 = 1"}

// doneAt is the only time column that orders a table.
const doneAt = "done_at"

// number converts a value of the column to a number.
func (e *Engine) number(column, value string) string {
	if column == doneAt {
		return e.Micros(value)
	}
	return value
}

// selection returns a SELECT statement without the word SELECT.
func (e *Engine) selection(table dialect.Table, what string, where statement) string {
	return e.Before[table] + what + " FROM {" + string(table) + "} " + e.As + "t" + e.After[table] + where.text
}
