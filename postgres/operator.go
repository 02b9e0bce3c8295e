package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.ReadyDiscarder = (*store)(nil)

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	_, err = query1(ctx, s.on(db), sqlstore.StatsColumns(&stats), s.sql.stats, limit)
	return stats, err
}

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	return s.parked(ctx, s.on(db), filter, after, limit)
}

func (s *store) parked(ctx context.Context, db querier, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	return query(ctx, db, func(p *dialect.Parked) []any {
		return append(parkedColumns(&p.Row), &p.Lane, &p.State, &p.Blocking, &p.Reason, sqlstore.NullDuration(&p.DueIn), utcColumn{&p.ParkedAt})
	}, s.sql.parked.Numbered(f, "$", 2), f.After(after, limit)...)
}

func (s *store) Requeue(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return 0, err
	}
	return s.change(ctx, db, s.filters().Requeue(filter), limit, s.sql.requeueLanes, v.sql.requeue)
}

func (s *store) Discard(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return 0, err
	}
	return s.change(ctx, db, s.filters().Parked(filter), limit, s.sql.discardLanes, v.sql.discard)
}

func (s *store) FindReady(ctx context.Context, db dialect.DB, filter dialect.Filter, lane int, after int64, limit int) ([]dialect.Ref, error) {
	f := s.filters().Ready(filter)
	if f.Empty() {
		return nil, nil
	}
	return query(ctx, s.on(db), func(r *dialect.Ref) []any { return []any{&r.Place, uuidColumn{&r.ID}} },
		s.sql.findReady.Numbered(f, "$", 3), f.After(lane, after, limit)...)
}

func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	ids := make([]string, len(rows))
	for i := range rows {
		ids[i] = uuidText(rows[i].ID)
	}
	v, err := s.variant(ctx, db)
	if err != nil {
		return 0, err
	}
	var n int
	_, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		if err := s.lockLane(ctx, tx, lane); err != nil {
			return false, err
		}
		discarded, err := exec(ctx, tx, v.sql.discardReady, lane, sqlstore.Places(rows), ids)
		n = int(discarded)
		return true, err
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// lockLane locks a lane's row. The server frees it if the operator's machine vanishes.
func (s *store) lockLane(ctx context.Context, tx *sql.Tx, lane int) error {
	if err := run(ctx, tx, idleTimeoutSQL); err != nil {
		return err
	}
	return run(ctx, tx, s.sql.lockLane, lane)
}

// change runs a statement in each lane that find selects, under the lane row's lock, until limit
// rows have changed.
func (s *store) change(ctx context.Context, db dialect.DB, f *sqlstore.Where, limit int, find, statement sqlstore.Filtered) (int, error) {
	if f.Empty() {
		return 0, nil
	}
	lanes, err := query(ctx, s.on(db), sqlstore.One[int], find.Numbered(f, "$", 0), f.After()...)
	if err != nil {
		return 0, err
	}
	return sqlstore.LaneByLane(lanes, limit, func(lane, most int) (n int, err error) {
		_, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
			if err := s.lockLane(ctx, tx, lane); err != nil {
				return false, err
			}
			n, err = s.changeLane(ctx, tx, statement, f, lane, most)
			return true, err
		})
		return n, err
	})
}

// changeLane runs a statement in a locked lane, and gives each changed key its head.
func (s *store) changeLane(ctx context.Context, tx *sql.Tx, statement sqlstore.Filtered, f *sqlstore.Where, lane, most int) (int, error) {
	keys, n, err := changeParked(ctx, tx, statement.Numbered(f, "$", 2), f.After(lane, most)...)
	if err != nil {
		return 0, err
	}
	if err := run(ctx, tx, noScanSQL); err != nil {
		return 0, err
	}
	return n, s.promote(ctx, tx, lane, keys)
}

// Replay copies a batch in one statement, or two on Citus. The first call also reads the server's clock,
// which bounds the whole replay.
func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay(ctx, db, filter, cursor, limit, func(f *sqlstore.Where, from dialect.Cursor) (replayed, error) {
		v, err := s.variant(ctx, db)
		if err != nil {
			return replayed{}, err
		}
		if v.citus {
			return s.replayOnCitus(ctx, db, v, f, from, limit)
		}
		return s.replayBatch(ctx, db, s.sql.replay, f, from, limit)
	})
}

func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay(ctx, db, filter, cursor, limit, func(f *sqlstore.Where, from dialect.Cursor) (replayed, error) {
		return s.replayBatch(ctx, db, s.sql.replayable, f, from, limit)
	})
}

// replayed is the result of one batch.
type replayed struct {
	messages, read int
	last           dialect.Cursor
}

// replay calls do for the batch at the cursor, and returns the next cursor.
func (s *store) replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int,
	do func(*sqlstore.Where, dialect.Cursor) (replayed, error),
) (int, *dialect.Cursor, error) {
	f := s.filters().Done(filter)
	if f.Empty() {
		return 0, nil, nil
	}
	next, err := sqlstore.ReplayStart(filter, cursor, sqlstore.Micros, func(now *int64) error {
		_, err := query1(ctx, s.on(db), []any{now}, s.sql.clock)
		return err
	})
	if err != nil {
		return 0, nil, err
	}
	batch, err := do(f, next)
	if err != nil || batch.read < limit {
		return batch.messages, nil, err
	}
	if batch.read > 0 {
		next.DoneAt, next.Pos = batch.last.DoneAt, batch.last.Pos
	}
	return batch.messages, &next, nil
}

func (s *store) replayBatch(ctx context.Context, db dialect.DB, statement sqlstore.Filtered, f *sqlstore.Where, from dialect.Cursor, limit int) (b replayed, err error) {
	into := []any{&b.messages, &b.read, &b.last.DoneAt, &b.last.Pos}
	_, err = query1(ctx, s.on(db), into, statement.Numbered(f, "$", 6), replayArgs(f, from, limit)...)
	return b, err
}

func replayArgs(f *sqlstore.Where, from dialect.Cursor, limit int) []any {
	return f.After(from.DoneAt, from.Pos, from.Until, limit, from.Begun, sqlstore.ReplayEnd(from))
}
