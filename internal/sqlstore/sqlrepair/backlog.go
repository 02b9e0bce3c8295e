package sqlrepair

import (
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// CountDue counts the retries that are due and have spent no attempt, with the rows that they hold. A
// key that is blocked by a failure counts as at most perKey rows.
//
// It reads all retries and held rows once. A join could read fewer, but with old statistics it reads a lane for each retry.
func (t *Tables) CountDue(ctx context.Context, perKey int) (n int64, err error) {
	where, args := t.e.Where(dialect.ParkedTable, dialect.Filter{All: true, States: []string{dialect.Retry, dialect.Held}})
	b := &binds{&t.e, args}
	rows := "SELECT p.key_hash, p.available_at, p.reason" + t.from(dialect.ParkedTable) +
		" WHERE p.lane IN (SELECT lane FROM {lane})" + where +
		" AND (p.available_at IS NULL OR p.attempts = 0 AND p.available_at <= " + t.e.Now + ")" // a held row has no due time
	keys := "SELECT COUNT(*) AS n, COUNT(CASE WHEN key_hash IS NOT NULL AND reason <> " + b.reason(frozen.BacklogText) + " THEN available_at END) AS failures" +
		" FROM due GROUP BY key_hash HAVING COUNT(available_at) > 0"
	sum := fmt.Sprintf("SUM(CASE WHEN k.failures > 0 AND k.n > %[1]d THEN %[1]d ELSE k.n END)", perKey)
	query := "WITH due AS (" + rows + ") SELECT COALESCE(" + sum + ", 0) FROM (" + keys + ") k"
	err = sqlstore.Row(ctx, t.db, t.e.Read, []any{&n}, t.e.Expand(query), b.args...)
	return n, err
}
