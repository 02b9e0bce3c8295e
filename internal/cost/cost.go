// Package cost lets the conformance suite ask an engine how much its server reads. Unlike a
// time, that count depends neither on the machine nor on other sessions.
package cost

import (
	"context"
	"database/sql"
	"errors"
)

// Meter is an optional interface of a store whose server counts each session's reads.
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

// ErrLost means that the server reset its counter during a call. Another try may succeed.
var ErrLost = errors.New("the server reset its counter")

// Across returns how much a counter grows while do runs. It deducts the cost of reading
// the counter.
func Across(do func(), read func() (int64, error)) (int64, error) {
	var at [3]int64
	for i := range at {
		if i == 2 {
			do()
		}
		var err error
		if at[i], err = read(); err != nil {
			return 0, err
		}
	}
	if at[2] < at[1] || at[1] < at[0] {
		return 0, ErrLost
	}
	return max(0, (at[2]-at[1])-(at[1]-at[0])), nil
}
