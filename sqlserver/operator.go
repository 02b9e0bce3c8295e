package sqlserver

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		_, err := query1(ctx, tx, sqlstore.StatsColumns(&stats), s.sql.stats, limit)
		return err
	})
	return stats, err
}

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.parkedFilter(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.ParkedColumns, s.sql.parked.with(&f, 2), f.After(after, int64(limit))...)
}

// Requeue uses one transaction per lane.
func (s *store) Requeue(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	f := s.parkedFilter(filter)
	return s.laneByLane(ctx, db, f.Narrow(notErased), limit, s.sql.requeueLanes, s.sql.chooseRequeue, s.requeue)
}

func (s *store) requeue(ctx context.Context, tx *sql.Tx, lane int, rows []sqlstore.Chosen) error {
	groups, keys := sqlstore.PlanRequeue(rows)
	for i, text := range [...]string{s.sql.requeueWaiting, s.sql.requeueUnplaced, s.sql.requeueKeyless, s.sql.requeueKeyed} {
		if len(groups[i]) == 0 {
			continue
		}
		if err := sqlstore.Exec(ctx, tx, text, entries(groups[i]), number(lane)); err != nil {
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
	if err := sqlstore.Exec(ctx, tx, s.sql.discard, entries(gone), number(lane)); err != nil {
		return err
	}
	if err := sqlstore.Exec(ctx, tx, s.sql.deleteParked, entries(gone), number(lane)); err != nil {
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
	lanes, err := sqlstore.List(ctx, db, read, sqlstore.One[int], find.with(&f, 0), f.After()...)
	if err != nil {
		return 0, err
	}
	for _, lane := range lanes {
		if total >= limit {
			break
		}
		var rows []sqlstore.Chosen
		_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
			if err := s.lockLane(ctx, tx, lane); err != nil {
				return false, err
			}
			rows, err = sqlstore.Query(ctx, tx, func(r *sqlstore.Chosen) []any {
				return []any{&r.Place, sqlstore.ID(&r.ID), &r.Placed, &r.Key, &r.Dead}
			}, choose.with(&f, 2), f.After(number(lane), int64(limit-total))...)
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

// doneEntry names a done row in a list; see doneList.
type doneEntry struct {
	N      int   `json:"n"`
	DoneAt int64 `json:"t"`
	Pos    int64 `json:"p"`
}

// Replay chooses and copies done rows in one transaction. A message with several done rows
// is replayed once, from the newest. A concurrent insert of the same id causes a
// [dialect.Duplicate] error, and a retry skips that id.
func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (replayed int, next *dialect.Cursor, err error) {
	f := s.doneFilter(filter)
	if f.Empty() {
		return 0, nil, nil
	}
	_, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var list []doneEntry
		list, next, err = s.chooseReplay(ctx, tx, filter, cursor, limit)
		if err != nil || len(list) == 0 {
			return false, err
		}
		replayed = len(list)
		return true, sqlstore.Exec(ctx, tx, s.sql.replay, asJSON(list))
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
		var list []doneEntry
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
func (s *store) chooseReplay(ctx context.Context, tx *sql.Tx, filter dialect.Filter, cursor *dialect.Cursor, limit int) (list []doneEntry, next *dialect.Cursor, err error) {
	var at dialect.Cursor
	if cursor != nil {
		at = *cursor
	} else {
		var now int64
		if _, err := query1(ctx, tx, []any{&now}, s.sql.clock); err != nil {
			return nil, nil, err
		}
		at = dialect.FirstCursor(filter, now, sqlstore.Micros)
	}
	f := s.doneFilter(filter)
	rows, err := sqlstore.Query(ctx, tx, func(d *sqlstore.Done) []any { return []any{&d.DoneAt, &d.Pos, new([]byte), &d.Skip} },
		s.sql.chooseReplay.with(&f, 5), f.After(at.DoneAt, at.Pos, at.Until, int64(limit), at.Begun)...)
	if err != nil {
		return nil, nil, err
	}
	list, next = sqlstore.ReplayPage(at, rows, limit, func(n int, d sqlstore.Done) doneEntry { return doneEntry{n, d.DoneAt, d.Pos} })
	return list, next, nil
}
