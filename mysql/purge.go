package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

const choosePurgeSQL = `
-- Locks the oldest done rows.
SELECT TIMESTAMPDIFF(MICROSECOND, d.done_at, ` + farAhead + `), d.pos FROM {done} AS d FORCE INDEX (PRIMARY)
WHERE d.done_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND AND d.` + uncovered + `
ORDER BY d.done_at, d.pos
LIMIT ?
FOR UPDATE SKIP LOCKED`

const purgeSQL = `
-- Deletes the locked rows by their full key, because pos may repeat after partitioning.
DELETE d FROM JSON_TABLE(?, '$[*]' COLUMNS (before_then BIGINT PATH '$[0]', pos BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN {done} AS d FORCE INDEX (PRIMARY) ON d.done_at = ` + farAhead + ` - INTERVAL n.before_then MICROSECOND AND d.pos = n.pos`

func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return sqlstore.ChooseAndChange(ctx, db, inTx, func(tx *sql.Tx) ([][2]int64, error) {
		return sqlstore.Query(ctx, tx, func(r *[2]int64) []any { return []any{&r[0], &r[1]} }, s.sql.choosePurge, sqlstore.Micros(olderThan), limit)
	}, func(tx *sql.Tx, old [][2]int64) error { return execList(ctx, tx, s.sql.purge, old) })
}

const purgeableSQL = `
-- Counts the oldest done rows, up to the limit.
SELECT COUNT(*) FROM (
    SELECT 1 FROM {done} AS d FORCE INDEX (PRIMARY)
    WHERE d.done_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND AND d.` + uncovered + `
    LIMIT ?) AS c`

func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&n}, s.sql.purgeable, sqlstore.Micros(olderThan), limit)
	return n, err
}

const purgeDueSQL = `
-- A future time means that the clock was set back, or that this statement waited for the lock.
SELECT one FROM {meta}
WHERE one = 1 AND (purge_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND OR purge_at > UTC_TIMESTAMP(6))
FOR UPDATE`

const claimPurgeSQL = `
-- Runs while purgeDue holds the lock.
UPDATE {meta} SET purge_at = UTC_TIMESTAMP(6) WHERE one = 1`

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
