package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

const surfaceDueSQL = `
-- Whether there is a lease and anything to surface, by parked_due_at. Locks
-- nothing.
SELECT
    EXISTS (SELECT FROM {lane} WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint),
    (SELECT p.pos FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = $1::int AND p.state = 'scheduled'
        AND p.available_at <= statement_timestamp() ORDER BY p.available_at LIMIT 1) IS NOT NULL
WHERE ` + primarySQL

// surfaceSettingsSQL applies to one transaction. A producer that has inserted the same id and does
// not end must not hold up the lane; nor must a network that cuts this off.
const surfaceSettingsSQL = noScanSQL + `, set_config('enable_sort', 'off', true),
    set_config('lock_timeout', '200ms', true), set_config('idle_in_transaction_session_timeout', '30s', true)`

const surfaceSQL = `
-- Locks the lane row; without it nothing below happens. Due rows come by
-- parked_due_at. A message whose id is ready already keeps a place of its own
-- in the order, so that it can be requeued like any dead one. Rows that an open
-- transaction has canceled are skipped.
WITH fence AS MATERIALIZED (
    SELECT lane FROM {lane} WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint FOR UPDATE
), due AS (
    DELETE FROM {parked}
    WHERE pos = ANY (ARRAY(
        SELECT p.pos FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = $1::int AND p.state = 'scheduled' AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at, p.pos LIMIT $4::bigint
        FOR UPDATE SKIP LOCKED))
      AND EXISTS (SELECT FROM fence)
    RETURNING ` + placed + `, pos, available_at
), moved AS (
    INSERT INTO {ready} (lane, ` + content + `)
    SELECT lane, ` + content + `
    FROM due ORDER BY available_at, pos
    ON CONFLICT (id) DO NOTHING
    RETURNING id
), refused AS (
    INSERT INTO {parked} (lane, seq, ` + content + `, state, reason)
    SELECT lane, nextval(pg_get_serial_sequence($5::text, 'seq')::regclass),
        ` + content + `, 'dead', $6::text
    FROM (SELECT due.* FROM due WHERE id NOT IN (SELECT id FROM moved) ORDER BY available_at, pos) AS twice
)
SELECT (SELECT count(*) FROM moved), EXISTS (SELECT FROM fence)`

// Surface locks nothing unless a message is due. It then moves the due messages in one
// fenced statement. A long lock wait fails with a [dialect.Conflict].
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return 0, false, err
	}
	var due bool
	if _, err := query1(ctx, s.on(db), []any{&ok, &due}, s.sql.surfaceDue, lease.Lane, lease.Owner, lease.Epoch); err != nil || !ok || !due {
		return 0, ok && err == nil, err
	}
	ok, err = inTx(ctx, db, func(tx *sql.Tx) (held bool, err error) {
		if err := s.set(ctx, tx, surfaceSettingsSQL); err != nil {
			return false, err
		}
		if v.citus {
			moved, held, err = s.surfaceOnCitus(ctx, tx, v, lease, limit)
			return held, err
		}
		_, err = query1(ctx, tx, []any{&moved, &held}, s.sql.surface,
			lease.Lane, lease.Owner, lease.Epoch, limit, s.name("{ready}"), sqlstore.SurfacedTwice)
		return held, err
	})
	if err != nil || !ok {
		return 0, false, err
	}
	return moved, true, nil
}
