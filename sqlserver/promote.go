package sqlserver

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// firstRowsSQL, demoteSQL and promoteSQL make the first row of each key its head again. They run
// under the lane row's lock, in every transaction that changed parked rows of these
// keys.

var firstRowsSQL = `
-- Finds each key's first blocking row in parked_blocked, and its first held row in
-- parked_key.
SELECT n.key_hash, b.seq, h.seq, h.pos, h.id
FROM ` + headList + ` AS n
OUTER APPLY (
    SELECT TOP (1) p.seq FROM {parked} AS p ` + seek("parked_blocked") + `
    WHERE p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash ORDER BY p.seq) AS b
OUTER APPLY (
    SELECT TOP (1) p.seq, p.pos, p.id FROM {parked} AS p ` + seek("parked_key") + `
    WHERE p.lane = n.lane AND p.key_hash = n.key_hash AND p.state = 'held' ORDER BY p.seq) AS h`

var demoteSQL = `
-- Holds each blocking retry that is not the first row of its key.
UPDATE p
SET state = 'held', blocking = 0, available_at = NULL
FROM ` + headList + ` AS n
INNER LOOP JOIN {parked} AS p ` + seek("parked_blocked") + `
   ON p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash AND p.seq > n.head
WHERE p.state = 'retry'`

var promoteSQL = `
-- By parked's primary key.
UPDATE p
SET state = 'retry', blocking = 1, available_at = ` + now + `
FROM ` + refList + ` AS n
` + parkedOf

// promote makes the first row of each key its head. The caller holds the lane row's lock.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	if len(keys) == 0 {
		return nil
	}
	type firstRow struct {
		key                     int64
		blocking, held, heldPos sql.Null[int64]
		heldID                  []byte
	}
	list, err := sqlstore.Query(ctx, tx, func(r *firstRow) []any {
		return []any{&r.key, &r.blocking, &r.held, &r.heldPos, &r.heldID}
	}, s.sql.firstRows, unknownHeads(lane, keys))
	if err != nil {
		return err
	}
	var demote []headEntry
	var promote []dialect.Ref
	for _, r := range list {
		head := r.blocking.V
		if r.held.Valid && (!r.blocking.Valid || r.held.V < r.blocking.V) {
			head = r.held.V
			promote = append(promote, dialect.Ref{Place: r.heldPos.V, ID: [16]byte(r.heldID)})
		}
		if r.blocking.Valid {
			demote = append(demote, headOf(lane, r.key, head))
		}
	}
	if len(demote) > 0 {
		if err := sqlstore.Exec(ctx, tx, s.sql.demote, asJSON(demote)); err != nil {
			return err
		}
	}
	if len(promote) == 0 {
		return nil
	}
	return sqlstore.Exec(ctx, tx, s.sql.promote, entries(lane, promote))
}
