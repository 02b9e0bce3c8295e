package sqlrepair

import (
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// CountBacklog counts the retries that wait only for their turn, with the rows that they hold.
//
// It reads all retries and held rows once. A join could read fewer, but with old statistics it reads a lane for each retry.
func (t *Tables) CountBacklog(ctx context.Context) (n int64, err error) {
	where, args := t.e.Where(dialect.ParkedTable, dialect.Filter{All: true, States: []string{dialect.Retry, dialect.Held}})
	b := &binds{&t.e, args}
	rows := "SELECT p.key_hash, p.available_at" + t.from(dialect.ParkedTable) +
		" WHERE p.lane IN (SELECT lane FROM {lane})" + where +
		" AND (p.available_at IS NULL OR " + b.awaitsTurn() + ")" // a held row has no due time
	keys := "SELECT COUNT(*) AS n FROM due GROUP BY key_hash HAVING COUNT(available_at) > 0"
	query := "WITH due AS (" + rows + ") SELECT COALESCE(SUM(k.n), 0) FROM (" + keys + ") k"
	err = sqlstore.Row(ctx, t.db, t.e.Read, []any{&n}, t.e.Expand(query), b.args...)
	return n, err
}

// Backlog returns up to limit retries that wait only for their turn, in pos order.
func (t *Tables) Backlog(ctx context.Context, limit int) ([]Row, error) {
	rest, b := t.matching(dialect.ParkedTable, dialect.Filter{States: []string{dialect.Retry}})
	rest += " AND " + b.awaitsTurn() + " ORDER BY p.pos"
	return t.list(ctx, dialect.ParkedTable, rest, b, limit)
}

// HasFailedRetry reports whether a retry has spent an attempt, or meets [frozen.ShowsFailure]. It stops at the first.
func (t *Tables) HasFailedRetry(ctx context.Context, lanes int) (bool, error) {
	for _, some := range laneLists(lanes) {
		where, b := t.inState(dialect.Retry, "")
		where += " AND (p.attempts > 0 OR p.reason NOT IN (" + join(frozen.Notes(), ", ", b.text) + "))"
		query := t.e.Expand(fmt.Sprintf(t.e.Limit, t.byDueTime("p.pos", some, dialect.Retry, where), 1))
		found, err := sqlstore.List(ctx, t.db, t.e.Ordered, sqlstore.One[int64], query, b.args...)
		if err != nil || len(found) > 0 {
			return len(found) > 0, err
		}
	}
	return false, nil
}

// awaitsTurn returns the condition that a retry is due, has spent no attempt, and meets [frozen.AwaitsTurn].
func (b *binds) awaitsTurn() string {
	setAside := "p.reason = " + b.text(frozen.BacklogText)
	// Every engine compares reasons by their bytes, and ";" follows ":".
	split := "p.reason >= " + b.text(frozen.SplitPrefix+":") + " AND p.reason < " + b.text(frozen.SplitPrefix+";")
	return "p.attempts = 0 AND p.available_at <= " + b.e.Now + " AND (p.reason IS NULL OR " + setAside + " OR " + split + ")"
}
