package postgres

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// chosenToReplay selects the done rows d for a replay. $1 and $2 are the cursor, $3 is the
// end of the replay's range, $5 is when the replay began, and $6 ends this search.
const chosenToReplay = `
    WHERE (d.done_at, d.pos) > (timestamptz 'epoch' + $1::bigint * interval '1 microsecond', $2::bigint)
      AND d.done_at < timestamptz 'epoch' + $6::bigint * interval '1 microsecond'{filter}
      -- Take only an id's newest row, so that it is replayed once. Skip an id that was done
      -- again since the replay began. IS TRUE leaves the planner only the index on id.
      AND NOT EXISTS (
        SELECT FROM {done} AS n
        WHERE n.id = d.id AND ((n.done_at, n.pos) > (d.done_at, d.pos)
          AND (n.done_at < timestamptz 'epoch' + $3::bigint * interval '1 microsecond'
            OR n.done_at >= timestamptz 'epoch' + $5::bigint * interval '1 microsecond')) IS TRUE)
    ORDER BY d.done_at, d.pos
    LIMIT $4::bigint`

var replayBatchSQL = `
WITH batch AS MATERIALIZED (
    SELECT d.done_at, d.pos, d.lane, d.id, ` + envelopeOf(`d`) + `, d.payload, d.headers, d.created_at, d.revision
    FROM {done} AS d` + chosenToReplay + `
)`

var insertReplaySQL = `
    INSERT INTO {ready} (lane, ` + content + `)
    SELECT b.lane, b.id, ` + envelopeOf(`b`) + `, b.payload, b.headers, b.created_at, b.revision,
        1 + (SELECT max(o.replay) FROM {done} AS o WHERE o.id = b.id)
    FROM batch AS b
    WHERE NOT EXISTS (SELECT FROM {parked} AS p WHERE p.id = b.id)
      AND NOT EXISTS (SELECT FROM {ready} AS r WHERE r.id = b.id)
    ORDER BY b.done_at, b.pos
    ON CONFLICT (id) DO NOTHING`

var replaySQL = `
-- Reads one range of done's primary key, or its index on id. Inserts like a producer and
-- locks no lane. The replay count exceeds that of all the id's done rows (by done_id), so
-- each replay is distinct. Waiting messages are skipped by a lookup in ready's index on id
-- and parked_id. A conflict clause is not enough: a row with the same count stops
-- conflicting once it leaves ready.` + replayBatchSQL + `, replayed AS (` + insertReplaySQL + `
    RETURNING id
), last AS (
    SELECT done_at, pos FROM batch ORDER BY done_at DESC, pos DESC LIMIT 1
)
SELECT (SELECT count(*) FROM replayed), (SELECT count(*) FROM batch),
    coalesce((SELECT (extract(epoch FROM done_at) * 1000000)::bigint FROM last), 0),
    coalesce((SELECT pos FROM last), 0)`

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

const replayableSQL = `
-- As replay, and counts only.
WITH batch AS MATERIALIZED (
    SELECT d.done_at, d.pos,
        NOT EXISTS (SELECT FROM {ready} AS r WHERE r.id = d.id)
        AND NOT EXISTS (SELECT FROM {parked} AS p WHERE p.id = d.id) AS free
    FROM {done} AS d` + chosenToReplay + `
), last AS (
    SELECT done_at, pos FROM batch ORDER BY done_at DESC, pos DESC LIMIT 1
)
SELECT (SELECT count(*) FROM batch WHERE free), (SELECT count(*) FROM batch),
    coalesce((SELECT (extract(epoch FROM done_at) * 1000000)::bigint FROM last), 0),
    coalesce((SELECT pos FROM last), 0)`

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

const clockSQL = `
-- The server's time in microseconds since 1970.
SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint`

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
