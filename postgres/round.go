package postgres

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Rounder = (*store)(nil)

// These statements run many times a second, so the server must cache one generic plan for each. Parameters that affect
// row estimates are hidden in a subquery or behind a volatile function. Otherwise a custom plan would look cheaper, and
// the server would plan every call anew.

// selectRoundSQL selects the columns of the ready rows b.
const selectRoundSQL = `SELECT CASE WHEN small THEN seq END, id, ` + envelope + `,
    CASE WHEN small THEN payload END, CASE WHEN small THEN headers ELSE '' END,
    created_at, revision, nullif(replay, 0), ` + ageSQL + `,
    (SELECT true FROM {parked} AS p, ` + thousandSQL + `
     WHERE p.lane = b.lane AND p.key_hash = b.key_hash AND p.blocking
     ORDER BY p.seq LIMIT 1)`

//nolint:unqueryvet // the innermost query names the columns
var readRoundSQL = `
-- Reads one range of ready's primary key per lane, and one entry of parked_blocked per
-- row. Floors count only on server $3. $4 and $5 are the rows to skip, sorted by seq for a
-- binary search. A row above $7 bytes comes without its seq and content.
` + selectRoundSQL + `,
    b.lane
FROM (SELECT unnest(CASE WHEN ` + primarySQL + ` THEN $1::int[] END) AS lane, $6::bigint AS most) AS l
CROSS JOIN LATERAL (
    SELECT r.* FROM (
        SELECT ` + placed + `, ready_at,
            octet_length(headers) + coalesce(octet_length(payload), 0) <= $7::bigint AS small
        FROM {ready} AS m, ` + thousandSQL + `
        WHERE m.lane = l.lane
          AND m.seq > CASE WHEN $3::bigint IN (0, (SELECT ` + serverNowSQL("$3") + `)) THEN coalesce(($2::bigint[])[l.lane + 1], 0) ELSE 0 END
          AND (m.id = ANY (($5::uuid[])[width_bucket(m.seq - 1, $4::bigint[]) + 1 : width_bucket(m.seq, $4::bigint[])])) IS NOT TRUE
        ORDER BY m.seq LIMIT l.most
    ) AS r
    -- roundRows. It keeps the estimate for a backlog below the threshold of JIT.
    LIMIT 250
) AS b`

var readLaneSQL = `
-- Like readRound for one lane, with the arguments of readySmall and the rows to skip. A woken relay runs it for almost every
-- message, and its cost is mostly that of starting the plan's nodes. So it has as few as possible.
` + selectRoundSQL + `
FROM (
    SELECT ` + placed + `, ready_at,
        octet_length(headers) + coalesce(octet_length(payload), 0) <= $4::bigint AS small
    FROM {ready} AS m, ` + thousandSQL + `
    WHERE m.lane = $1::int AND m.seq > CASE WHEN $5::bigint IN (0, ` + serverNowSQL("$5") + `) THEN $2::bigint ELSE 0 END
      AND (m.id = ANY (($7::uuid[])[width_bucket(m.seq - 1, $6::bigint[]) + 1 : width_bucket(m.seq, $6::bigint[])])) IS NOT TRUE
    -- roundRows.
    ORDER BY m.seq LIMIT 250
) AS b
LIMIT CASE WHEN ` + primarySQL + ` THEN $3::bigint END`

// roundRows is the most rows per lane that readRoundSQL returns.
const roundRows = 250

// settleRoundWith settles the rows $5 to $7 under the leases $1 to $3.
const settleRoundWith = `
-- The fence locks and renews the newest versions of the lane rows before any other row
-- changes. Rows are found by ready's index on id.
WITH fence AS (
    UPDATE {lane}
    SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond', served_at = clock_timestamp()
    WHERE lane = ANY (ARRAY(
        SELECT l.lane FROM {lane} AS l
        WHERE l.lane = ANY ((SELECT $1::int[])::int[])
          AND l.owner = ($2::text[])[array_position($1::int[], l.lane)]
          AND l.epoch = ($3::bigint[])[array_position($1::int[], l.lane)]
        FOR UPDATE SKIP LOCKED))
    RETURNING lane
), gone AS (
    DELETE FROM {ready}
    WHERE id = ANY ((SELECT $7::uuid[])::uuid[])
      AND (lane = ANY (ARRAY(SELECT lane FROM fence))) IS TRUE
      AND ((lane, seq, id) IN (SELECT unnest((SELECT $5::int[])), unnest((SELECT $6::bigint[])), unnest((SELECT $7::uuid[])))) IS TRUE`

// settledSQL is the last part of each statement that settles ready rows. If a network failure cuts off the client before
// the commit, the server must not keep the lanes locked.
const settledSQL = `
SELECT lane FROM fence WHERE (SELECT set_config('idle_in_transaction_session_timeout', '30s', true)) IS NOT NULL`

const settleRoundSQL = settleRoundWith + `
)` + settledSQL

const settleRoundArchiveSQL = settleRoundWith + `
    RETURNING ` + placed + `
), kept AS (` + keepPublishedSQL + `
)` + settledSQL

// ReadRound implements [dialect.Rounder]. A lane's rows end before one that exceeds an even
// share of the bytes.
func (s *store) ReadRound(ctx context.Context, db dialect.DB, r dialect.Round) (rows []dialect.Row, more []int, err error) {
	read, limit := s.readLanes, min(r.Rows, roundRows)
	if len(r.Lanes) == 1 {
		read = s.readLane
	}
	found, err := s.inCommitOrder(ctx, db, r.Lanes, func(q *statements) ([]dialect.Row, error) { return read(ctx, db, q, r, limit) })
	if err != nil {
		return nil, nil, err
	}
	rows = found[:0]
	for len(found) > 0 {
		lane := found[0].Lane
		all := leading(found, func(r *dialect.Row) bool { return r.Lane == lane })
		small := leading(found[:min(all, limit)], func(r *dialect.Row) bool { return r.Seq != 0 })
		if small < all || all == limit {
			more = append(more, lane)
		}
		rows, found = append(rows, found[:small]...), found[all:]
	}
	return rows, more, nil
}

func (s *store) readLanes(ctx context.Context, db dialect.DB, q *statements, r dialect.Round, limit int) ([]dialect.Row, error) {
	lanes := laneArray(r.Lanes)
	skipped := refs(sqlstore.ByPlace(r.Skip))
	return messages(ctx, s.on(db), batchOf{0, dialect.Limit{Rows: limit * len(lanes)}, roundColumns, decodeRound}, q.readRound,
		lanes, r.Floors.Lanes, r.Floors.Server, skipped[0], skipped[1], limit, r.Bytes/int64(limit))
}

func laneArray(lanes []int) []int32 {
	list := make([]int32, len(lanes))
	for i, lane := range lanes {
		list[i] = int32(lane) //nolint:gosec // below MaxLanes
	}
	return list
}

// readLane reads a single lane, as after a wake-up. Its statement starts faster than that of readLanes.
func (s *store) readLane(ctx context.Context, db dialect.DB, q *statements, r dialect.Round, limit int) ([]dialect.Row, error) {
	lane, floor := r.Lanes[0], int64(0)
	if lane < len(r.Floors.Lanes) {
		floor = r.Floors.Lanes[lane]
	}
	skipped := refs(sqlstore.ByPlace(r.Skip))
	return messages(ctx, s.on(db), batchOf{lane, dialect.Limit{Rows: limit}, readyColumns, decodeReady}, q.readLane,
		lane, floor, limit, r.Bytes/int64(limit), r.Floors.Server, skipped[0], skipped[1])
}

// leading counts the rows before the first that does not match.
func leading(rows []dialect.Row, match func(*dialect.Row) bool) (n int) {
	for n < len(rows) && match(&rows[n]) {
		n++
	}
	return n
}

// SettleRound implements [dialect.Rounder] with one statement, unless it has a guard or archives on Citus.
func (s *store) SettleRound(ctx context.Context, db dialect.DB, ttl time.Duration, archive bool, lanes []dialect.Delivered) (settled []int, err error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return nil, err
	}
	f := v.roundFence(lanes, ttl, archive)
	guard := dialect.GuardOf(ctx)
	if guard == nil && f.isOneStatement() {
		settled, err = byIndex(ctx, s.on(db), f.text, f.args...)
	} else {
		_, err = inTx(ctx, db, func(tx *sql.Tx) (_ bool, err error) {
			settled, err = v.fenceIn(ctx, tx, f)
			if err != nil {
				return false, err
			}
			return true, guard.Run(ctx, tx)
		})
	}
	if err != nil {
		return nil, settleError(err)
	}
	return settled, nil
}

// roundFence returns the fence of SettleRound.
func (v *variant) roundFence(lanes []dialect.Delivered, ttl time.Duration, archive bool) fence {
	args := func(rows []dialect.Delivered) []any { return append(leaseArgs(lanes, ttl), rowArgs(rows)...) }
	switch {
	case !archive:
		return fence{text: v.sql.settleRound, args: args(lanes)}
	case v.citus:
		return fence{text: v.sql.settleRound, args: args(nil), apart: lanes}
	}
	return fence{text: v.sql.settleRoundArchive, args: args(lanes)}
}

// leaseArgs returns arrays of the lanes, owners and epochs, and then ttl.
func leaseArgs(lanes []dialect.Delivered, ttl time.Duration) []any {
	var leased []int
	var owners []string
	var epochs []int64
	for _, d := range lanes {
		leased = append(leased, d.Lane)
		owners = append(owners, d.Owner)
		epochs = append(epochs, d.Epoch)
	}
	return []any{laneArray(leased), owners, epochs, sqlstore.Micros(ttl)}
}

// rowArgs returns arrays of the rows' lanes, places and ids.
func rowArgs(lanes []dialect.Delivered) []any {
	var laneOfRow []int
	var rows []dialect.Ref
	for _, d := range lanes {
		for _, row := range d.Rows {
			laneOfRow = append(laneOfRow, d.Lane)
			rows = append(rows, row)
		}
	}
	return append([]any{laneArray(laneOfRow)}, refs(rows)...)
}
