package oracle

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Surface's statements run after the fence.

// An insert waits without limit for an open transaction that has inserted the same id, and Surface holds the lane's
// lock meanwhile. So Surface inserts surfaceRows rows at a time, and interrupts an insert after surfaceWait. A waiting
// server may notice neither the interrupt nor a closed socket. The lane then stays locked until the other transaction
// ends.
const (
	surfaceRows = 20
	surfaceWait = 2 * time.Second
)

// errSurfaceWaits is a [dialect.Conflict].
var errSurfaceWaits = errors.New("a message that is due waits for an open transaction that has inserted its id, and may hold up its lane: " +
	"end that transaction, or set MAX_IDLE_BLOCKER_TIME so that the server does")

// surfaceSQL finds its row by parked's primary key.
var surfaceSQL = `
INSERT INTO {ready} (` + content + `)
SELECT /*+ INDEX(p (pos)) */ ` + contentOf(`p`) + `
FROM {parked} p
WHERE p.pos = ?`

// surfacedTwiceSQL finds its row by parked's primary key.
const surfacedTwiceSQL = `
UPDATE /*+ INDEX(p (pos)) */ {parked} p SET state = 4, available_at = NULL, reason = ? WHERE pos = ?`

// Surface moves due messages after the fence. A concurrent insert of the same id causes a
// [dialect.Duplicate] error, or a [dialect.Conflict] if its transaction stays open. The
// next call finds the id taken or waits again. Uncommitted ids are invisible, so the other
// due messages wait too.
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	// Canceling ends the statement and the transaction. It also closes the connection,
	// where go-ora might report the interruption again.
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ok, err = s.fenced(limited, db, lease, func(tx *sql.Tx) error {
		due, err := s.lockDue(limited, tx, lease.Lane, limit)
		if err != nil {
			return err
		}
		var fresh, twice []int64
		var ids [][]byte
		for i := range due {
			if due[i].taken {
				twice = append(twice, due[i].Place)
			} else {
				fresh = append(fresh, due[i].Place)
				ids = append(ids, due[i].ID[:])
			}
		}
		if err := array(limited, tx, s.sql.surfacedTwice, repeat(raw(sqlstore.SurfacedTwice), len(twice)), twice); err != nil {
			return err
		}
		giveUp := time.AfterFunc(surfaceWait, func() { cancel(errSurfaceWaits) })
		defer giveUp.Stop()
		for some := range slices.Chunk(fresh, surfaceRows) {
			giveUp.Reset(surfaceWait)
			if err := array(limited, tx, s.sql.surface, some); err != nil {
				return s.otherKey(err)
			}
		}
		giveUp.Stop()
		moved = len(fresh)
		return array(limited, tx, s.sql.deleteParked, repeat(int64(lease.Lane), len(fresh)), fresh, ids)
	})
	switch waits := context.Cause(limited); {
	case err != nil && errors.Is(waits, errSurfaceWaits):
		return 0, false, fmt.Errorf("%w: %w", waits, err)
	case !ok:
		return 0, false, err
	}
	return moved, true, nil
}

// A dueRow is a scheduled row that is due. taken reports whether a ready row has its id.
type dueRow struct {
	dialect.Ref
	taken bool
}

// dueScheduledSQL scans parked_due_at and looks up each id in ready's index on id.
const dueScheduledSQL = `
SELECT c.pos, c.id, c.taken FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ p.pos, p.id,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(r (id)) */ 1 FROM {ready} r WHERE r.id = p.id) THEN 1 ELSE 0 END AS taken
  FROM {parked} p
  WHERE p.state = 1 AND p.lane = ? AND p.available_at <= ` + now + `
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= ?`

// lockScheduledSQL locks the chosen rows by parked's primary key, skipping those that an open transaction has canceled.
const lockScheduledSQL = `
SELECT /*+ INDEX(p (pos)) */ p.pos FROM {parked} p
WHERE p.pos IN ({list})
FOR UPDATE SKIP LOCKED`

// lockDue locks and returns the first due rows that no open transaction has canceled. A locking query cannot have a
// limit, so it chooses the rows first, and chooses twice as many while too few of them are free.
func (s *store) lockDue(ctx context.Context, tx *sql.Tx, lane, limit int) ([]dueRow, error) {
	columns := func(r *dueRow) []any { return append(sqlstore.RefColumns(&r.Ref), &r.taken) }
	for n := limit; ; n *= 2 {
		due, err := sqlstore.Query(ctx, tx, columns, s.sql.dueScheduled, lane, n)
		if err != nil {
			return nil, err
		}
		locked, err := queryList(ctx, tx, sqlstore.One[int64], s.sql.lockScheduled, nil, due, func(r dueRow) []any { return []any{r.Place} })
		if err != nil {
			return nil, err
		}
		if len(locked) >= limit || len(due) < n {
			due = slices.DeleteFunc(due, func(r dueRow) bool { return !slices.Contains(locked, r.Place) })
			return due[:min(len(due), limit)], nil
		}
	}
}
