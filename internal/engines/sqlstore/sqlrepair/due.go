package sqlrepair

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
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
	where, b := t.inState(s.State, s.Type)
	where += " AND p.available_at >= " + b.time(s.From.UnixMicro())
	query := "SELECT " + t.byDueTime(aliased(t.e.ID, dialect.ParkedTable)+", p.seq, p.pos", lanes, s.State, where)
	into := func(r *dueRow) []any { return []any{&r.id, &r.seq, &r.pos} }
	return sqlstore.List(ctx, t.db, t.e.Ordered, into, t.e.Expand(query), b.args...)
}

// byDueTime returns the text after SELECT for a search along the index of due times. Only that index has the
// order, so an Ordered transaction uses it whatever the statistics say. Other servers get a hint.
//
// The state stands in an equality before any further conditions. A server that searched by a filter's list of states would sort.
func (t *Tables) byDueTime(what, lanes, state, further string) string {
	return t.e.BeforeDue + what + t.from(dialect.ParkedTable) + t.e.AfterDue +
		" WHERE " + lanes + " AND " + aliased(t.e.State, dialect.ParkedTable) + " = '" + state + "'" + further + " ORDER BY p.lane, p.available_at"
}

// inState returns a filter's conditions for the parked rows in a state. An empty type matches all.
func (t *Tables) inState(state, messageType string) (string, *binds) {
	where, args := t.e.Where(dialect.ParkedTable, dialect.Filter{Type: messageType, States: []string{state}})
	return where, &binds{&t.e, args}
}

// laneLists returns conditions that together select all lanes. After a join with the table of lanes, a server may
// ignore the index's further columns.
func laneLists(lanes int) (lists []string) {
	for some := range slices.Chunk(strings.Split(sqlstore.LaneList(lanes), ","), longestList) {
		lists = append(lists, "p.lane IN ("+strings.Join(some, ",")+")")
	}
	return lists
}
