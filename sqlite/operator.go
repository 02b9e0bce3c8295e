package sqlite

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.ReadyDiscarder = (*store)(nil)

// Stats implements [dialect.Operator]. All counts come from one snapshot.
func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = db.QueryRowContext(ctx, s.sql.stats, limit).Scan(sqlstore.StatsColumns(&stats)...)
	return stats, err
}

// Parked implements [dialect.Operator].
func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	return s.parked(ctx, db, filter, after, limit)
}

func (s *store) parked(ctx context.Context, db sqlstore.Querier, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	where, ok := s.ofParked(filter)
	if !ok {
		return nil, nil
	}
	var all []dialect.Parked
	args := append(append([]any{after}, where.args...), limit)
	var p dialect.Parked
	var due sql.Null[int64]
	var parked int64
	into := parkedScanner()
	into.into = append(into.into, &p.State, &p.Blocking, &p.Reason, &due, &parked)
	err := query(ctx, db, func(rows *sql.Rows) (bool, error) {
		if err := into.scan(rows); err != nil {
			return false, err
		}
		p.Row = into.row
		p.DueIn = sql.Null[time.Duration]{V: micros(due.V), Valid: due.Valid}
		p.ParkedAt = time.UnixMicro(parked).UTC()
		all = append(all, p)
		return true, nil
	}, s.sql.parked+where.text+parkedOrderSQL, args...)
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Requeue implements [dialect.Operator]. It skips rows that are held or already due, so
// repeated calls terminate. A requeued row waits for older rows of its key.
func (s *store) Requeue(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	where, ok := s.ofParked(filter)
	if !ok {
		return 0, nil
	}
	where.and(requeueableSQL + " AND " + notErased)
	return s.eachLane(ctx, db, filter, where, limit, s.requeue)
}

func (s *store) requeue(ctx context.Context, tx *sql.Tx, lane int, rows string) (int, error) {
	unplaced, err := affected(tx.ExecContext(ctx, s.sql.requeueUnplaced, rows))
	if err != nil {
		return 0, err
	}
	keyless, err := affected(tx.ExecContext(ctx, s.sql.requeueKeyless, rows))
	if err != nil {
		return 0, err
	}
	var keys keys
	keyed, err := keys.of(ctx, tx, s.sql.requeueKeyed, rows)
	if err != nil {
		return 0, err
	}
	return unplaced + keyless + keyed, s.promote(ctx, tx, lane, keys)
}

// Discard implements [dialect.Operator].
func (s *store) Discard(ctx context.Context, db dialect.DB, filter dialect.Filter, limit int) (int, error) {
	where, ok := s.ofParked(filter)
	if !ok {
		return 0, nil
	}
	return s.eachLane(ctx, db, filter, where, limit, s.discard)
}

func (s *store) discard(ctx context.Context, tx *sql.Tx, lane int, rows string) (int, error) {
	if _, err := tx.ExecContext(ctx, s.sql.discard, lane, rows); err != nil {
		return 0, err
	}
	var keys keys
	n, err := keys.of(ctx, tx, s.sql.deleteParked, lane, rows)
	if err != nil {
		return 0, err
	}
	return n, s.promote(ctx, tx, lane, keys)
}

// FindReady implements [dialect.ReadyDiscarder].
func (s *store) FindReady(ctx context.Context, db dialect.DB, filter dialect.Filter, lane int, after int64, limit int) ([]dialect.Ref, error) {
	where, ok := s.waiting(filter)
	if !ok {
		return nil, nil
	}
	find := s.sql.findReady
	if len(filter.IDs) > 0 {
		find = s.sql.findReadyOfIDs
	}
	return sqlstore.Query(ctx, db, sqlstore.RefColumns, find+where.text+readyOrderSQL, slices.Concat([]any{lane, after}, where.args, []any{limit})...)
}

// DiscardReady implements [dialect.ReadyDiscarder].
func (s *store) DiscardReady(ctx context.Context, db dialect.DB, lane int, rows []dialect.Ref) (int, error) {
	var n int
	err := s.write(ctx, db, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, s.sql.lockLane, lane); err != nil {
			return err
		}
		replaced, err := taken(ctx, tx, s.sql.takenReady, rows)
		if err != nil {
			return err
		}
		seqs := replaced.without(rows)
		if _, err := tx.ExecContext(ctx, s.sql.discardReady, lane, seqs); err != nil {
			return err
		}
		n, err = affected(tx.ExecContext(ctx, s.sql.deleteReady, lane, seqs))
		return err
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// eachLane runs change on the matching rows of each lane, in one transaction that holds the
// lane row's lock, until limit rows have changed.
func (s *store) eachLane(
	ctx context.Context, db dialect.DB, filter dialect.Filter, where condition, limit int,
	change func(ctx context.Context, tx *sql.Tx, lane int, rows string) (int, error),
) (int, error) {
	find, choose := s.sql.lanesOf+where.text+")", s.sql.selectParked+where.text+selectOrderSQL
	if len(filter.IDs) > 0 {
		find, choose = s.sql.lanesOfIDs+where.text, s.sql.selectParkedOfIDs+where.text+selectOrderSQL
	}
	lanes, err := values[int](ctx, db, find, where.args...)
	if err != nil {
		return 0, err
	}
	return sqlstore.LaneByLane(lanes, limit, func(lane, most int) (n int, err error) {
		err = s.write(ctx, db, func(tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, s.sql.lockLane, lane); err != nil {
				return err
			}
			rows, err := values[int64](ctx, tx, choose, slices.Concat([]any{lane}, where.args, []any{most})...)
			if err != nil || len(rows) == 0 {
				return err
			}
			n, err = change(ctx, tx, lane, list(rows))
			return err
		})
		return n, err
	})
}

// Replay implements [dialect.Operator]. It selects and inserts in two statements, and skips a row that is purged in
// between. A message with several done rows is replayed once. Its new replay count exceeds that of all those rows, so
// that each replay is distinct.
func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	rows, next, err := s.chooseReplay(ctx, db, filter, cursor, limit)
	if err != nil || len(rows) == 0 {
		return 0, next, err
	}
	replayed, err := s.exec(ctx, db, s.sql.replay, list(sqlstore.Positions(rows)))
	if err != nil {
		return 0, nil, err
	}
	return replayed, next, nil
}

// Replayable counts the rows that Replay would choose.
func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	rows, next, err := s.chooseReplay(ctx, db, filter, cursor, limit)
	return len(rows), next, err
}

// chooseReplay reads up to limit done rows after the cursor. It returns those whose
// messages are not already waiting, and the next cursor.
func (s *store) chooseReplay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (rows []sqlstore.Done, next *dialect.Cursor, err error) {
	where, ok := s.ofDone(filter)
	if !ok {
		return nil, nil, nil
	}
	at, err := sqlstore.ReplayStart(filter, cursor, time.Duration.Microseconds, func(now *int64) error {
		return db.QueryRowContext(ctx, s.sql.now).Scan(now)
	})
	if err != nil {
		return nil, nil, err
	}
	choose := s.sql.selectDone
	if len(filter.IDs) > 0 {
		choose = s.sql.selectDoneOfIDs
	}
	args := append([]any{at.DoneAt, at.Pos, at.Until, at.Begun, sqlstore.ReplayEnd(at)}, where.args...)
	page, err := sqlstore.Query(ctx, db, sqlstore.DoneColumns, choose+where.text+selectDoneOrderSQL, append(args, limit)...)
	if err != nil {
		return nil, nil, err
	}
	rows, next = sqlstore.ReplayPage(at, page, limit)
	return rows, next, nil
}
