package oracle

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.ReadyDiscarder = (*store)(nil)

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	var oldest, overdue time.Duration
	err = sqlstore.Row(ctx, db, read, []any{
		&stats.Ready, &stats.Scheduled, &stats.Retry, &stats.Held, &stats.Dead, &stats.BlockedKeys,
		sqlstore.Duration(&oldest),
		sqlstore.Duration(&overdue),
		&stats.LanesHeld, &stats.LanesExpired, &stats.LanesTotal, &stats.Shelved,
	}, s.sql.stats, limit, limit, limit, limit, limit, limit, limit)
	stats.OldestReady = max(oldest, overdue, 0)
	return stats, err
}

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, parkedOf, s.sql.parked.with(f), f.Between([]any{after}, limit)...)
}

func (s *store) Requeue(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	change := s.change(s.filters().Requeue(filter), s.sql.requeueLanes, s.sql.chooseRequeue)
	return s.requeue(ctx, db, change, limit)
}

func (s *store) requeue(ctx context.Context, db dialect.DB, change *sqlstore.Change, limit int) (int, error) {
	return change.Requeue(ctx, db, limit, func(tx *sql.Tx, _ int, groups [4][]dialect.Ref) error {
		for i, text := range [...]string{s.sql.requeueWaiting, s.sql.requeueUnplaced, s.sql.requeueKeyless, s.sql.requeueKeyed} {
			if err := array(ctx, tx, text, sqlstore.Places(groups[i])); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *store) Discard(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	change := s.change(s.filters().Parked(filter), s.sql.discardLanes, s.sql.chooseDiscard)
	return change.Discard(ctx, db, limit, func(tx *sql.Tx, lane int, rows []dialect.Ref) error {
		if err := array(ctx, tx, s.sql.discard, sqlstore.Places(rows)); err != nil {
			return err
		}
		return array(ctx, tx, s.sql.deleteParked, refColumns(lane, rows)...)
	})
}

func (s *store) FindReady(ctx context.Context, db dialect.DB, filter dialect.Filter, lane int, after int64, limit int) ([]dialect.Ref, error) {
	f := s.filters().Ready(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.RefColumns, s.sql.findReady.with(f), f.Between([]any{lane, after}, limit)...)
}

func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	n, err := sqlstore.ChooseAndChange(ctx, db, s.inTx, func(tx *sql.Tx) ([]dialect.Ref, error) {
		if err := s.lockLane(ctx, tx, lane); err != nil {
			return nil, err
		}
		found, err := queryList(ctx, tx, func(r *dialect.Ref) []any { return append(sqlstore.RefColumns(r), new(any)) },
			s.sql.keysOfReady, []any{lane}, rows, func(r dialect.Ref) []any { return []any{r.Place} })
		return sqlstore.ByPlace(slices.DeleteFunc(found, func(r dialect.Ref) bool { return !slices.Contains(rows, r) })), err
	}, func(tx *sql.Tx, found []dialect.Ref) error {
		if err := array(ctx, tx, s.sql.discardReady, refColumns(lane, found)...); err != nil {
			return err
		}
		return array(ctx, tx, s.sql.deleteReady, refColumns(lane, found)...)
	})
	if isDenied(err) {
		err = fmt.Errorf("%w: `outbox schema --grants` prints what each role needs", err)
	}
	return n, err
}

// change builds a requeue or a discard. The query find selects the lanes, and choose selects the rows of one lane.
func (s *store) change(f *sqlstore.Where, find, choose filtered) *sqlstore.Change {
	return &sqlstore.Change{
		Where: f, Read: read, InTx: s.inTx, LockLane: s.lockLane, Promote: s.promote, Lanes: find.with(f),
		Choose: func(ctx context.Context, tx *sql.Tx, lane, limit int) ([]sqlstore.Chosen, error) {
			return sqlstore.Query(ctx, tx, func(r *sqlstore.Chosen) []any { return []any{&r.Place, sqlstore.ID(&r.ID), &r.Key, &r.Placed, &r.Dead} },
				choose.with(f), f.Between([]any{lane}, limit)...)
		},
	}
}

// Replay waits for any open transaction that has inserted one of the ids.
func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Run(ctx, db, filter, cursor, limit)
}

func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Count(ctx, db, filter, cursor, limit)
}

func (s *store) replay() *sqlstore.Replay {
	return &sqlstore.Replay{
		Filters: s.filters(), Read: read, InTx: s.inTx, Clock: s.sql.clock, Micros: micros,
		Page: func(ctx context.Context, tx *sql.Tx, f *sqlstore.Where, at dialect.Cursor, limit int) ([]sqlstore.Done, error) {
			return sqlstore.Query(ctx, tx, sqlstore.DoneColumns,
				s.sql.chooseReplay.with(f), f.Between([]any{at.DoneAt, at.DoneAt, at.Pos, sqlstore.ReplayEnd(at)}, at.Until, at.Begun, limit)...)
		},
		Copy: func(ctx context.Context, tx *sql.Tx, rows []sqlstore.Done) error {
			return s.otherKey(array(ctx, tx, s.sql.replay, sqlstore.Positions(rows)))
		},
	}
}
