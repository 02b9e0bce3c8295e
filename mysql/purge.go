package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return sqlstore.ChooseAndChange(ctx, db, inTx, func(tx *sql.Tx) ([][2]int64, error) {
		return sqlstore.Query(ctx, tx, func(r *[2]int64) []any { return []any{&r[0], &r[1]} }, s.sql.choosePurge, sqlstore.Micros(olderThan), limit)
	}, func(tx *sql.Tx, old [][2]int64) error { return execList(ctx, tx, s.sql.purge, old) })
}

func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&n}, s.sql.purgeable, sqlstore.Micros(olderThan), limit)
	return n, err
}

// ClaimPurge marks the time of the purge under the lock of meta's row.
func (s *store) ClaimPurge(ctx context.Context, db dialect.DB, every time.Duration) (bool, error) {
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		// Check twice. The first query may wait for another relay's claim, whose time then seems to be in the future.
		// The second query already holds the lock, so its clock is current.
		for range 2 {
			due, err := sqlstore.QueryRow(ctx, tx, []any{new(int)}, s.sql.purgeDue, sqlstore.Micros(every))
			if err != nil || !due {
				return false, err
			}
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.claimPurge)
	})
}
