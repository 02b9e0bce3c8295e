package sqlserver

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.ReadyDiscarder = (*store)(nil)

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = sqlstore.Row(ctx, db, read, sqlstore.StatsColumns(&stats), s.sql.stats, limit)
	return stats, err
}

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.ParkedColumns, s.sql.parked.Numbered(f, "@p", 2), f.After(after, int64(limit))...)
}

func (s *store) Requeue(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	change := s.change(s.filters().Requeue(filter), s.sql.requeueLanes, s.sql.chooseRequeue)
	return s.requeue(ctx, db, change, limit)
}

func (s *store) requeue(ctx context.Context, db dialect.DB, change *sqlstore.Change, limit int) (int, error) {
	return change.Requeue(ctx, db, limit, func(tx *sql.Tx, lane int, groups [4][]dialect.Ref) error {
		for i, text := range [...]string{s.sql.requeueWaiting, s.sql.requeueUnplaced, s.sql.requeueKeyless, s.sql.requeueKeyed} {
			if len(groups[i]) == 0 {
				continue
			}
			if err := sqlstore.Exec(ctx, tx, text, entries(lane, groups[i])); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *store) Discard(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	change := s.change(s.filters().Parked(filter), s.sql.discardLanes, s.sql.chooseDiscard)
	return change.Discard(ctx, db, limit, func(tx *sql.Tx, lane int, rows []dialect.Ref) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.discard, entries(lane, rows)); err != nil {
			return err
		}
		return sqlstore.Exec(ctx, tx, s.sql.deleteParked, entries(lane, rows))
	})
}

func (s *store) FindReady(ctx context.Context, db dialect.DB, filter dialect.Filter, lane int, after int64, limit int) ([]dialect.Ref, error) {
	f := s.filters().Ready(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.RefColumns, s.sql.findReady.Numbered(f, "@p", 3), f.After(number(lane), after, int64(limit))...)
}

func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	var n int
	err := write(ctx, db, func(tx *sql.Tx) error {
		if err := s.lockLane(ctx, tx, lane); err != nil {
			return err
		}
		list := entries(lane, rows)
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&n}, s.sql.countReady, list); err != nil {
			return err
		}
		if err := sqlstore.Exec(ctx, tx, s.sql.discardReady, list); err != nil {
			return err
		}
		return sqlstore.Exec(ctx, tx, s.sql.deleteReady, list)
	})
	if isDenied(err) {
		err = fmt.Errorf("%w: `outbox schema --grants` prints what each role needs", err)
	}
	if err != nil {
		return 0, err
	}
	return n, nil
}

// change builds a requeue or a discard. The query find selects the lanes, and choose selects the rows of one lane.
func (s *store) change(f *sqlstore.Where, find, choose sqlstore.Filtered) *sqlstore.Change {
	return &sqlstore.Change{
		Where: f, Read: read, InTx: inTx, LockLane: s.lockLane, Promote: s.promote, Lanes: find.Numbered(f, "@p", 0),
		Choose: func(ctx context.Context, tx *sql.Tx, lane, limit int) ([]sqlstore.Chosen, error) {
			return sqlstore.Query(ctx, tx, sqlstore.ChosenColumns, choose.Numbered(f, "@p", 2), f.After(number(lane), int64(limit))...)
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
		Filters: s.filters(), Read: read, InTx: inTx, Clock: s.sql.clock, Micros: sqlstore.Micros,
		Page: func(ctx context.Context, tx *sql.Tx, f *sqlstore.Where, at dialect.Cursor, limit int) ([]sqlstore.Done, error) {
			return sqlstore.Query(ctx, tx, func(d *sqlstore.Done) []any { return []any{&d.DoneAt, &d.Pos, new([]byte), &d.Skip} },
				s.sql.chooseReplay.Numbered(f, "@p", 6), f.After(at.DoneAt, at.Pos, at.Until, int64(limit), at.Begun, sqlstore.ReplayEnd(at))...)
		},
		Copy: func(ctx context.Context, tx *sql.Tx, rows []sqlstore.Done) error {
			list := make([]doneEntry, len(rows))
			for i, row := range rows {
				list[i] = doneEntry{i, row.DoneAt, row.Pos}
			}
			return sqlstore.Exec(ctx, tx, s.sql.replay, asJSON(list))
		},
	}
}

// doneEntry names a done row in a list; see doneList.
type doneEntry struct {
	N      int   `json:"n"`
	DoneAt int64 `json:"t"`
	Pos    int64 `json:"p"`
}
