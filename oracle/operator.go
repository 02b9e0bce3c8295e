package oracle

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	var oldest, overdue time.Duration
	err = read(ctx, db, func(tx *sql.Tx) error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{
			&stats.Ready, &stats.Scheduled, &stats.Retry, &stats.Held, &stats.Dead, &stats.BlockedKeys,
			sqlstore.Duration(&oldest),
			sqlstore.Duration(&overdue),
			&stats.LanesHeld, &stats.LanesExpired, &stats.LanesTotal,
		}, s.sql.stats, limit, limit, limit, limit, limit, limit)
		return err
	})
	stats.OldestReady = max(oldest, overdue, 0)
	return stats, err
}

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.parkedFilter(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, parkedOf, s.sql.parked.with(&f), f.Between([]any{after}, limit)...)
}

// Requeue uses one transaction per lane.
func (s *store) Requeue(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	f := s.parkedFilter(filter)
	return s.laneByLane(ctx, db, f.Narrow(notErased), limit, s.sql.requeueLanes, s.sql.chooseRequeue, s.requeue)
}

func (s *store) requeue(ctx context.Context, tx *sql.Tx, lane int, rows []sqlstore.Chosen) error {
	groups, keys := sqlstore.PlanRequeue(rows)
	for i, text := range [...]string{s.sql.requeueWaiting, s.sql.requeueUnplaced, s.sql.requeueKeyless, s.sql.requeueKeyed} {
		if err := array(ctx, tx, text, sqlstore.Places(groups[i])); err != nil {
			return err
		}
	}
	return s.promote(ctx, tx, lane, keys)
}

// Discard uses one transaction per lane.
func (s *store) Discard(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	return s.laneByLane(ctx, db, s.parkedFilter(filter), limit, s.sql.discardLanes, s.sql.chooseDiscard, s.discard)
}

func (s *store) discard(ctx context.Context, tx *sql.Tx, lane int, rows []sqlstore.Chosen) error {
	gone, keys := sqlstore.PlanDiscard(rows)
	if err := array(ctx, tx, s.sql.discard, sqlstore.Places(gone)); err != nil {
		return err
	}
	if err := array(ctx, tx, s.sql.deleteParked, refColumns(lane, gone)...); err != nil {
		return err
	}
	return s.promote(ctx, tx, lane, keys)
}

// laneByLane runs change on the matching rows of each lane, in one transaction that holds
// the lane row's lock, until limit rows have changed. If a lane fails, changes to earlier
// lanes remain and are counted.
func (s *store) laneByLane(
	ctx context.Context, db dialect.DB, f sqlstore.Where, limit int, find, choose filtered,
	change func(ctx context.Context, tx *sql.Tx, lane int, rows []sqlstore.Chosen) error,
) (total int, err error) {
	if f.Empty() {
		return 0, nil
	}
	lanes, err := sqlstore.List(ctx, db, read, sqlstore.One[int], find.with(&f), f.Between(nil)...)
	if err != nil {
		return 0, err
	}
	for _, lane := range lanes {
		if total >= limit {
			break
		}
		var rows []sqlstore.Chosen
		_, err := s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
			var locked int
			if _, err := sqlstore.QueryRow(ctx, tx, []any{&locked}, s.sql.lockLane, lane); err != nil {
				return false, err
			}
			rows, err = sqlstore.Query(ctx, tx, func(r *sqlstore.Chosen) []any { return []any{&r.Place, sqlstore.ID(&r.ID), &r.Key, &r.Placed, &r.Dead} },
				choose.with(&f), f.Between([]any{lane}, limit-total)...)
			if err != nil || len(rows) == 0 {
				return false, err
			}
			return true, change(ctx, tx, lane, rows)
		})
		if err != nil {
			return total, err
		}
		total += len(rows)
	}
	return total, nil
}

// Replay chooses and copies done rows in one transaction. A message with several done rows
// is replayed once. Replay waits for an open transaction that has inserted the same id, and
// fails with a [dialect.Duplicate] error if that commits. A retry skips the id.
func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (replayed int, next *dialect.Cursor, err error) {
	f := s.doneFilter(filter)
	if f.Empty() {
		return 0, nil, nil
	}
	_, err = s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var list []int64
		list, next, err = s.chooseReplay(ctx, tx, filter, cursor, limit)
		if err != nil || len(list) == 0 {
			return false, err
		}
		replayed = len(list)
		return true, s.otherKey(array(ctx, tx, s.sql.replay, list))
	})
	if err != nil {
		return 0, nil, err
	}
	return replayed, next, nil
}

// Replayable counts the rows that Replay would choose.
func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (replayable int, next *dialect.Cursor, err error) {
	f := s.doneFilter(filter)
	if f.Empty() {
		return 0, nil, nil
	}
	err = read(ctx, db, func(tx *sql.Tx) error {
		var list []int64
		list, next, err = s.chooseReplay(ctx, tx, filter, cursor, limit)
		replayable = len(list)
		return err
	})
	if err != nil {
		return 0, nil, err
	}
	return replayable, next, nil
}

// chooseReplay reads up to limit done rows after the cursor. It returns those whose
// messages are not already waiting, and the next cursor.
func (s *store) chooseReplay(ctx context.Context, tx *sql.Tx, filter dialect.Filter, cursor *dialect.Cursor, limit int) (list []int64, next *dialect.Cursor, err error) {
	var at dialect.Cursor
	if cursor != nil {
		at = *cursor
	} else {
		var now int64
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&now}, s.sql.clock); err != nil {
			return nil, nil, err
		}
		at = dialect.FirstCursor(filter, now, micros)
	}
	f := s.doneFilter(filter)
	rows, err := sqlstore.Query(ctx, tx, sqlstore.DoneColumns,
		s.sql.chooseReplay.with(&f), f.Between([]any{at.DoneAt, at.DoneAt, at.Pos, at.Until}, at.Until, at.Begun, limit)...)
	if err != nil {
		return nil, nil, err
	}
	list, next = sqlstore.ReplayPage(at, rows, limit, func(_ int, d sqlstore.Done) int64 { return d.Pos })
	return list, next, nil
}
