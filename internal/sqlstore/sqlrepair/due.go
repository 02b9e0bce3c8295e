package sqlrepair

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// CountUntried counts the retries that are due and have spent no attempt, with the rows that they hold.
//
// It reads all retries and held rows once. A join could read fewer, but with old statistics it reads a lane for each retry.
func (t *Tables) CountUntried(ctx context.Context) (n int64, err error) {
	where, args := t.e.Where(dialect.ParkedTable, dialect.Filter{All: true, States: []string{dialect.Retry, dialect.Held}})
	keys := "SELECT COUNT(*) AS n" + t.from(dialect.ParkedTable) +
		" WHERE p.lane IN (SELECT lane FROM {lane})" + where +
		" AND (p.available_at IS NULL OR p.attempts = 0 AND p.available_at <= " + t.e.Now + ")" + // a held row has no due time
		" GROUP BY p.key_hash HAVING COUNT(p.available_at) > 0"
	query := "SELECT COALESCE(SUM(k.n), 0) FROM (" + keys + ") k"
	err = sqlstore.Row(ctx, t.db, t.e.Read, []any{&n}, t.e.Expand(query), args...)
	return n, err
}
