package postgres

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	return s.inCommitOrder(ctx, db, []int{lane}, func(q *statements) ([]dialect.Row, error) { return s.ready(ctx, db, q, lane, after, limit) })
}

//nolint:unqueryvet // the innermost query names the columns
var readySQL = `
-- Reads one range of ready's primary key, at most $7 rows, and passes the keys in $6. A
-- running sum enforces $4 bytes. The size of an out-of-line payload comes from its row.
SELECT seq, id, ` + envelope + `, payload, headers, ` + readyRestSQL + `
FROM (
    SELECT sized.*, sum(size) OVER (ORDER BY seq ROWS UNBOUNDED PRECEDING) - size AS before
    FROM (
        SELECT seq, id, ` + envelope + `, headers, created_at, revision, replay, ready_at, blocked,
            CASE WHEN NOT blocked THEN payload END AS payload,
            octet_length(headers) + CASE WHEN blocked THEN 0 ELSE coalesce(octet_length(payload), 0) END AS size
        FROM (
            SELECT m.*, ` + readyBlockedSQL + ` AS blocked
            FROM (SELECT m.* ` + readyRangeSQL + ` LIMIT (SELECT $7::bigint)) AS m
            WHERE (m.key_hash IN (SELECT unnest($6::bigint[]))) IS NOT TRUE
            ORDER BY m.seq
            LIMIT (SELECT $3::bigint WHERE ` + primarySQL + `)
        ) AS chosen
    ) AS sized
) AS summed
WHERE before < $4::bigint
ORDER BY seq`

//nolint:unqueryvet // the innermost query names the columns
var readySmallSQL = `
-- Like ready, without the expensive sum. A row above $4 bytes comes without its seq and content.
SELECT CASE WHEN small THEN seq END, id, ` + envelope + `,
    CASE WHEN small AND NOT blocked THEN payload END, CASE WHEN small THEN headers ELSE '' END, ` + readyRestSQL + `
FROM (
    SELECT m.*, octet_length(headers) + coalesce(octet_length(payload), 0) <= $4::bigint AS small,
        ` + readyBlockedSQL + ` AS blocked
    ` + readyRangeSQL + `
    LIMIT (SELECT $3::bigint WHERE ` + primarySQL + `)
) AS b
ORDER BY b.seq`

// readyRestSQL lists the last columns of a ready row. The server calls an output function for every value except NULL,
// so the common values 0 and false are sent as NULL.
const readyRestSQL = `created_at, revision, nullif(replay, 0),
    ` + ageSQL + `, nullif(blocked, false)`

// ageSQL is a ready row's age.
const ageSQL = `(date_part('epoch', statement_timestamp() - ready_at) * 1000000)::bigint`

// readyRangeSQL selects the lane's rows after $2, if that position came from this server.
var readyRangeSQL = `FROM (
        SELECT ` + placed + `, ready_at FROM {ready} AS r, ` + thousandSQL + `
        WHERE r.lane = (SELECT $1::int)
          AND r.seq > (SELECT CASE WHEN $5::bigint IN (0, ` + serverNowSQL("$5") + `) THEN $2::bigint ELSE 0 END)
        -- Far above any useful batch. It keeps the estimate for a backlog below the threshold of JIT.
        ORDER BY r.seq LIMIT 200000) AS m
    ORDER BY m.seq`

// readyBlockedSQL reports whether the ready row's key is blocked. If the lane has any blocked key, it reads one entry
// of parked_blocked. LIMIT keeps the planner from hashing all entries instead.
const readyBlockedSQL = `CASE WHEN (
        SELECT true FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = $1::int AND p.blocking
        ORDER BY p.lane, p.key_hash, p.seq LIMIT 1) IS NULL
    THEN false
    ELSE (
        SELECT true FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = m.lane AND p.key_hash = m.key_hash AND p.blocking
        ORDER BY p.seq LIMIT 1) IS NOT NULL
    END`

// ready first tries a query that gives each row an equal share of the byte limit, which is cheaper than summing the
// sizes. If a row exceeds its share, it uses the query that sums them.
func (s *store) ready(ctx context.Context, db dialect.DB, q *statements, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	batch, bytes := batchOf{lane, limit, readyColumns, decodeReady}, sqlstore.MaxBytes(limit)
	trySmall := false
	if len(limit.Except) == 0 {
		left := s.summing.Add(-1)
		trySmall = left < 0
	}
	if trySmall {
		share := (bytes - 1) / int64(max(1, limit.Rows))
		rows, err := messages(ctx, s.on(db), batch, q.readySmall, lane, after, limit.Rows, share, limit.Server)
		if err != nil || !slices.ContainsFunc(rows, func(r dialect.Row) bool { return r.Seq == 0 }) {
			return rows, err
		}
		s.summing.Store(64) // the next batches are likely to be similar
	}
	return messages(ctx, s.on(db), batch, q.ready,
		lane, after, limit.Rows, bytes, limit.Server, limit.Except, sqlstore.Reach(limit))
}

var dueSQL = `
-- Reads heads by parked_due_at, and passes the keys in $4, the topics in $5 and the pairs of
-- topic and type in $6 and $7. The heads of the shelf from $9 to $10 come last. After a blocking
-- head come its key's held rows, by parked_key, up to the next blocking row. Held rows share what
-- the heads leave of the limit, or else reach the depth, $8.
-- Nothing is sorted: a lateral join can only loop over the heads, and the limit ends that loop.
WITH head AS MATERIALIZED ((
    SELECT ` + dueRowSQL + ` FROM {parked} AS p, ` + thousandSQL + `
    WHERE p.lane = $1::int AND p.state = 'retry' AND p.available_at <= statement_timestamp()
      AND (p.key_hash IN (SELECT unnest($4::bigint[]))) IS NOT TRUE
      AND (p.topic IN (SELECT unnest($5::text[]))) IS NOT TRUE
      AND ((p.topic, p.type) IN (SELECT unnest($6::text[]), unnest($7::text[]))) IS NOT TRUE
    ORDER BY p.available_at
    LIMIT $2::bigint
) UNION ALL (
    SELECT ` + dueRowSQL + ` FROM {parked} AS p, ` + thousandSQL + `
    WHERE p.lane = $1::int AND p.state = 'retry'
      AND p.available_at >= (SELECT to_timestamp($9::bigint)) AND p.available_at < (SELECT to_timestamp($10::bigint))
      AND (p.key_hash IN (SELECT unnest($4::bigint[]))) IS NOT TRUE
    ORDER BY p.available_at
    LIMIT $2::bigint
)), share AS MATERIALIZED (
    -- With this many heads, the share is below the depth.
    SELECT greatest($8::bigint, ($2::bigint - count(*)) / greatest(1, count(*) FILTER (WHERE blocking OR $8::bigint > 0))) AS each
    FROM (SELECT blocking FROM head LIMIT $2::bigint / ($8::bigint + 1) + 1) AS h
)
SELECT seq, ` + content + `,
    (date_part('epoch', statement_timestamp() - created_at) * 1000000)::bigint, pos, attempts,
    (date_part('epoch', statement_timestamp() - available_at) * 1000000)::bigint, reason
FROM (
    SELECT run.*, sum(run.size) OVER (ROWS UNBOUNDED PRECEDING) - run.size AS before
    FROM head AS h
    CROSS JOIN LATERAL (
        SELECT h.*
        UNION ALL
        SELECT few.* FROM (
            SELECT held.* FROM (
                SELECT ` + dueRowSQL + ` FROM {parked} AS p, ` + thousandSQL + `
                WHERE p.lane = $1::int AND p.key_hash = h.key_hash AND p.state = 'held'
                -- The known limit keeps the estimate below the threshold of JIT.
                ORDER BY p.seq LIMIT $2::bigint) AS held
            LIMIT (SELECT each FROM share)) AS few
        WHERE h.blocking AND few.seq < coalesce((
            SELECT n.seq FROM {parked} AS n, ` + thousandSQL + `
            WHERE n.lane = $1::int AND n.key_hash = h.key_hash AND n.blocking AND n.pos <> h.pos
            ORDER BY n.seq LIMIT 1), 9223372036854775807)
    ) AS run
    LIMIT $2::bigint
) AS r
WHERE before < $3::bigint AND (SELECT ` + primarySQL + `)`

var dueRowSQL = `p.seq, p.id, ` + envelopeOf(`p`) + `, p.payload, p.headers,
        p.created_at, p.revision, p.replay, p.pos, p.attempts, p.reason, p.available_at, p.blocking,
        octet_length(p.headers) + coalesce(octet_length(p.payload), 0) AS size`

// Due reads the first row of each key, if it is due, and the rows held behind it. It takes one statement.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	var topics, types []string
	for _, paused := range limit.PausedTypes {
		topics, types = append(topics, paused.Topic), append(types, paused.Type)
	}
	var from, to int64
	if limit.Shelf.Valid {
		from = shelfStart(limit.Shelf.V)
		to = shelfStart(limit.Shelf.V + 1)
	}
	return messages(ctx, s.on(db), batchOf{lane, limit, dueColumns, decodeDue}, s.sql.due,
		lane, limit.Rows, sqlstore.MaxBytes(limit), limit.Except, limit.Paused, topics, types, limit.Depth, from, to)
}
