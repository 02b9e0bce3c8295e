package sqlrepair

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// FirstDue returns the earliest due time of the scheduled rows and of the retries that are not shelved, and the
// database's time. Both are Unix microseconds. The first is not valid if there are no such rows.
func (t *Tables) FirstDue(ctx context.Context) (first sql.Null[int64], now int64, err error) {
	lanes := "SELECT " + t.first(dialect.Scheduled) + " AS job, " + t.first(dialect.Retry) + " AS retry FROM {lane} l"
	query := "SELECT " + t.e.Micros("MIN(c.job)") + ", " + t.e.Micros("MIN(c.retry)") + ", " + t.e.Micros(t.e.Now) + " FROM (" + lanes + ") c"
	var retry sql.Null[int64]
	err = sqlstore.Row(ctx, t.db, t.e.Ordered, []any{&first, &retry, &now}, t.e.Expand(query))
	shelved := retry.V >= dialect.ShelfStart(0).UnixMicro()
	if retry.Valid && !shelved && (!first.Valid || retry.V < first.V) {
		first = retry
	}
	return first, now, err
}

// A Head is the first ready row of a lane.
type Head struct {
	Lane int
	Seq  int64
}

// Heads returns the heads of the lanes that have ready rows, in the order of the lanes. It waits for no producer.
func (t *Tables) Heads(ctx context.Context) ([]Head, error) {
	lanes := "SELECT l.lane, " + t.first(dialect.Ready) + " AS seq FROM {lane} l"
	query := "SELECT c.lane, c.seq FROM (" + lanes + ") c WHERE c.seq IS NOT NULL ORDER BY c.lane"
	return sqlstore.List(ctx, t.db, t.e.Ordered, func(h *Head) []any { return []any{&h.Lane, &h.Seq} }, t.e.Expand(query))
}

// first is [dialect.SQL.First] or its default, which reads one entry of an index. With MIN, a list of
// lanes or a condition on the time, some servers would read the whole lane.
func (t *Tables) first(state string) string {
	if t.e.First != nil {
		return t.e.First(state)
	}
	query := "r.seq" + t.hinted(dialect.ReadyTable, false) + " WHERE r.lane = l.lane ORDER BY r.lane, r.seq"
	if state != dialect.Ready {
		query = t.byDueTime("p.available_at", "p.lane = l.lane", state, "")
	}
	return "(" + fmt.Sprintf(t.e.Limit, query, 1) + ")"
}
