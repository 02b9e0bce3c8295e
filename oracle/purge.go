package oracle

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// choosePurgeSQL reads from the old end of done's primary key. It takes no locks, because a
// limit would count rows before SKIP LOCKED skips them.
const choosePurgeSQL = `
SELECT c.settled, c.pos FROM (
  SELECT /*+ INDEX(d (done_at pos)) */ {micros d.done_at - ` + epoch + `} AS settled, d.pos
  FROM {done} d
  WHERE d.done_at >= ` + instant + ` AND (d.done_at > ` + instant + ` OR d.pos > ?) AND d.done_at <= ` + ago + `
  ORDER BY d.done_at, d.pos
) c
WHERE ROWNUM <= ?`

// lockPurgeSQL locks the chosen rows by done_pos, skipping locked ones.
const lockPurgeSQL = `
SELECT /*+ INDEX(d (pos)) */ d.pos FROM {done} d
WHERE d.pos IN ({list})
FOR UPDATE SKIP LOCKED`

// purgeSQL runs under the locks that lockPurgeSQL takes.
const purgeSQL = `
DELETE /*+ INDEX(d (pos)) */ FROM {done} d WHERE pos = ?`

// Purge deletes a batch in one transaction. It chooses rows and locks them, and chooses further rows in place of those
// that others have locked.
func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return sqlstore.ChooseAndChange(ctx, db, s.inTx, func(tx *sql.Tx) (list []int64, err error) {
		var last sqlstore.Done
		for more := true; more && len(list) < limit; {
			old, err := sqlstore.Query(ctx, tx, func(r *sqlstore.Done) []any { return []any{&r.DoneAt, &r.Pos} },
				s.sql.choosePurge, last.DoneAt, last.DoneAt, last.Pos, micros(olderThan), limit-len(list))
			if err != nil || len(old) == 0 {
				return list, err
			}
			more, last = len(old) == limit-len(list), old[len(old)-1]
			free, err := queryList(ctx, tx, sqlstore.One[int64], s.sql.lockPurge, nil, sqlstore.Positions(old), numberTuple)
			if err != nil {
				return nil, err
			}
			list = append(list, free...)
		}
		return list, nil
	}, func(tx *sql.Tx, list []int64) error { return array(ctx, tx, s.sql.purge, list) })
}

// purgeableSQL counts from the old end of done's primary key.
const purgeableSQL = `
SELECT COUNT(*) FROM (
  SELECT /*+ INDEX(d (done_at pos)) */ 1 AS old FROM {done} d WHERE d.done_at <= ` + ago + ` AND ROWNUM <= ?
) c`

func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&n}, s.sql.purgeable, micros(olderThan), limit)
	return n, err
}

// purgeDueSQL locks meta's row if a purge is due. After a wait for the lock, the last purge's time may be slightly in
// the future. So only a time a whole interval ahead means that the clock was set back.
const purgeDueSQL = `
SELECT m.one FROM {meta} m
WHERE m.one = 1 AND (m.purge_at <= ` + ago + ` OR m.purge_at > ` + later + `)` + waitForLock

// claimPurgeSQL runs under the lock that purgeDueSQL takes.
const claimPurgeSQL = `
UPDATE {meta} SET purge_at = ` + now + ` WHERE one = 1`

// ClaimPurge marks the time of the purge under the lock of meta's row.
func (s *store) ClaimPurge(ctx context.Context, db dialect.DB, every time.Duration) (bool, error) {
	return s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var one int
		due, err := sqlstore.QueryRow(ctx, tx, []any{&one}, s.sql.purgeDue, micros(every), micros(every))
		if err != nil || !due {
			return false, err
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.claimPurge)
	})
}
