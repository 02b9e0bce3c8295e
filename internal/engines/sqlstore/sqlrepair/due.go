package sqlrepair

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// longestList is the most values that every server takes in a list.
const longestList = 1000

// A Span selects the parked rows of a type and a state that are due at a time or later.
type Span struct {
	Type string
	// State is [dialect.Scheduled] or [dialect.Retry].
	State string
	From  time.Time
}

// dueRow is a row of a [Span].
type dueRow struct {
	id  []byte
	seq sql.NullInt64 // a scheduled row has none
	pos int64
}

// Due returns the ids of a span's rows, oldest first. It reads the span's rows of all types, and no others.
func (t *Tables) Due(ctx context.Context, lanes int, s Span) ([][16]byte, error) {
	var all []dueRow
	for _, some := range laneLists(lanes) {
		rows, err := t.due(ctx, some, s)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	slices.SortFunc(all, func(a, b dueRow) int { return cmp.Or(cmp.Compare(a.seq.Int64, b.seq.Int64), cmp.Compare(a.pos, b.pos)) })
	ids := make([][16]byte, len(all))
	for i := range all {
		copy(ids[i][:], all[i].id)
	}
	return ids, nil
}

// due reads a span in some lanes.
func (t *Tables) due(ctx context.Context, lanes string, s Span) ([]dueRow, error) {
	rest, b := t.inState(lanes, s.State, s.Type)
	rest += " AND p.available_at >= " + b.time(s.From.UnixMicro())
	query := "SELECT " + aliased(t.e.ID, dialect.ParkedTable) + ", p.seq, p.pos" + rest + byDueTime
	into := func(r *dueRow) []any { return []any{&r.id, &r.seq, &r.pos} }
	return sqlstore.List(ctx, t.db, t.e.Ordered, into, t.e.Expand(query), b.args...)
}

// FirstDue returns the earliest due time of the scheduled rows and of the retries that are not shelved, in Unix
// microseconds. It returns [math.MaxInt64] if there are none.
//
// It takes a statement for each lane and state. With a list of lanes, a server may read and sort a whole lane.
func (t *Tables) FirstDue(ctx context.Context, lanes int) (int64, error) {
	first := int64(math.MaxInt64)
	err := t.e.Ordered(ctx, t.db, func(tx *sql.Tx) error {
		for lane := range lanes {
			for _, state := range []string{dialect.Scheduled, dialect.Retry} {
				rest, b := t.inState(strconv.Itoa(lane), state, "")
				query := fmt.Sprintf(t.e.Limit, t.e.Micros("p.available_at")+rest+byDueTime, 1)
				due := first // stays if there is no row
				if _, err := sqlstore.QueryRow(ctx, tx, []any{&due}, t.e.Expand(query), b.args...); err != nil {
					return err
				}
				first = min(first, due)
			}
		}
		return nil
	})
	return first, err
}

// byDueTime is an order that only the index of due times has. In an Ordered transaction, it makes a statement
// of [Tables.inState] use that index, whatever the statistics say.
const byDueTime = " ORDER BY p.lane, p.available_at"

// inState returns the FROM and WHERE clauses for the parked rows of some lanes in a state. An empty type matches all.
// It puts the state in an equality before the filter's list of states. A server that searches by the list sorts for [byDueTime].
func (t *Tables) inState(lanes, state, messageType string) (string, *binds) {
	const parked = dialect.ParkedTable
	where, args := t.e.Where(parked, dialect.Filter{Type: messageType, States: []string{state}})
	rest := t.from(parked) + " WHERE p.lane IN (" + lanes + ") AND " + aliased(t.e.State, parked) + " = '" + state + "'" + where
	return rest, &binds{&t.e, args}
}

// laneLists returns all lanes as lists for [Tables.inState]. After a join with the table of lanes, a server may
// ignore the index's further columns.
func laneLists(lanes int) (lists []string) {
	for some := range slices.Chunk(strings.Split(sqlstore.LaneList(lanes), ","), longestList) {
		lists = append(lists, strings.Join(some, ","))
	}
	return lists
}
