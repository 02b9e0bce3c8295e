package sqlite

import (
	"context"
	"database/sql"
)

// demoteSQL and promoteSQL, in this order, give each key one head: the first by seq of its
// retry, held and blocking dead rows.
//
// demoteSQL holds a blocking retry that is not its key's first row. It reads the few
// entries of parked_blocked, and at most one of parked_key for each.
const demoteSQL = `
UPDATE {parked} SET state = 'held', blocking = 0, available_at = NULL
WHERE pos IN (
  SELECT b.pos FROM json_each(?2) AS k CROSS JOIN {parked} AS b
  WHERE b.lane = ?1 AND b.key_hash = k.value AND b.blocking = 1 AND +b.state = 'retry'
    AND (EXISTS (SELECT 1 FROM {parked} AS o
                 WHERE o.lane = ?1 AND o.key_hash = k.value AND o.blocking = 1 AND o.seq < b.seq)
      OR EXISTS (SELECT 1 FROM {parked} AS o
                 WHERE o.lane = ?1 AND o.key_hash = k.value AND o.state = 'held' AND o.seq < b.seq)))`

// promoteSQL makes the first held row the head unless a blocking row precedes it. Per key,
// it reads one entry each of parked_key and parked_blocked.
const promoteSQL = `
UPDATE {parked} SET state = 'retry', blocking = 1, available_at = ` + now + `
WHERE pos IN (
  SELECT h.pos FROM json_each(?2) AS k CROSS JOIN {parked} AS h
  WHERE h.pos = (SELECT f.pos FROM {parked} AS f
                 WHERE f.lane = ?1 AND f.key_hash = k.value AND f.state = 'held' ORDER BY f.seq LIMIT 1)
    AND NOT EXISTS (SELECT 1 FROM {parked} AS b
                    WHERE b.lane = ?1 AND b.key_hash = k.value AND b.blocking = 1 AND b.seq < h.seq))`

// promote makes the first parked row of each key that key's only head.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys keys) error {
	if len(keys) == 0 {
		return nil
	}
	hashes := keys.list()
	if _, err := tx.ExecContext(ctx, s.sql.demote, lane, hashes); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, s.sql.promote, lane, hashes)
	return err
}
