package postgres

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Replay copies a batch in one statement. The first call also reads the server's clock,
// which bounds the whole replay.
func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay(ctx, db, filter, cursor, limit, func(f *sqlstore.Where, from dialect.Cursor) (replayed, error) {
		v, err := s.variant(ctx, db)
		if err != nil {
			return replayed{}, err
		}
		if v.citus {
			return s.replayOnCitus(ctx, db, f, from, limit)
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
	_, err = query1(ctx, s.on(db), into, statement.Numbered(f, "$", 5), replayArgs(f, from, limit)...)
	return b, err
}

func replayArgs(f *sqlstore.Where, from dialect.Cursor, limit int) []any {
	return f.After(from.DoneAt, from.Pos, from.Until, limit, from.Begun)
}
