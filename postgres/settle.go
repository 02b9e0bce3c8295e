package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Settle takes one statement in the usual case, when the settlement holds only published ready rows and has no guard.
// Otherwise it takes a transaction, as it does to archive on Citus.
func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (_ bool, err error) {
	defer func() { err = settleError(err) }()
	v, err := s.variant(ctx, db)
	if err != nil {
		return false, err
	}
	guard := dialect.GuardOf(ctx)
	others := len(t.PublishedParked) + len(t.Hold) + len(t.Failed) + len(t.FailedParked) + len(t.Expired) + len(t.ExpiredParked)
	f := v.laneFence(lease, ttl, t)
	if others == 0 && guard == nil && f.isOneStatement() {
		lanes, err := byIndex(ctx, s.on(db), f.text, f.args...)
		return len(lanes) > 0 && err == nil, err
	}
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		fenced, err := v.fenceIn(ctx, tx, f)
		if err != nil || len(fenced) == 0 {
			return false, err
		}
		if err := guard.Run(ctx, tx); err != nil {
			return false, err
		}
		if len(t.Expired) > 0 {
			if err := run(ctx, tx, s.sql.expire, append([]any{lease.Lane}, refs(t.Expired)...)...); err != nil {
				return false, err
			}
		}
		return true, settleParked(ctx, tx, v.sql, lease.Lane, t)
	})
}

// A fence renews leases, and settles the published ready rows of those that still hold.
type fence struct {
	text string // ends in settledSQL
	args []any
	// apart holds the rows that a second statement archives, because Citus cannot do that in the first.
	apart []dialect.Delivered
}

func (f fence) isOneStatement() bool { return len(f.apart) == 0 }

// fenceIn runs a fence at the start of tx, and returns the lanes that passed it.
func (v *variant) fenceIn(ctx context.Context, tx *sql.Tx, f fence) ([]int, error) {
	if err := run(ctx, tx, noScanSQL); err != nil {
		return nil, err
	}
	fenced, err := query(ctx, tx, sqlstore.One[int], f.text, f.args...)
	if err != nil || f.isOneStatement() {
		return fenced, err
	}
	return fenced, v.archiveOnCitus(ctx, tx, f.apart, fenced)
}

// A settlement starts with settleSQL or settleArchiveSQL, which hold the fence. If the settlement has only
// published ready rows, it needs no other statement.

const settleSQL = `
-- The fence locks and renews the newest version of the lane row before any other row
-- changes. Rows are found by ready's primary key. $7 and $8, the lowest and
-- highest place, are hidden from the planner: with stale statistics it would replan every
-- settlement.
WITH fence AS (
    UPDATE {lane}
    SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond', served_at = clock_timestamp()
    WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
    RETURNING lane
), gone AS (
    DELETE FROM {ready}
    WHERE lane = $1::int AND EXISTS (SELECT FROM fence)
      AND seq BETWEEN (SELECT $7::bigint) AND (SELECT $8::bigint)
      AND ((seq, id) IN (SELECT unnest($5::bigint[]), unnest($6::uuid[]))) IS TRUE
)` + settledSQL

const settleArchiveSQL = `
-- Like settle. Archives exactly the rows that it deletes.
WITH fence AS (
    UPDATE {lane}
    SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond', served_at = clock_timestamp()
    WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
    RETURNING lane
), gone AS (
    DELETE FROM {ready}
    WHERE lane = $1::int AND EXISTS (SELECT FROM fence)
      AND seq BETWEEN (SELECT $7::bigint) AND (SELECT $8::bigint)
      AND ((seq, id) IN (SELECT unnest($5::bigint[]), unnest($6::uuid[]))) IS TRUE
    RETURNING ` + placed + `
), kept AS (` + keepPublishedSQL + `
)` + settledSQL

// keepPublishedSQL archives the ready rows in gone.
const keepPublishedSQL = `
    INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome)
    SELECT lane, seq, ` + content + `, 1, 'published'
    FROM gone ORDER BY seq`

// laneFence returns the fence of Settle.
func (v *variant) laneFence(lease dialect.Lease, ttl time.Duration, t dialect.Settlement) fence {
	args := func(rows []dialect.Ref) []any {
		named := refs(rows)
		var least, greatest any // NULL if there are no rows
		if place := named[0].([]int64); len(place) > 0 {
			least, greatest = slices.Min(place), slices.Max(place)
		}
		return []any{lease.Lane, lease.Owner, lease.Epoch, sqlstore.Micros(ttl), named[0], named[1], least, greatest}
	}
	switch {
	case !t.Archive:
		return fence{text: v.sql.settle, args: args(t.Published)}
	case v.citus:
		return fence{text: v.sql.settle, args: args(nil), apart: []dialect.Delivered{{Lease: lease, Rows: t.Published}}}
	}
	return fence{text: v.sql.settleArchive, args: args(t.Published)}
}

// The statements below run after the fence, in its transaction. Each returns the key of
// every parked row that it changed.

// These two select the rows of lane $1 that have the places $2 and the ids $3.
const (
	namedReadySQL = `id = ANY (ARRAY(SELECT unnest($3::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE`
	namedParkedSQL = `pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE`
)

const expireSQL = `
-- By ready's index on id. It changes no parked row, so it returns no keys.
WITH gone AS (
    DELETE FROM {ready}
    WHERE ` + namedReadySQL + `
    RETURNING ` + placed + `
)
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
SELECT lane, seq, ` + content + `, 0, 'discarded', '` + dialect.ExpiredReason + `'
FROM gone ORDER BY seq` + keepErrorCodeSQL

// These two surround an INSERT that copies the rows in gone. The keys come from gone, because a user's trigger may skip a copy.
const (
	beginCopySQL = `, copied AS (`
	endCopySQL   = `
)
SELECT key_hash FROM gone`
)

const publishParkedSQL = `
-- By parked's primary key.
DELETE FROM {parked}
WHERE ` + namedParkedSQL + `
RETURNING key_hash`

const publishParkedArchiveSQL = `
-- By parked's primary key.
WITH gone AS (
    DELETE FROM {parked}
    WHERE ` + namedParkedSQL + `
    RETURNING ` + placed + `, pos, attempts, reason
)` + beginCopySQL + `
    INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
    SELECT lane, seq, ` + content + `, attempts + 1, 'published', reason
    FROM gone ORDER BY seq, pos` + endCopySQL

var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `'` + s + `'` },
	Concat:    `%s || %s`,
	Substring: `substr(%s, %v, %v)`,
	Bytes:     `octet_length(%s)`,
}

var expireParkedSQL = `
-- By parked's primary key.
WITH gone AS (
    DELETE FROM {parked}
    WHERE ` + namedParkedSQL + `
    RETURNING ` + placed + `, pos, attempts, reason
)` + beginCopySQL + `
    INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
    SELECT lane, seq, ` + content + `, attempts, 'discarded',` + reasons.Expired(`reason`) + `
    FROM gone ORDER BY seq, pos` + endCopySQL

// failureSQL selects the nth failure. Failures are sorted by place, so a binary search finds that of a row. A join that was
// planned for few rows would compare all pairs.
const failureSQL = `SELECT ($4::int[])[nth] AS attempts, ($5::bool[])[nth] AS dead, ($6::bigint[])[nth] AS delay,
            ($7::bool[])[nth] AS blocking, ($8::text[])[nth] AS reason`

var failSQL = `
-- By ready's index on id.
WITH gone AS (
    DELETE FROM {ready}
    WHERE ` + namedReadySQL + `
    RETURNING ` + placed + `
)` + beginCopySQL + `
    INSERT INTO {parked} (lane, seq, ` + content + `,
        attempts, reason, blocking, state, available_at)
    SELECT g.lane, g.seq, ` + contentOf(`g`) + `,
        f.attempts, f.reason, f.blocking AND g.key_hash IS NOT NULL,
        CASE WHEN f.dead THEN 'dead' ELSE 'retry' END,
        CASE WHEN NOT f.dead THEN clock_timestamp() + f.delay * interval '1 microsecond' END
    FROM gone AS g, LATERAL (` + failureSQL + `
            FROM array_position($3::uuid[], g.id, width_bucket(g.seq - 1, $2::bigint[]) + 1) AS nth) AS f
    ORDER BY g.seq` + endCopySQL

const failParkedSQL = `
-- By parked's primary key.
UPDATE {parked} AS p
SET parked_at = clock_timestamp(), (attempts, reason, blocking, state, available_at) = (
    SELECT f.attempts, f.reason, f.blocking AND p.key_hash IS NOT NULL,
        CASE WHEN f.dead THEN 'dead' ELSE 'retry' END,
        CASE WHEN NOT f.dead THEN clock_timestamp() + f.delay * interval '1 microsecond' END
    FROM (` + failureSQL + `
        FROM array_position($3::uuid[], p.id, width_bucket(p.pos - 1, $2::bigint[]) + 1) AS nth) AS f)
WHERE ` + namedParkedSQL + `
RETURNING p.key_hash`

const holdSQL = `
-- By ready's index on id.
WITH gone AS (
    DELETE FROM {ready}
    WHERE ` + namedReadySQL + `
    RETURNING ` + placed + `
)` + beginCopySQL + `
    INSERT INTO {parked} (lane, seq, ` + content + `, state)
    SELECT lane, seq, ` + content + `, 'held'
    FROM gone ORDER BY seq` + endCopySQL

// settleParked changes the parked rows and then updates their keys' heads.
func settleParked(ctx context.Context, tx *sql.Tx, q *statements, lane int, t dialect.Settlement) error {
	publishParked := q.publishParked
	if t.Archive {
		publishParked = q.publishParkedArchive
	}
	steps := []struct {
		rows int
		text string
		args []any
	}{
		{len(t.PublishedParked), publishParked, refs(t.PublishedParked)},
		{len(t.ExpiredParked), q.expireParked, refs(t.ExpiredParked)},
		{len(t.Failed), q.fail, failures(t.Failed)},
		{len(t.FailedParked), q.failParked, failures(t.FailedParked)},
		{len(t.Hold), q.hold, refs(t.Hold)},
	}
	var keys []int64
	for _, step := range steps {
		if step.rows == 0 {
			continue
		}
		changed, _, err := changeParked(ctx, tx, step.text, append([]any{lane}, step.args...)...)
		if err != nil {
			return err
		}
		keys = append(keys, changed...)
	}
	return chooseHeads(ctx, tx, q, lane, keys, sqlstore.Parks(t))
}

// changeParked runs a statement that returns the key of each row that it changes. Rows without a key are only counted.
func changeParked(ctx context.Context, tx *sql.Tx, text string, args ...any) (keys []int64, rows int, err error) {
	changed, err := query(ctx, tx, sqlstore.One[sql.Null[int64]], text, args...)
	for _, key := range changed {
		if key.Valid {
			keys = append(keys, key.V)
		}
	}
	return keys, len(changed), err
}

// refs returns an array of places and an array of ids.
func refs(list []dialect.Ref) []any {
	place, id := make([]int64, len(list)), make([]pgtype.UUID, len(list))
	for i := range list {
		place[i], id[i] = list[i].Place, pgtype.UUID{Bytes: list[i].ID, Valid: true}
	}
	return []any{place, id}
}

// failures returns one array per column, sorted by place.
func failures(list []dialect.Failure) []any {
	var (
		row, delay     []int64
		id             []pgtype.UUID
		attempts       []int32
		dead, blocking []bool
		reason         []string
	)
	byPlace := func(a, b dialect.Failure) int { return cmp.Compare(a.Place, b.Place) }
	for _, f := range slices.SortedFunc(slices.Values(list), byPlace) {
		row = append(row, f.Place)
		id = append(id, pgtype.UUID{Bytes: f.ID, Valid: true})
		attempts = append(attempts, int32(min(f.Attempts, math.MaxInt32))) //nolint:gosec // bounded
		dead = append(dead, f.Dead)
		delay = append(delay, sqlstore.Micros(f.Delay))
		blocking = append(blocking, f.Blocking)
		reason = append(reason, f.Reason)
	}
	return []any{row, id, attempts, dead, delay, blocking, reason}
}
