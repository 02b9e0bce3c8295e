package mysql

import (
	"context"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.ReadyDiscarder = (*store)(nil)

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = sqlstore.Row(ctx, db, read, sqlstore.StatsColumns(&stats), s.sql.stats, limit, limit, limit, limit, limit, limit, limit)
	return stats, err
}

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.ParkedColumns, s.sql.parked.With(f), f.Between([]any{after}, limit)...)
}

func (s *store) Requeue(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	change := s.change(s.filters().Requeue(filter), s.sql.requeueLanes, s.sql.chooseRequeue)
	return s.requeue(ctx, db, change, limit)
}

func (s *store) requeue(ctx context.Context, db dialect.DB, change *sqlstore.Change, limit int) (int, error) {
	return change.Requeue(ctx, db, limit, func(tx *sql.Tx, _ int, groups [4][]dialect.Ref) error {
		for i, text := range [...]string{s.sql.requeueWaiting, s.sql.requeueUnplaced, s.sql.requeueKeyless, s.sql.requeueKeyed} {
			if err := execList(ctx, tx, text, sqlstore.Places(groups[i])); err != nil {
				return err
			}
		}
		return s.markScheduled(ctx, tx, sqlstore.Places(groups[1]))
	})
}

func (s *store) Discard(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	change := s.change(s.filters().Parked(filter), s.sql.discardLanes, s.sql.chooseDiscard)
	return change.Discard(ctx, db, limit, func(tx *sql.Tx, lane int, rows []dialect.Ref) error {
		if err := execList(ctx, tx, s.sql.discard, sqlstore.Places(rows), lane); err != nil {
			return err
		}
		return execRefs(ctx, tx, s.sql.deleteParked, rows, lane)
	})
}

func (s *store) FindReady(ctx context.Context, db dialect.DB, filter dialect.Filter, lane int, after int64, limit int) ([]dialect.Ref, error) {
	f := s.filters().Ready(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.RefColumns, s.sql.findReady.With(f), f.Between([]any{lane, after}, limit)...)
}

func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	var n int64
	err := write(ctx, db, func(tx *sql.Tx) error {
		if err := s.lockLane(ctx, tx, lane); err != nil {
			return err
		}
		for part := range slices.Chunk(rows, maxRows) {
			result, err := tx.ExecContext(ctx, s.sql.discardReady, refArgs(part, lane)...)
			if err != nil {
				return err
			}
			copied, err := result.RowsAffected()
			if err != nil {
				return err
			}
			n += copied
		}
		return execReady(ctx, tx, s.sql.deleteOne, s.sql.deleteReady, rows, lane)
	})
	if err != nil {
		return 0, err
	}
	return int(n), nil
}

// change builds a requeue or a discard. The query find selects the lanes, and choose selects the rows of one lane.
func (s *store) change(f *sqlstore.Where, find, choose sqlstore.Filtered) *sqlstore.Change {
	return &sqlstore.Change{
		Where: f, Read: read, InTx: inTx, LockLane: s.lockLane, Promote: s.promote, Lanes: find.With(f),
		Choose: func(ctx context.Context, tx *sql.Tx, lane, limit int) ([]sqlstore.Chosen, error) {
			return sqlstore.Query(ctx, tx, sqlstore.ChosenColumns, choose.With(f), f.Between([]any{lane}, limit)...)
		},
	}
}

func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Run(ctx, db, filter, cursor, limit)
}

func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Count(ctx, db, filter, cursor, limit)
}

func (s *store) replay() *sqlstore.Replay {
	return &sqlstore.Replay{
		Filters: s.filters(), Read: readCommitted, InTx: inTx, Clock: clockSQL, Micros: sqlstore.Micros,
		Page: func(ctx context.Context, tx *sql.Tx, f *sqlstore.Where, at dialect.Cursor, limit int) ([]sqlstore.Done, error) {
			return sqlstore.Query(ctx, tx, sqlstore.DoneColumns,
				s.sql.chooseReplay.With(f), f.Between([]any{at.DoneAt, at.DoneAt, at.Pos, sqlstore.ReplayEnd(at), at.Until, at.Begun}, limit)...)
		},
		Copy: func(ctx context.Context, tx *sql.Tx, rows []sqlstore.Done) error {
			list := make([][2]int64, len(rows))
			for i, row := range rows {
				list[i] = [2]int64{row.DoneAt, row.Pos}
			}
			return execList(ctx, tx, s.sql.replay, list)
		},
	}
}
