package oracle

import (
	"context"
	"database/sql"
	"slices"
)

// demoteSQL and promoteSQL, in this order, make the first row of a key its head again.
// They run under the lane row's lock, in every transaction that changed parked rows of
// the key, once for each key.

// demoteSQL holds a blocking retry that is not its key's first row. It uses parked_blocked
// and parked_key.
const demoteSQL = `
UPDATE /*+ INDEX(b (blocking lane key_hash)) */ {parked} b
SET b.state = 3, b.blocking = 0, b.available_at = NULL
WHERE b.blocking = 1 AND b.lane = ? AND b.key_hash = ? AND b.state = 2
  AND (EXISTS (SELECT /*+ NO_UNNEST INDEX(o (blocking lane key_hash seq)) */ 1 FROM {parked} o
         WHERE o.blocking = 1 AND o.lane = b.lane AND o.key_hash = b.key_hash AND o.seq < b.seq)
    OR EXISTS (SELECT /*+ NO_UNNEST INDEX(h (lane key_hash state seq)) */ 1 FROM {parked} h
         WHERE h.state = 3 AND h.lane = b.lane AND h.key_hash = b.key_hash AND h.seq < b.seq))`

// promoteSQL makes the first held row the head unless a blocking row precedes it. It reads
// one entry each of parked_key and parked_blocked. The subquery is uncorrelated, so it runs
// once.
const promoteSQL = `
UPDATE /*+ INDEX(h (pos)) */ {parked} h
SET h.state = 2, h.blocking = 1, h.available_at = ` + now + `
WHERE h.pos = (SELECT /*+ INDEX(o (lane key_hash state seq)) */ MIN(o.pos) FROM {parked} o
         WHERE o.lane = ? AND o.key_hash = ? AND o.state = 3
           AND o.seq = (SELECT /*+ INDEX(f (lane key_hash state seq)) */ MIN(f.seq) FROM {parked} f
             WHERE f.lane = ? AND f.key_hash = ? AND f.state = 3))
  AND NOT EXISTS (SELECT /*+ NO_UNNEST INDEX(b (blocking lane key_hash seq)) */ 1 FROM {parked} b
         WHERE b.blocking = 1 AND b.lane = h.lane AND b.key_hash = h.key_hash AND b.seq < h.seq)`

// promote makes the first row of each key its head. The caller holds the lane row's lock.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	lanes := repeat(int64(lane), len(keys))
	if err := array(ctx, tx, s.sql.demote, lanes, keys); err != nil {
		return err
	}
	return array(ctx, tx, s.sql.promote, lanes, keys, lanes, keys)
}
