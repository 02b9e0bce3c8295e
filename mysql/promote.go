package mysql

import (
	"context"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// demoteSQL and promoteSQL, in this order, make the first row of each key its head. They
// run under the lane row's lock whenever a key's parked rows change. DISTINCT materializes
// the subquery, which could not otherwise read the table being updated.

const demoteSQL = `
-- Holds a blocking retry if its key has an older blocking or held row.
UPDATE (
    SELECT DISTINCT b.pos
    FROM ` + keyList + `
    STRAIGHT_JOIN {parked} AS b FORCE INDEX ({name:parked_blocked})
       ON b.blocking = 1 AND b.lane = ? AND b.key_hash = n.key_hash
    WHERE b.state = 'retry'
      AND ((SELECT o.seq FROM {parked} AS o FORCE INDEX ({name:parked_blocked})
            WHERE o.blocking = 1 AND o.lane = b.lane AND o.key_hash = b.key_hash ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) < b.seq
        OR (SELECT o.seq FROM {parked} AS o FORCE INDEX ({name:parked_key})
            WHERE o.lane = b.lane AND o.key_hash = b.key_hash AND o.state = 'held' ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) < b.seq)
) AS d
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = d.pos
SET p.state = 'held', p.blocking = 0, p.available_at = NULL`

const promoteSQL = `
-- Makes the listed held rows heads, unless a blocking row precedes them.
UPDATE (
    SELECT DISTINCT h.pos
    FROM ` + posList + `
    STRAIGHT_JOIN {parked} AS h FORCE INDEX (PRIMARY) ON h.pos = n.pos
    WHERE COALESCE((SELECT o.seq FROM {parked} AS o FORCE INDEX ({name:parked_blocked})
                    WHERE o.blocking = 1 AND o.lane = h.lane AND o.key_hash = h.key_hash
                    ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) > h.seq, 1) = 1
) AS d
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = d.pos
SET p.state = 'retry', p.blocking = 1, p.available_at = UTC_TIMESTAMP(6)`

// promote makes the first row of each key its head. The caller holds the lane row's lock.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	if err := execList(ctx, tx, s.sql.demote, keys, lane); err != nil {
		return err
	}
	return s.promoteHeld(ctx, tx, lane, keys)
}

const firstHeldSQL = `
-- Finds each key's first held row, or 0. Within an UPDATE, this would lock each deleted row that it passes.
SELECT COALESCE((SELECT o.pos FROM {parked} AS o FORCE INDEX ({name:parked_key})
    WHERE o.lane = ? AND o.key_hash = n.key_hash AND o.state = 'held' ORDER BY o.lane, o.key_hash, o.seq LIMIT 1), 0)
FROM ` + keyList

// promoteHeld is promote for keys that have no head to demote.
func (s *store) promoteHeld(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	for part := range slices.Chunk(keys, maxRows) {
		first, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.firstHeld, lane, sqlstore.JSON(part))
		if err != nil {
			return err
		}
		first = slices.DeleteFunc(first, func(pos int64) bool { return pos == 0 })
		if err := execList(ctx, tx, s.sql.promote, first); err != nil {
			return err
		}
	}
	return nil
}
