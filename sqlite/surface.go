package sqlite

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// surfaceNeededSQL checks the lease and looks in parked_due for due messages, without the
// write lock.
const surfaceNeededSQL = `
SELECT
  EXISTS (SELECT 1 FROM {lane} WHERE lane = ?1 AND owner = ?2 AND epoch = ?3),
  EXISTS (SELECT 1 FROM {parked} WHERE lane = ?1 AND state = 'scheduled' AND available_at <= ` + now + `)`

// dueScheduledSQL reads parked_due in its order, and ready_id for each row.
const dueScheduledSQL = `
SELECT p.pos, EXISTS (SELECT 1 FROM {ready} AS r WHERE r.id = p.id)
FROM {parked} AS p
WHERE p.lane = ?1 AND p.state = 'scheduled' AND p.available_at <= ` + now + `
ORDER BY p.available_at, p.pos
LIMIT ?2`

const surfaceSQL = `
INSERT INTO {ready} (lane, id, ` + envelope + `, headers, created_at, revision, replay, payload)
SELECT lane, id, ` + envelope + `, headers, created_at, revision, replay, payload
FROM {parked}
WHERE pos IN (SELECT value FROM json_each(?1))
ORDER BY available_at, pos`

const scheduledIsReadySQL = `
UPDATE {parked} SET state = 'dead', available_at = NULL,
  reason = 'when it became due, a message of the same id was already ready'
WHERE pos IN (SELECT value FROM json_each(?1))`

// Surface implements [dialect.Turn]. It takes the write lock only if a message is due.
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	var owned, due bool
	err = db.QueryRowContext(ctx, s.sql.surfaceNeeded, lease.Lane, lease.Owner, lease.Epoch).Scan(&owned, &due)
	if err != nil || !owned || !due {
		return 0, owned && err == nil, err
	}
	ok, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		var fresh, twins []int64
		err := query(ctx, tx, func(rows *sql.Rows) (bool, error) {
			var pos int64
			var isReady bool
			if err := rows.Scan(&pos, &isReady); err != nil {
				return false, err
			}
			if isReady {
				twins = append(twins, pos)
			} else {
				fresh = append(fresh, pos)
			}
			return true, nil
		}, s.sql.dueScheduled, lease.Lane, limit)
		if err != nil {
			return err
		}
		if len(twins) > 0 {
			if _, err := tx.ExecContext(ctx, s.sql.scheduledIsReady, list(twins)); err != nil {
				return err
			}
		}
		if len(fresh) == 0 {
			return nil
		}
		moved, err = affected(tx.ExecContext(ctx, s.sql.surface, list(fresh)))
		if err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, s.sql.deleteParked, lease.Lane, list(fresh))
		return err
	})
	if err != nil || !ok {
		return 0, false, err
	}
	return moved, true, nil
}
