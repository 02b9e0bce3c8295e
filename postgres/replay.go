package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// chosenToReplay selects the done rows d for a replay. $1 and $2 are the cursor, $3 is the
// end of the replay's range, $5 is when the replay began, and $6 ends this search.
const chosenToReplay = `
    FROM ` + filteredDoneSQL + `
    WHERE (d.done_at, d.pos) > (timestamptz 'epoch' + $1::bigint * interval '1 microsecond', $2::bigint)
      AND d.done_at < timestamptz 'epoch' + $6::bigint * interval '1 microsecond'
      -- Take only an id's newest row, so that it is replayed once. Skip an id that was done
      -- again since the replay began. IS TRUE leaves the planner only the index on id.
      AND (SELECT true FROM {done} AS n
        WHERE n.id = d.id AND ((n.done_at, n.pos) > (d.done_at, d.pos)
          AND (n.done_at < timestamptz 'epoch' + $3::bigint * interval '1 microsecond'
            OR n.done_at >= timestamptz 'epoch' + $5::bigint * interval '1 microsecond')) IS TRUE
        LIMIT 1) IS NULL
    ORDER BY d.done_at, d.pos
    LIMIT $4::bigint`

// notWaitingSQL is the condition that the message of the done row d is neither ready nor parked. Each lookup is a
// subquery with a limit, because the planner may turn NOT EXISTS into a join that reads a whole table for each batch.
const notWaitingSQL = `(SELECT true FROM {ready} AS r WHERE r.id = d.id LIMIT 1) IS NULL
        AND (SELECT true FROM {parked} AS p WHERE p.id = d.id LIMIT 1) IS NULL`

var replayBatchSQL = `
WITH batch AS MATERIALIZED (
    SELECT d.done_at, d.pos, d.lane, d.id, ` + envelopeOf(`d`) + `, d.payload, d.headers, d.created_at, d.revision` + chosenToReplay + `
)`

var insertReplaySQL = `
    INSERT INTO {ready} (lane, ` + content + `)
    SELECT d.lane, d.id, ` + envelopeOf(`d`) + `, d.payload, d.headers, d.created_at, d.revision,
        1 + (SELECT max(o.replay) FROM {done} AS o WHERE o.id = d.id)
    FROM batch AS d
    WHERE ` + notWaitingSQL + `
    ORDER BY d.done_at, d.pos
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
        ` + notWaitingSQL + ` AS free` + chosenToReplay + `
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
	err = s.orderedTx(ctx, db, func(tx *sql.Tx) error {
		_, err := query1(ctx, tx, into, filtered(statement, f, 6), replayArgs(f, from, limit)...)
		return err
	})
	if err != nil {
		return replayed{}, err
	}
	return b, nil
}

func replayArgs(f *sqlstore.Where, from dialect.Cursor, limit int) []any {
	return f.After(from.DoneAt, from.Pos, from.Until, limit, from.Begun, sqlstore.ReplayEnd(from))
}
