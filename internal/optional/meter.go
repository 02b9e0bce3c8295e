package optional

import (
	"context"
	"database/sql"
	"errors"
)

// Meter is an optional interface of a store whose server counts each session's reads. The conformance
// suite uses that count: unlike a time, it depends neither on the machine nor on other sessions.
type Meter interface {
	// Unit describes what Reads counts.
	Unit() Unit
	// Reads calls do and returns how much conn's session read meanwhile. If the server counts by
	// table, the count covers only table and its indexes. table is a placeholder such as "{done}".
	Reads(ctx context.Context, conn *sql.Conn, table string, do func()) (int64, error)
}

// Unit describes a count.
type Unit struct {
	// Name is a plural, such as "pages".
	Name string
	// LiveOnly reports whether the count leaves out the deleted rows that a scan crosses.
	LiveOnly bool
}

// ErrCounterReset means that the server reset its counter during a call. Another try may succeed.
var ErrCounterReset = errors.New("the server reset its counter")
