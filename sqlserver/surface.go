package sqlserver

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Surface's statements run after the fence.

var dueScheduledSQL = `
-- Scans parked_due_at and skips rows that an open transaction has inserted or canceled. The
-- lookup of id locks the row itself, so a later cancel waits. Two lookups by id report whether
-- the id is already ready, and whether an open transaction has inserted it. It never waits,
-- because the caller holds the lane row's lock.
SELECT TOP (@p2) p.pos, p.id,
    CASE WHEN (SELECT TOP (1) r.seq FROM {ready} AS r ` + probe("id") + ` WHERE r.id = p.id) IS NULL THEN 0 ELSE 1 END,
    CASE WHEN (SELECT TOP (1) r.seq FROM {ready} AS r ` + dirty("id") + ` WHERE r.id = p.id) IS NULL THEN 0 ELSE 1 END
FROM {parked} AS p WITH (FORCESEEK, INDEX ({name:parked_due_at}), ` + lockPast + `)
WHERE p.lane = @p1 AND p.state = 'scheduled' AND p.available_at <= ` + now + `
ORDER BY p.available_at, p.pos`

var surfaceSQL = `
-- By parked's primary key, in the order of the list.
INSERT INTO {ready} (` + content + `)
SELECT ` + contentOf(`p`) + `
FROM ` + refList + ` AS n
` + parkedOf + `
ORDER BY n.nth`

var surfacedTwiceSQL = `
-- By parked's primary key.
UPDATE p
SET state = 'dead', available_at = NULL, reason = @p2, twin = -p.pos
FROM ` + refList + ` AS n
` + parkedOf

// Surface moves due messages after the fence.
//
// If an open transaction has inserted the same id, the insert would wait for it with the
// lane row locked. So an id that matches a locked row is left for a later call. A producer
// that inserts just after the check makes Surface wait up to LOCK_TIMEOUT and fail with a
// [dialect.Conflict] or [dialect.Duplicate] error.
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	ok, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		type scheduled struct {
			dialect.Ref
			taken, there bool // a ready row has the same id; taken counts only committed rows
		}
		due, err := sqlstore.Query(ctx, tx, func(r *scheduled) []any { return []any{&r.Place, sqlstore.ID(&r.ID), &r.taken, &r.there} },
			s.sql.dueScheduled, number(lease.Lane), int64(limit))
		if err != nil {
			return err
		}
		var fresh, twice []dialect.Ref
		for _, r := range due {
			switch {
			case r.taken:
				twice = append(twice, r.Ref)
			case !r.there:
				fresh = append(fresh, r.Ref)
			}
		}
		if len(twice) > 0 {
			if err := sqlstore.Exec(ctx, tx, s.sql.surfacedTwice, entries(lease.Lane, twice), []byte(sqlstore.SurfacedTwice)); err != nil {
				return err
			}
		}
		if len(fresh) == 0 {
			return nil
		}
		if err := sqlstore.Exec(ctx, tx, s.sql.surface, entries(lease.Lane, fresh)); err != nil {
			return err
		}
		moved = len(fresh)
		return sqlstore.Exec(ctx, tx, s.sql.deleteParked, entries(lease.Lane, fresh))
	})
	if !ok {
		return 0, false, err
	}
	return moved, true, nil
}
