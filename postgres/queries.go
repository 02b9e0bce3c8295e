package postgres

import (
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// All statements follow these rules:
//
//   - Every parameter has a cast, so each pgx mode sends the type the server expects.
//   - Comments take whole lines, and no literal holds an apostrophe; see statement.
//   - Durations are whole microseconds.
//   - Indexed predicates use literals and compare times with statement_timestamp(). It is
//     stable, so it can bound an index scan; the volatile clock_timestamp() cannot. Writes
//     use clock_timestamp(), because the statement may have waited for a lock.
//   - citus.go has further rules.
//   - A frequent statement must not depend on statistics; plans.go says how.
//   - Rows are selected by ANY (ARRAY(SELECT ...)), whose length the planner estimates at
//     10. If it saw a thousand values, it would scan a table of tens of thousands of rows.
//   - A (place, id) pair identifies a row. IS TRUE keeps the test of the pairs a hashed
//     filter. Otherwise the planner may choose a join that suits only ten rows.
//   - A CTE that must run after another one reads from it. Rows change only where EXISTS
//     (SELECT FROM fence) holds, which the executor evaluates before the first change.

// dueSomeSQL reports whether the lane has a parked row that is due.
const dueSomeSQL = `((SELECT p.pos FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.state = 'retry'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL
    OR (SELECT p.pos FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.state = 'scheduled'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL)`

var pollSQL = `
-- Reads one entry each of ready's primary key and parked_due_at per lane, and locks
-- nothing. It looks for the newest row, because dead entries collect at the old end. In an
-- empty lane the floor, from $3, keeps the scan above them. Floors count only on server $4.
SELECT l.lane, l.epoch, l.due, l.owner <> ''
FROM (
    SELECT l.lane, l.epoch, l.owner, l.served_at, ` + dueSomeSQL + ` AS due
    FROM {lane} AS l
    WHERE l.lease_until <= statement_timestamp() OR l.owner = $1::text OR l.owner = ''
    -- Without OFFSET, the planner would copy the subqueries to each use of due.
    OFFSET 0) AS l
WHERE l.due OR (SELECT r.seq FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane AND r.seq >
            CASE WHEN $4::bigint IN (0, (SELECT ` + serverNowSQL("$4") + `)) THEN coalesce(($3::bigint[])[l.lane + 1], 0) ELSE 0 END
        ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
-- A future time means that the clock was set back.
ORDER BY CASE WHEN l.served_at <= statement_timestamp() THEN l.served_at ELSE 'epoch' END, l.lane
LIMIT (SELECT $2::bigint WHERE ` + primarySQL + `)`

var pollStampedSQL = `(` + pollSQL + `)
-- A last row has the stamp.
UNION ALL
SELECT -1, coalesce(sum(number), 0)::bigint, false, false FROM {control} WHERE kind = '` + dialect.RuleKind + `'`

var lastSeqSQL = `
-- The last seq assigned, committed or not. With a cache it is 0, because a session may
-- keep a lower seq for a later transaction.
SELECT coalesce((
    SELECT pg_sequence_last_value(seqrelid) FROM pg_catalog.pg_sequence
    WHERE seqrelid = counter AND seqcache = 1), 0), ` + serverSQL + fromCounterSQL

var horizonSQL = `
-- Only writers have transaction ids, so a reader's old snapshot holds nothing back. xmin is
-- the oldest running writer, and all that ended before it are visible here. xmax counts
-- only ended transactions, so the next id comes from age, in 32 bits. The successors of the
-- txid functions need PostgreSQL 13. The last column comes from each lane's oldest row
-- above its floor, by ready's primary key. $2 is the server that answered lastSeq.
SELECT s.xmax + ((age('3'::xid)::bigint + 3 - s.xmax) & 4294967295), s.xmin, coalesce(` + serverNowSQL("$2") + `, 1), o.seq
FROM (SELECT txid_snapshot_xmin(txid_current_snapshot()) AS xmin, txid_snapshot_xmax(txid_current_snapshot()) AS xmax) AS s,
    (SELECT coalesce(min((SELECT r.seq FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane AND r.seq > coalesce(($1::bigint[])[l.lane + 1], 0)
        ORDER BY r.lane, r.seq LIMIT 1)), 0) AS seq
     FROM {lane} AS l) AS o
WHERE ` + primarySQL

const pendingSQL = `
-- As poll, over all lanes.
SELECT
    coalesce(bool_or(
        (SELECT r.seq FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane
         ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
     OR ` + dueSomeSQL + `), false) AS work,
    coalesce(bool_or(l.lease_until > statement_timestamp() AND l.owner NOT IN ('', $1::text)), false) AS held
FROM {lane} AS l
WHERE ` + primarySQL

const claimSQL = `
-- Locks one lane row by primary key, or skips it if it is locked. A lane without an owner is
-- free whatever its time says, because the clock may have been set back.
UPDATE {lane}
SET owner = $2::text, epoch = epoch + 1, served_at = clock_timestamp(),
    lease_until = clock_timestamp() + $3::bigint * interval '1 microsecond'
WHERE lane = (
    SELECT lane FROM {lane}
    WHERE lane = $1::int AND (lease_until <= clock_timestamp() OR owner = $2::text OR owner = '')
    FOR UPDATE SKIP LOCKED)
RETURNING epoch`

const extendSQL = `
-- Waits for the lane row's lock, then finds the lease in its newest version.
UPDATE {lane}
SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond'
WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint`

const releaseSQL = `
-- Like extend. Once the owner is cleared, the epoch no longer passes the fence. The commit
-- is asynchronous: if a crash loses it, the lease expires. A claim or renewal must be
-- durable, or two relays could hold the lane. Older relays go by the time alone.
UPDATE {lane}
SET owner = '', lease_until = 'epoch'
WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint` + asynchronousSQL

const asynchronousSQL = `
  AND set_config('synchronous_commit', 'off', true) = 'off'`

const insertSQL = `
-- One ready message. See citus.go for why it has no VALUES.
INSERT INTO {ready} (` + enqueued + `)
SELECT $1::int, $2::text::uuid, $3::text, $4::text, $5::bigint, $6::text, $7::text, $8::bytea, $9::text, $10::bigint, $11::int` + keepErrorCodeSQL

var insertManySQL = `
-- Many ready messages. The identity takes its numbers after the sort, so seq
-- follows the order of the arrays.
INSERT INTO {ready} (` + enqueued + `)
SELECT m.lane, m.id::uuid, ` + envelopeOf(`m`) + `, m.payload, m.headers, m.revision, m.replay
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[])
    WITH ORDINALITY AS m(` + enqueued + `, place)
ORDER BY m.place` + keepErrorCodeSQL

var scheduleSQL = `
-- Delayed messages; $12 holds the delays.
INSERT INTO {parked} (` + enqueued + `, state, available_at)
SELECT m.lane, m.id::uuid, ` + envelopeOf(`m`) + `, m.payload, m.headers, m.revision, m.replay,
    'scheduled', clock_timestamp() + m.delay * interval '1 microsecond'
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[], $12::bigint[])
    WITH ORDINALITY AS m(` + enqueued + `, delay, place)
ORDER BY m.place` + keepErrorCodeSQL

const cancelSQL = `
-- By parked_id. Waits for a surface that has locked the row, and then finds it gone.
DELETE FROM {parked} WHERE id = $1::text::uuid AND (state = 'scheduled') IS TRUE
  AND ($1::text IS NOT NULL OR ` + costlySQL + `)`

// insertRevised inserts the messages once their keys' rows, k, are updated. Each revision
// is the key's last one minus the number of later messages with that key.
var insertRevised = `
INSERT INTO {ready} (` + enqueued + `)
SELECT m.lane, m.id::uuid, ` + envelopeOf(`m`) + `, m.payload, m.headers, k.revision - m.behind, m.replay
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[])
    WITH ORDINALITY AS m(lane, id, ` + envelope + `, payload, headers, behind, replay, place)
JOIN k ON k.key_hash = m.key_hash AND k.key = m.key
ORDER BY m.place` + keepErrorCodeSQL

var reviseSQL = `
-- Locks the keys in array order, by revision's primary key. Another producer of the same
-- key waits here, before its message gets a seq.
WITH k AS (
    INSERT INTO {revision} AS r (key_hash, key, revision)
    SELECT n.key_hash, n.key, n.messages
    FROM unnest($12::bigint[], $13::text[], $14::bigint[]) WITH ORDINALITY AS n(key_hash, key, messages, place)
    ORDER BY n.place
    ON CONFLICT (key_hash, key) DO UPDATE SET revision = r.revision + excluded.revision
    RETURNING r.key_hash, r.key, r.revision
)` + insertRevised

var reviseGivenSQL = `
-- Like revise, but some keys have a first revision, $15. Writes nothing unless each of
-- those is the next and every key has a row. The update sees the locked versions.
WITH k AS (
    WITH last AS (
        SELECT n.messages, n.first, r.key_hash, r.key, r.revision
        FROM unnest($12::bigint[], $13::text[], $14::bigint[], $15::bigint[]) AS n(key_hash, key, messages, first)
        CROSS JOIN LATERAL (
            SELECT key_hash, key, revision FROM {revision}, ` + thousandSQL + `
            WHERE key_hash = n.key_hash AND key BETWEEN n.key AND n.key
            ORDER BY key LIMIT 1 FOR UPDATE) AS r
    ), fits AS (
        SELECT count(*) FROM last
        HAVING count(*) = cardinality($12::bigint[]) AND bool_and(first IN (0, revision + 1))
    )
    INSERT INTO {revision} AS r (key_hash, key, revision)
    SELECT key_hash, key, revision + messages FROM last WHERE EXISTS (SELECT FROM fits)
    ON CONFLICT (key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING r.key_hash, r.key, r.revision
)` + insertRevised

const takeSQL = `
-- Locks the keys' rows in array order and creates missing ones. Writes no existing row.
INSERT INTO {revision} (key_hash, key, revision)
SELECT n.key_hash, n.key, 0 FROM unnest($1::bigint[], $2::text[]) WITH ORDINALITY AS n(key_hash, key, place)
ORDER BY n.place
ON CONFLICT (key_hash, key) DO UPDATE SET revision = 0 WHERE false`

const unseenSQL = `
-- Fails if the key's row exists but is not in the transaction's snapshot. Below REPEATABLE
-- READ each statement has a new snapshot, and this writes nothing.
INSERT INTO {revision} (key_hash, key, revision)
SELECT $1::bigint, $2::text, 0 WHERE current_setting('transaction_isolation') IN ('repeatable read', 'serializable')
ON CONFLICT (key_hash, key) DO NOTHING`

const lastRevisionSQL = `
-- By the primary key.
SELECT revision FROM {revision}, ` + thousandSQL + `
WHERE key_hash = $1::bigint AND key BETWEEN $2::text AND $2::text
ORDER BY key LIMIT 1`

const advanceSQL = `
-- Waits for the row, then finds the revision in its newest version.
WITH advanced AS (
    INSERT INTO {progress} (consumer, key_hash, key, revision)
    SELECT $1::text, $2::bigint, $3::text, $4::bigint FROM (` + progressSQL + ` FOR UPDATE) AS last
    WHERE last.revision = $4::bigint - 1
    ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING revision
)
SELECT revision - 1 FROM advanced`

const beginProgressSQL = `
-- Waits for another transaction that has inserted the same, by the primary key.
INSERT INTO {progress} (consumer, key_hash, key, revision) VALUES ($1::text, $2::bigint, $3::text, 1)
ON CONFLICT (consumer, key_hash, key) DO NOTHING`

const progressSQL = `
-- By the primary key.
SELECT revision FROM {progress}, ` + thousandSQL + `
WHERE consumer = $1::text AND key_hash = $2::bigint AND key BETWEEN $3::text AND $3::text
ORDER BY key LIMIT 1`

const setProgressSQL = `
WITH written AS (
    INSERT INTO {progress} (consumer, key_hash, key, revision) VALUES ($1::text, $2::bigint, $3::text, $4::bigint)
    ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING 1
)
SELECT 1 FROM written`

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
    RETURNING *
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
    FROM (SELECT * FROM due WHERE id NOT IN (SELECT id FROM moved) ORDER BY available_at, pos) AS twice
)
SELECT (SELECT count(*) FROM moved), EXISTS (SELECT FROM fence)`

//nolint:unqueryvet // columns that pass through the inner query
var readySQL = `
-- Reads one range of ready's primary key, at most $7 rows, and passes the keys in $6. A
-- running sum enforces $4 bytes. The size of an out-of-line payload comes from its row.
SELECT seq, id, ` + envelope + `, payload, headers, ` + readyRestSQL + `
FROM (
    SELECT *, sum(size) OVER (ORDER BY seq ROWS UNBOUNDED PRECEDING) - size AS before
    FROM (
        SELECT seq, id, ` + envelope + `, headers, created_at, revision, replay, ready_at, blocked,
            CASE WHEN NOT blocked THEN payload END AS payload,
            octet_length(headers) + CASE WHEN blocked THEN 0 ELSE coalesce(octet_length(payload), 0) END AS size
        FROM (
            SELECT m.*, ` + readyBlockedSQL + ` AS blocked
            FROM (SELECT * ` + readyRangeSQL + ` LIMIT (SELECT $7::bigint)) AS m
            WHERE (m.key_hash IN (SELECT unnest($6::bigint[]))) IS NOT TRUE
            ORDER BY m.seq
            LIMIT (SELECT $3::bigint WHERE ` + primarySQL + `)
        ) AS chosen
    ) AS sized
) AS summed
WHERE before < $4::bigint
ORDER BY seq`

//nolint:unqueryvet // columns that pass through the inner query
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
//
//nolint:unqueryvet // columns that pass through the inner query
var readyRangeSQL = `FROM (
        SELECT r.* FROM {ready} AS r, ` + thousandSQL + `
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

// A settlement starts with one of these two statements. If it holds only published ready rows, it needs no other.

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
    RETURNING *
), kept AS (` + keepPublishedSQL + `
)` + settledSQL

// keepPublishedSQL archives the ready rows in gone.
const keepPublishedSQL = `
    INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome)
    SELECT lane, seq, ` + content + `, 1, 'published'
    FROM gone ORDER BY seq`

// The statements below run after the fence, in its transaction. Each returns the key of
// every parked row that it changed.

// These two select the rows of lane $1 that have the places $2 and the ids $3.
const (
	namedReadySQL = `id = ANY (ARRAY(SELECT unnest($3::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE`
	namedParkedSQL = `pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE`
)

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
    RETURNING *
)` + beginCopySQL + `
    INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
    SELECT lane, seq, ` + content + `, attempts + 1, 'published', reason
    FROM gone ORDER BY seq, pos` + endCopySQL

const expireSQL = `
-- By ready's index on id. It changes no parked row, so it returns no keys.
WITH gone AS (
    DELETE FROM {ready}
    WHERE ` + namedReadySQL + `
    RETURNING *
)
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
SELECT lane, seq, ` + content + `, 0, 'discarded', '` + dialect.ExpiredReason + `'
FROM gone ORDER BY seq` + keepErrorCodeSQL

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
    RETURNING *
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
    RETURNING *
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
    RETURNING *
)` + beginCopySQL + `
    INSERT INTO {parked} (lane, seq, ` + content + `, state)
    SELECT lane, seq, ` + content + `, 'held'
    FROM gone ORDER BY seq` + endCopySQL

const promoteSQL = `
-- Makes the first row of each key its head again. Two rows a key are looked
-- at: the first that blocks, by parked_blocked, and the first that is held, by
-- parked_key. Runs under the lane row's lock, in every transaction that changed
-- parked rows of these keys. $3 is false if it only deleted rows.
WITH first AS MATERIALIZED (
    SELECT k.key_hash, b.seq AS blocking_seq, h.pos AS held_pos, h.seq AS held_seq
    FROM unnest($2::bigint[]) AS k(key_hash)
    LEFT JOIN LATERAL (
        SELECT p.pos, p.seq FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = $1::int AND p.key_hash = k.key_hash AND p.state = 'held'
        ORDER BY p.seq LIMIT 1) AS h ON true
    LEFT JOIN LATERAL (
        SELECT p.seq FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = $1::int AND p.key_hash = k.key_hash AND p.blocking AND ($3::bool OR h.pos IS NOT NULL)
        ORDER BY p.seq LIMIT 1) AS b ON true
), promoted AS (
    UPDATE {parked} AS p
    SET state = 'retry', blocking = true, available_at = clock_timestamp()
    WHERE p.pos = ANY (ARRAY(SELECT f.held_pos FROM first AS f WHERE f.blocking_seq IS NULL OR f.held_seq < f.blocking_seq))
)
-- Hold a retry that is not its key's first row.
UPDATE {parked} AS p
SET state = 'held', blocking = false, available_at = NULL
WHERE p.pos = ANY (ARRAY(
    SELECT b.pos FROM first AS f, LATERAL (
        SELECT p.pos FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = $1::int AND p.key_hash = f.key_hash AND p.blocking AND (p.state = 'retry') IS TRUE
          AND p.seq > least(f.blocking_seq, f.held_seq)
        ORDER BY p.seq) AS b
    WHERE f.blocking_seq IS NOT NULL))`

// firstShelfSQL is the start of shelf 0; see [dialect.ShelfStart].
const firstShelfSQL = `timestamptz '2110-01-01 00:00:00+00'`

const shelvesSQL = `
-- Reads one entry of parked_due_at per lane, and locks nothing.
SELECT l.lane, l.epoch, l.owner <> '', l.lease_until <= statement_timestamp() OR l.owner IN ('', $1::text), s.available_at
FROM {lane} AS l
CROSS JOIN LATERAL (
    SELECT p.available_at FROM {parked} AS p, ` + thousandSQL + `
    WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at >= (SELECT to_timestamp($2::bigint))
    ORDER BY p.available_at LIMIT 1) AS s
WHERE ` + primarySQL

const unshelveSettingsSQL = indexOrderSQL + `,
-- A plan made for a small table stays cached. See also surfaceSettings.
    set_config('enable_seqscan', 'off', true), set_config('idle_in_transaction_session_timeout', '30s', true)`

const unshelveSQL = `
-- Without the lease, nothing happens. Rows come by parked_due_at. Runs
-- after unshelveSettings and lockLane.
WITH fence AS MATERIALIZED (
    SELECT lane FROM {lane} WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
), moved AS (
    UPDATE {parked} SET available_at = clock_timestamp()
    WHERE pos = ANY (ARRAY(
        SELECT p.pos FROM {parked} AS p
        WHERE p.lane = $1::int AND p.state = 'retry'
          AND p.available_at >= to_timestamp($5::bigint) AND p.available_at < to_timestamp($6::bigint)
        ORDER BY p.available_at LIMIT $4::bigint))
      AND EXISTS (SELECT FROM fence)
    RETURNING pos
)
SELECT (SELECT count(*) FROM moved), EXISTS (SELECT FROM fence)`

const entriesSQL = `
SELECT kind, name, number, value FROM {control} WHERE kind = $1::text AND ` + primarySQL

const addEntrySQL = `
-- Waits for another transaction that has inserted the same, by the primary key.
INSERT INTO {control} (kind, name, number, value) VALUES ($1::text, $2::text, $3::bigint, $4::text)
ON CONFLICT (kind, name) DO NOTHING`

const changeEntrySQL = `
-- Waits for the row, then finds the number in its newest version.
UPDATE {control} SET number = $3::bigint, value = $4::text WHERE kind = $1::text AND name = $2::text AND number = $5::bigint`

const deleteEntrySQL = `
-- Like changeEntry.
DELETE FROM {control} WHERE kind = $1::text AND name = $2::text AND number = $3::bigint`

const swapAllSQL = `
-- Locks in the order of the list, so two such statements cannot deadlock. An old snapshot keeps every version of
-- a row in the primary key, the newest mostly last. So the scan runs backward and stops at the first visible one.
-- With = in place of BETWEEN, the planner would drop that order. Without the series, it would expect
-- one row, see no gain in stopping early, and sort all versions.
-- The coalesce changes nothing, but Citus 13.2 crashes if a new value is a bare array element.
WITH swapped AS (
    UPDATE {control}
    SET number = coalesce(($4::bigint[])[array_position($2::text[], name)], number),
        value = coalesce(($5::text[])[array_position($2::text[], name)], value)
    WHERE ctid = ANY (ARRAY(
        SELECT e.ctid FROM unnest($2::text[], $3::bigint[]) AS n (name, number), LATERAL (
            SELECT ctid, number FROM {control}, generate_series(1, 1000)
            WHERE kind = $1::text AND name BETWEEN n.name AND n.name
            ORDER BY name DESC LIMIT 1 FOR UPDATE) AS e
        WHERE e.number = n.number))
    RETURNING 1
)
SELECT 1 FROM swapped`

// These two surround a condition on the state, and count up to n.most parked rows. Without the order, the
// planner would scan the whole table for a state that has no rows.
const (
	countParkedSQL = `(SELECT count(*) FROM (SELECT FROM {lane} AS l CROSS JOIN LATERAL (
        SELECT FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND `
	upToLimitSQL = `
        ORDER BY p.available_at LIMIT n.most) AS s LIMIT n.most) AS c)`
)

const statsSQL = `
-- Counts go lane by lane along ready's primary key, parked_due_at and
-- parked_blocked, and stop at the limit. They take it from n, which makes them a cost of the row; see belowJITSQL.
SELECT counts.* FROM (SELECT
    (SELECT count(*) FROM (SELECT FROM {lane} AS l CROSS JOIN LATERAL (
        SELECT FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane ORDER BY r.seq LIMIT n.most) AS s LIMIT n.most) AS c),
    ` + countParkedSQL + `p.state = 'scheduled'` + upToLimitSQL + `,
    ` + countParkedSQL + `p.state = 'retry' AND p.available_at < ` + firstShelfSQL + upToLimitSQL + `,
    ` + countParkedSQL + `p.state = 'held'` + upToLimitSQL + `,
    ` + countParkedSQL + `p.state = 'dead'` + upToLimitSQL + `,
    (SELECT count(*) FROM (SELECT FROM {lane} AS l CROSS JOIN LATERAL (
        SELECT p.key_hash, lag(p.key_hash) OVER (ORDER BY p.key_hash, p.seq ROWS CURRENT ROW) AS previous
        FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.blocking) AS b
        WHERE key_hash IS DISTINCT FROM previous LIMIT n.most) AS c),
    (SELECT coalesce((extract(epoch FROM statement_timestamp() - min(o.since)) * 1000000)::bigint, 0)
     FROM {lane} AS l
     CROSS JOIN LATERAL (
        (SELECT r.ready_at AS since FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT 1)
        UNION ALL
        (SELECT p.available_at FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.state = 'retry'
           AND p.available_at <= statement_timestamp()
         ORDER BY p.available_at LIMIT 1)) AS o),
    (SELECT count(*) FROM {lane} WHERE owner <> '' AND lease_until > statement_timestamp()),
    (SELECT count(*) FROM {lane} WHERE owner <> '' AND lease_until <= statement_timestamp()),
    (SELECT count(*) FROM {lane}),
    ` + countParkedSQL + `p.state = 'retry' AND p.available_at >= ` + firstShelfSQL + upToLimitSQL + `
    FROM (SELECT $1::bigint AS most OFFSET 0) AS n OFFSET 0
) AS counts (ready, scheduled, retry, held, dead, blocked, oldest, leased, expired, lanes, shelved)` + belowJITSQL

// In the operators' statements, {filter} stands for the conditions of a [dialect.Filter];
// see [sqlstore.Filtered].

var parkedSQL = `
-- Along parked's primary key, or the index that serves the filter.
SELECT p.seq, p.id, ` + envelopeOf(`p`) + `, p.payload, p.headers,
    p.created_at, p.revision, p.replay,
    (extract(epoch FROM statement_timestamp() - p.created_at) * 1000000)::bigint,
    p.pos, p.attempts, p.lane, p.state, p.blocking, coalesce(p.reason, ''),
    (extract(epoch FROM p.available_at - statement_timestamp()) * 1000000)::bigint,
    p.parked_at
FROM {parked} AS p
WHERE p.pos > $1::bigint{filter}
ORDER BY p.pos
LIMIT $2::bigint`

const requeueLanesSQL = `
-- The lanes with rows to requeue. Locks nothing.
SELECT l.lane
FROM {lane} AS l
WHERE EXISTS (
    SELECT FROM {parked} AS p
    WHERE p.lane = l.lane AND (p.state = 'dead' OR p.available_at > statement_timestamp()){filter})
ORDER BY l.lane`

const lockLaneSQL = `
-- Waits for the lane row's lock.
SELECT lane FROM {lane} WHERE lane = $1::int FOR UPDATE`

const editSQL = `
-- By parked's primary key, under the lane row's lock.
UPDATE {parked} SET headers = $1::text, payload = $2::bytea WHERE pos = $3::bigint`

const requeueSQL = `
-- Runs under the lane row's lock. A dead row with a key becomes held, and promote then
-- chooses the head. Skips rows that are already due, so repeated calls terminate.
UPDATE {parked} AS p
SET state = CASE WHEN p.state <> 'dead' THEN p.state WHEN p.key_hash IS NULL THEN 'retry' ELSE 'held' END,
    available_at = CASE WHEN p.state <> 'dead' OR p.key_hash IS NULL THEN clock_timestamp() END,
    blocking = p.blocking AND p.state <> 'dead',
    attempts = CASE WHEN p.state <> 'dead' THEN p.attempts ELSE 0 END
WHERE p.pos = ANY (ARRAY(
    SELECT p.pos FROM {parked} AS p
    WHERE p.lane = $1::int AND (p.state = 'dead' OR p.available_at > statement_timestamp()){filter}
    ORDER BY p.seq, p.pos
    LIMIT $2::bigint))
RETURNING p.key_hash`

const discardLanesSQL = `
-- The lanes with rows to discard. Locks nothing.
SELECT l.lane
FROM {lane} AS l
WHERE EXISTS (SELECT FROM {parked} AS p WHERE p.lane = l.lane{filter})
ORDER BY l.lane`

const discardSQL = `
-- Runs under the lane row's lock.
WITH gone AS (
    DELETE FROM {parked}
    WHERE pos = ANY (ARRAY(
        SELECT p.pos FROM {parked} AS p
        WHERE p.lane = $1::int{filter}
        ORDER BY p.pos
        LIMIT $2::bigint))
    RETURNING *
)` + beginCopySQL + `
    INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
    SELECT lane, seq, ` + content + `, attempts, 'discarded',
        CASE WHEN state = 'scheduled' THEN '` + frozen.DueMark + `' || (extract(epoch FROM available_at) * 1000000)::bigint ELSE reason END
    FROM gone ORDER BY seq, pos` + endCopySQL

const findReadySQL = `
-- Along ready's primary key, or its index on id. Locks nothing.
SELECT r.seq, r.id FROM {ready} AS r
WHERE r.lane = $1::int AND r.seq > $2::bigint{filter}
ORDER BY r.lane, r.seq
LIMIT (SELECT $3::bigint)`

const discardReadySQL = `
-- Runs under the lane row's lock, by ready's primary key.
WITH gone AS (
    DELETE FROM {ready}
    WHERE lane = $1::int AND seq = ANY (ARRAY(SELECT unnest($2::bigint[])))
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::text[]::uuid[]))) IS TRUE
    RETURNING *
)` + beginCopySQL + `
    INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome)
    SELECT lane, seq, ` + content + `, 0, 'discarded'
    FROM gone ORDER BY seq` + endCopySQL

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

const clockSQL = `
-- The server's time in microseconds since 1970.
SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint`

const purgeSQL = `
-- Reads from the old end of done's primary key. Deleting the locked rows by ctid rules out
-- a plan that hashes the whole table. The key is compared too, because a ctid is unique
-- only within a partition.
WITH old AS MATERIALIZED (
    SELECT ctid, done_at, pos FROM {done}, ` + thousandSQL + `
    WHERE done_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY done_at, pos
    LIMIT $2::bigint
    FOR UPDATE SKIP LOCKED
)
DELETE FROM {done} AS d
WHERE d.ctid = ANY (ARRAY(SELECT ctid FROM old))
  AND ((d.done_at, d.pos) IN (SELECT unnest(ARRAY(SELECT done_at FROM old)), unnest(ARRAY(SELECT pos FROM old)))) IS TRUE
  AND ($1::bigint IS NOT NULL OR ` + costlySQL + `)`

const purgeableSQL = `
-- From the old end of done's primary key.
SELECT count(*) FROM (
    SELECT FROM {done}, ` + thousandSQL + `
    WHERE done_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY done_at LIMIT $2::bigint) AS c`

const claimPurgeSQL = `
-- A relay that waited for the row finds it changed. A future time means that the clock was
-- set back.
UPDATE {meta} SET purge_at = clock_timestamp()
WHERE purge_at <= clock_timestamp() - $1::bigint * interval '1 microsecond' OR purge_at > clock_timestamp()`

const recordSQL = `
-- Waits for another transaction that has inserted the same, by the primary key.
INSERT INTO {inbox} (consumer, message_id) VALUES ($1::text, $2::text)
ON CONFLICT (consumer, message_id) DO NOTHING`

const recordTrackedSQL = `
WITH fresh AS (` + recordSQL + `
RETURNING 1)
SELECT txid_current() FROM fresh`

const recordAllSQL = `
-- Like record. It inserts in the order of the list, and returns the ids that are new.
WITH fresh AS (
    INSERT INTO {inbox} (consumer, message_id)
    SELECT $1::text, n.id FROM unnest($2::text[]) WITH ORDINALITY AS n (id, nth) ORDER BY n.nth
    ON CONFLICT (consumer, message_id) DO NOTHING
    RETURNING message_id
)
SELECT message_id, txid_current() FROM fresh`

const survivesSQL = `
-- It reads no table, so it adds no conflicts between serializable transactions.
SELECT 1 WHERE txid_current_if_assigned() = $1::bigint OR txid_status($1::bigint) = 'committed'`

const committedSQL = `
-- It reads no table.
SELECT 1 WHERE txid_status($1::bigint) = 'committed'`

// ofRecordSQL ends a query for the record with the id n.id. It follows a condition on the consumer.
const ofRecordSQL = `
        AND message_id BETWEEN n.id AND n.id ORDER BY message_id LIMIT 1`

const verifySQL = `
-- Selects a row if the witness holds. By the primary key, once for each id.
SELECT 1 WHERE ($3::bigint = 0 OR EXISTS (SELECT FROM {lane} WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint))
  AND NOT EXISTS (
    SELECT FROM unnest((SELECT $5::text[])) AS n (id)
    WHERE (SELECT true FROM {inbox}, ` + thousandSQL + ` WHERE consumer = $4::text` + ofRecordSQL + `) IS NULL)`

const recordAfterSQL = `
-- Under the lease, inserts the ids of the witness and then $6. A missing id of the witness returns 0.
-- At SERIALIZABLE, reading them instead would conflict with the inserts of other handlers.
WITH fresh AS (
    INSERT INTO {inbox} (consumer, message_id)
    SELECT $4::text, unnest((SELECT $5::text[] || $6::text))
    FROM {lane} WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
    ON CONFLICT (consumer, message_id) DO NOTHING
    RETURNING message_id
)
SELECT CASE WHEN message_id = ANY ($5::text[]) THEN 0 ELSE txid_current() END FROM fresh`

const recordedSQL = `
-- By the primary key.
SELECT (SELECT true FROM {inbox}, ` + thousandSQL + ` WHERE consumer = $1::text` + ofRecordSQL + `) IS NOT NULL
FROM (SELECT $2::text) AS n (id)`

const recordedAllSQL = `
-- By the primary key, once for each id.
SELECT i.message_id FROM unnest($2::text[]) AS n (id),
    LATERAL (SELECT message_id FROM {inbox}, ` + thousandSQL + ` WHERE consumer = $1::text` + ofRecordSQL + `) AS i`

const forgetSQL = `
-- By the primary key, once for each id.
WITH gone AS (
    DELETE FROM {inbox}
    WHERE ctid = ANY (ARRAY(
        SELECT i.ctid FROM unnest($2::text[]) AS n (id),
            LATERAL (SELECT ctid FROM {inbox}, ` + thousandSQL + ` WHERE consumer = $1::text` + ofRecordSQL + `) AS i))
      AND ($1::text IS NOT NULL OR ` + costlySQL + `)
    RETURNING 1
)
SELECT 1 FROM gone`

const purgeInboxSQL = `
-- By inbox_recorded_at.
DELETE FROM {inbox}
WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM {inbox}, ` + thousandSQL + `
    WHERE recorded_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY recorded_at
    LIMIT $2::bigint
    FOR UPDATE SKIP LOCKED))
  AND ($1::bigint IS NOT NULL OR ` + costlySQL + `)`

const wakeSQL = `
-- Once per wake-up and outside producers' transactions: every commit that
-- notifies takes one lock of the whole cluster.
SELECT pg_notify($1::text, coalesce((
    SELECT relnamespace::regnamespace::text FROM pg_catalog.pg_class WHERE oid = to_regclass($2::text)), ''))`

const wakeSchemaSQL = `
SELECT coalesce((SELECT relnamespace::regnamespace::text FROM pg_catalog.pg_class WHERE oid = to_regclass($1::text)), '')`

// The audit log and the views.

const writeAuditSQL = `
INSERT INTO {audit} (id, ended, who, action, selection, why, changed, failure)
SELECT $1::uuid, $2::boolean, $3::text, $4::text, $5::text, $6::text, $7::bigint, $8::text` + keepErrorCodeSQL

const auditSQL = `
-- Backwards along audit's primary key; the second row is one entry of audit_id.
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, b.written_at,
    e.written_at, coalesce(e.changed, 0), coalesce(e.failure, '')
FROM {audit} AS b
LEFT JOIN {audit} AS e ON e.id = b.id AND e.ended
WHERE b.pos < $1::bigint AND NOT b.ended
ORDER BY b.pos DESC
LIMIT $2::bigint`

const viewLanesSQL = `
SELECT lane, owner, epoch, (extract(epoch FROM lease_until - statement_timestamp()) * 1000000)::bigint,
    CASE WHEN served_at > 'epoch' THEN (extract(epoch FROM statement_timestamp() - served_at) * 1000000)::bigint END
FROM {lane}
ORDER BY lane`

const viewDoneSQL = `
-- Backwards along done's primary key.
SELECT pos, (extract(epoch FROM statement_timestamp() - done_at) * 1000000)::bigint,
    (extract(epoch FROM done_at - created_at) * 1000000)::bigint, outcome = 'published' AND replay = 0
FROM {done}, ` + thousandSQL + `
ORDER BY done_at DESC, pos DESC
LIMIT $1::bigint`

const viewReasonsSQL = `
-- Backwards along parked's primary key.
SELECT state, topic, coalesce(reason, '')
FROM {parked}, ` + thousandSQL + `
ORDER BY pos DESC
LIMIT $1::bigint`

// waitSinceSQL is the start of a retry's wait. A replay keeps the created_at of the original.
const waitSinceSQL = `CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END`

const indexOrderSQL = `
-- For this transaction only. With stale statistics the planner expects fewer rows than a
-- limit, and would read and sort a whole backlog. Compiling costs more than viewWaits.
SELECT set_config('enable_sort', 'off', true), set_config('jit', 'off', true)`

const viewWaitsSQL = `
-- Reads the first rows of each lane by ready's primary key and parked_due_at, and the first
-- rows of parked's primary key. Runs after indexOrder.
SELECT w.topic, w.state, (date_part('epoch', statement_timestamp() - min(w.since)) * 1000000)::bigint
FROM (
    SELECT s.topic, s.state, s.since FROM generate_series(0, {lanes} - 1) AS l(lane)
    CROSS JOIN LATERAL (
        (SELECT r.topic, 'ready' AS state, r.ready_at AS since FROM {ready} AS r
         WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT ` + sqlstore.WaitRows + `)
        UNION ALL
        (SELECT p.topic, 'ready', p.available_at FROM {parked} AS p
         WHERE p.lane = l.lane AND p.state = 'scheduled' AND p.available_at <= statement_timestamp()
         ORDER BY p.available_at LIMIT ` + sqlstore.WaitRows + `)
        UNION ALL
        (SELECT p.topic, 'retry', ` + waitSinceSQL + ` FROM {parked} AS p
         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < ` + firstShelfSQL + `
         ORDER BY p.available_at LIMIT ` + sqlstore.WaitRows + `)
        UNION ALL
        (SELECT p.topic, 'retry', ` + waitSinceSQL + ` FROM {parked} AS p
         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < ` + firstShelfSQL + `
         ORDER BY p.available_at DESC LIMIT ` + sqlstore.WaitRows + `)
    ) AS s
    UNION ALL
    SELECT f.topic, f.state, f.since FROM (
        SELECT p.topic, p.state, p.available_at, ` + waitSinceSQL + ` AS since FROM {parked} AS p
        ORDER BY p.pos LIMIT ` + sqlstore.WaitParked + `) AS f
    WHERE f.state = 'retry' AND f.available_at < ` + firstShelfSQL + `
) AS w
GROUP BY w.topic, w.state`

const viewMessageSQL = `
-- By the three indexes on id.
SELECT 'ready', lane, seq, topic, key, type, 0, replay, '',
    (extract(epoch FROM statement_timestamp() - created_at) * 1000000)::bigint,
    (extract(epoch FROM statement_timestamp() - ready_at) * 1000000)::bigint, NULL::bigint,
    (extract(epoch FROM created_at) * 1000000)::bigint
FROM {ready} WHERE id = $1::uuid
UNION ALL
SELECT state, lane, coalesce(seq, 0), topic, key, type, attempts, replay, coalesce(reason, ''),
    (extract(epoch FROM statement_timestamp() - created_at) * 1000000)::bigint,
    (extract(epoch FROM statement_timestamp() - parked_at) * 1000000)::bigint,
    (extract(epoch FROM available_at - statement_timestamp()) * 1000000)::bigint,
    (extract(epoch FROM created_at) * 1000000)::bigint
FROM {parked} WHERE id = $1::uuid
UNION ALL
SELECT outcome, lane, coalesce(seq, 0), topic, key, type, attempts, replay, coalesce(reason, ''),
    (extract(epoch FROM statement_timestamp() - created_at) * 1000000)::bigint,
    (extract(epoch FROM statement_timestamp() - done_at) * 1000000)::bigint, NULL::bigint,
    (extract(epoch FROM created_at) * 1000000)::bigint
FROM {done} WHERE id = $1::uuid`

const viewContentSQL = `
-- By the three indexes on id. The size of a payload stored out of line is in its row.
SELECT content_type, headers, coalesce(octet_length(payload), 0), CASE WHEN $2::boolean THEN payload END
FROM (
    SELECT 1 AS rank, NULL::timestamptz AS done_at, seq AS pos, content_type, headers, payload FROM {ready} WHERE id = $1::uuid
    UNION ALL
    SELECT 2, NULL, pos, content_type, headers, payload FROM {parked} WHERE id = $1::uuid
    UNION ALL
    SELECT 3, done_at, pos, content_type, headers, payload FROM {done} WHERE id = $1::uuid
) AS m
ORDER BY rank, done_at DESC, pos DESC
LIMIT 1`

const announceSQL = `
INSERT INTO {relay} (owner, seen_at, expires_at)
VALUES ($1::text, clock_timestamp(), clock_timestamp() + $2::bigint * interval '1 microsecond')
ON CONFLICT (owner) DO UPDATE SET seen_at = excluded.seen_at, expires_at = excluded.expires_at`

const expireRelaysSQL = `
DELETE FROM {relay}
WHERE owner = ANY (ARRAY(SELECT owner FROM {relay} WHERE expires_at <= statement_timestamp() FOR UPDATE SKIP LOCKED))`

const withdrawSQL = `
DELETE FROM {relay} WHERE owner = $1::text`

const relaysSQL = `
SELECT owner, (extract(epoch FROM clock_timestamp() - seen_at) * 1000000)::bigint
FROM {relay} WHERE expires_at > statement_timestamp()`

const reportSQL = `
INSERT INTO {receiver} (owner, report, seen_at) VALUES ($1::text, $2::text, clock_timestamp())
ON CONFLICT (owner) DO UPDATE SET report = excluded.report, seen_at = excluded.seen_at`

const purgeReportsSQL = `
DELETE FROM {receiver}
WHERE owner = ANY (ARRAY(
    SELECT owner FROM {receiver}
    WHERE seen_at < statement_timestamp() - $1::bigint * interval '1 microsecond'
    FOR UPDATE SKIP LOCKED))`

const reportsSQL = `
SELECT owner, report, greatest(0, extract(epoch FROM clock_timestamp() - seen_at) * 1000000)::bigint FROM {receiver}`

// migrateLimitsSQL overrides the role's timeouts for one transaction. A migration step cannot be split to fit them.
// Waiting for another process's migration is harmless, because the waiter holds no lock.
const migrateLimitsSQL = `SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = 0; ` + idleTimeoutSQL

const migrateLockSQL = `
-- One migration at a time in this database; ends with the transaction, so that
-- it needs no session of its own.
SELECT pg_advisory_xact_lock(7238421590116455);
-- The session may remember as missing a table that was created while it waited. It
-- refreshes that cache when it locks a relation.
SELECT FROM pg_catalog.pg_class LIMIT 0`

const tryMigrateLockSQL = `
-- The same lock, unless somebody has it.
SELECT pg_try_advisory_xact_lock(7238421590116455)`

const locateSQL = `
-- The relations named $1 in schema $2, or else in the search path and among the temporary
-- tables, in the order of the search. A schema without any has one row without a name.
SELECT n.nspname::text, coalesce(c.relname::text, ''),
    coalesce((SELECT string_agg(a.attname::text, ',') FROM pg_catalog.pg_attribute AS a WHERE a.attrelid = c.oid AND a.attnum > 0), ''),
    coalesce(c.relkind IN ('r', 'p'), false), n.oid = pg_my_temp_schema()
FROM unnest(CASE WHEN $2::text = '' THEN current_schemas(true) ELSE ARRAY[$2::text::name] END) WITH ORDINALITY AS p(name, place)
JOIN pg_catalog.pg_namespace AS n ON n.nspname = p.name AND n.nspname <> 'pg_catalog'
LEFT JOIN LATERAL (
    SELECT c.oid, c.relname, c.relkind FROM pg_catalog.pg_class AS c
    WHERE c.relname = ANY ($1::text[]::name[]) AND c.relnamespace = n.oid OFFSET 0) AS c ON true
ORDER BY p.place`

const pathSQL = `SELECT extract(epoch FROM pg_postmaster_start_time())::text || ' ' || current_database(), current_user::text, current_setting('search_path')`

const confineSQL = `SELECT set_config('search_path', $1::text || ', pg_temp', true)`

const unloggedSQL = `
-- The unlogged ones among the tables, their partitions, and the sequences of logged tables.
WITH RECURSIVE tables (id) AS (
    SELECT to_regclass(name)::oid FROM unnest($1::text[]) AS name
    UNION ALL
    SELECT i.inhrelid FROM tables AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.id
)
SELECT CASE WHEN c.relkind = 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, c.oid::regclass::text
FROM pg_catalog.pg_class AS c
WHERE c.relpersistence = 'u' AND c.relkind IN ('r', 'S') AND c.oid = ANY (ARRAY(
    SELECT id FROM tables
    UNION ALL
    SELECT d.objid FROM pg_catalog.pg_depend AS d
    WHERE d.refclassid = 'pg_catalog.pg_class'::regclass AND d.refobjid = ANY (ARRAY(SELECT id FROM tables))
      AND d.classid = d.refclassid AND (SELECT relpersistence FROM pg_catalog.pg_class WHERE oid = d.refobjid) = 'p'))
ORDER BY 2`

const doneSQL = `
-- Whether done is partitioned, and this user's rights to it.
SELECT c.relkind = 'p', pg_has_role(c.relowner, 'USAGE'), pg_get_userbyid(c.relowner), pg_get_userbyid(c.relowner) = current_user
FROM pg_catalog.pg_class AS c WHERE c.oid = to_regclass($1::text)`

const doneAheadSQL = `
-- The latest time in done, if it is after today (UTC). Such a row makes attaching fail.
SELECT done_at::text FROM {done}
WHERE done_at >= (date_trunc('day', statement_timestamp() AT TIME ZONE 'UTC') + interval '1 day') AT TIME ZONE 'UTC'
ORDER BY done_at DESC LIMIT 1`

const grantsSQL = `
-- The privileges on a table and its columns, as statements.
SELECT format('GRANT %s%s ON %s TO %s%s', a.privilege_type, a.of, $1::text,
    CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END,
    CASE WHEN a.is_grantable THEN ' WITH GRANT OPTION' ELSE '' END)
FROM (
    SELECT x.privilege_type, '' AS of, x.grantee, x.is_grantable
    FROM pg_catalog.pg_class AS c, aclexplode(c.relacl) AS x
    WHERE c.oid = to_regclass($1::text) AND x.grantee <> c.relowner
    UNION ALL
    SELECT x.privilege_type, format(' (%I)', t.attname), x.grantee, x.is_grantable
    FROM pg_catalog.pg_attribute AS t, aclexplode(t.attacl) AS x
    WHERE t.attrelid = to_regclass($1::text) AND NOT t.attisdropped) AS a`

// partitionsOf lists the partitions of $1 and their bounds. The default partition has no
// bounds. The session must read and write times in the same format.
const partitionsOf = `(
    SELECT format('%I.%I', n.nspname, c.relname) AS name,
        CASE WHEN b.text LIKE 'FOR VALUES FROM (MINVALUE)%' THEN '-infinity'
             ELSE substring(b.text FROM 'FROM \(.([^)]+).\)')::timestamptz END AS lower,
        CASE WHEN b.text LIKE '%TO (MAXVALUE)' THEN 'infinity'
             ELSE substring(b.text FROM 'TO \(.([^)]+).\)')::timestamptz END AS upper
    FROM pg_catalog.pg_inherits AS i
    JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    CROSS JOIN LATERAL (SELECT pg_get_expr(c.relpartbound, c.oid) AS text) AS b
    WHERE i.inhparent = to_regclass($1::text))`

const oldPartitionsSQL = `
-- The partitions whose whole range is old enough.
SELECT p.name FROM ` + partitionsOf + ` AS p
WHERE p.upper <= statement_timestamp() - $2::bigint * interval '1 microsecond'
ORDER BY p.upper`

const missingDaysSQL = `
-- The days from today on that have no partition. Skips days that already have rows in the
-- default partition.
SELECT to_char(d, 'YYYYMMDD'), d::text, (d + interval '1 day')::text
FROM generate_series(date_trunc('day', statement_timestamp()),
    date_trunc('day', statement_timestamp()) + $2::int * interval '1 day', interval '1 day') AS d
WHERE NOT EXISTS (SELECT FROM ` + partitionsOf + ` AS p WHERE p.lower < d + interval '1 day' AND p.upper > d)
  AND NOT EXISTS (SELECT FROM {done} AS r WHERE r.done_at >= d AND r.done_at < d + interval '1 day')
ORDER BY d`

const schemaExistsSQL = `
SELECT EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname = $1::text)`

const createSchemaSQL = `CREATE SCHEMA {schema}`

const metaSQL = `
-- Column step does not exist before version 4, nor outbox_id before version 5.
SELECT greatest(m.version, (to_jsonb(m) ->> 'step')::int), m.version, m.lanes, coalesce(to_jsonb(m) ->> 'outbox_id', '')
FROM {meta} AS m`

const setIDSQL = `
UPDATE {meta} SET outbox_id = $1::text::uuid`

const checkedLanesSQL = `
-- The number of lanes in either form of laneFits, as the server prints it.
SELECT n.lanes
FROM pg_catalog.pg_constraint AS c, pg_get_constraintdef(c.oid) AS def,
    coalesce(substring(def FROM 'lane"? & ([0-9]+)')::int + 1, substring(def FROM '([0-9]+) - 1')::int) AS n(lanes)
WHERE c.conrelid = to_regclass($1::text) AND c.conname = $2::text AND n.lanes IS NOT NULL`

const restoreLanesSQL = `
-- Epochs start at the time, so that no lease from before the loss matches a new one.
INSERT INTO {lane} (lane, epoch)
SELECT generate_series(0, $1::int - 1), (extract(epoch FROM statement_timestamp()) * 1000)::bigint
ON CONFLICT (lane) DO NOTHING`

const sessionSQL = `
SELECT current_setting('server_version_num')::int, current_setting('server_version'),
    current_setting('server_encoding'), current_user::text, current_database()::text,
    pg_is_in_recovery(), current_setting('default_transaction_read_only') = 'on',
    current_setting('synchronous_commit') = 'off',
    current_setting('default_transaction_isolation') IN ('repeatable read', 'serializable'),
    current_setting('client_encoding'), current_setting('array_nulls', true) IS NOT DISTINCT FROM 'off',
    current_setting('bytea_output') <> 'hex' OR current_setting('DateStyle') NOT LIKE 'ISO%'`

// idleTimeoutSQL makes the server free a transaction's locks if a network failure cuts off the client.
const idleTimeoutSQL = `SET LOCAL idle_in_transaction_session_timeout = '30s'`

const rowSecuritySQL = `
-- The tables of $1 where policies filter a command that this user may run. $2 has the
-- commands that matter for each, in the letters of pg_policy. Nothing is filtered if a
-- permissive policy is plainly true, and all restrictive ones are. The second column
-- reports that a command has no permissive policy, and so finds no row at all.
SELECT t.name, bool_or(a.permits IS NOT TRUE)
FROM unnest($1::text[], $2::text[]) AS t(name, commands)
JOIN (VALUES ('r', 'SELECT'), ('w', 'UPDATE'), ('d', 'DELETE')) AS c(letter, privilege) ON strpos(t.commands, c.letter) > 0
CROSS JOIN LATERAL (
    SELECT bool_or(p.polpermissive AND qual IS NOT NULL),
        bool_or(p.polpermissive AND qual = 'true') AND bool_and(p.polpermissive OR qual = 'true')
    FROM pg_catalog.pg_policy AS p, pg_get_expr(p.polqual, p.polrelid) AS qual
    WHERE p.polrelid = to_regclass(t.name) AND p.polcmd::text IN ('*', c.letter)
      AND EXISTS (SELECT FROM unnest(p.polroles) AS r WHERE CASE WHEN r = 0 THEN true ELSE pg_has_role(r, 'USAGE') END)
) AS a(permits, unfiltered)
WHERE row_security_active(t.name) AND has_table_privilege(t.name, c.privilege) AND a.unfiltered IS NOT TRUE
GROUP BY t.name
ORDER BY t.name`

const foreignKeysSQL = `
-- The foreign keys that refer to the tables, without their copies on partitions.
-- pg_constraint has no index on confrelid, so pg_depend finds them.
SELECT c.conname::text, c.conrelid::regclass::text, t.name
FROM unnest($1::text[]) AS t(name)
JOIN pg_catalog.pg_constraint AS c ON c.confrelid = to_regclass(t.name) AND c.oid = ANY (ARRAY(
    SELECT d.objid FROM pg_catalog.pg_depend AS d
    WHERE d.refclassid = 'pg_catalog.pg_class'::regclass AND d.refobjid = to_regclass(t.name)))
WHERE c.contype = 'f' AND c.conparentid = 0
ORDER BY 2, 1`

const counterSQL = `
-- The sequence of a column, if this user may read it and the tables of $3. Partitioning
-- restarts the sequence of done. That is harmless, as its key begins with the time.
SELECT s.name
FROM pg_get_serial_sequence($1::text, $2::text) AS s(name)
WHERE has_sequence_privilege(s.name, 'SELECT')
  AND (SELECT bool_and(has_table_privilege(t, 'SELECT')) FROM unnest($3::text[]) AS t)
  AND (SELECT relkind <> 'p' FROM pg_catalog.pg_class WHERE oid = to_regclass($1::text))`

const sampleSeqSQL = `
-- The highest seq in ready. No index orders parked by seq, so this reads its
-- newest rows, and a few of each state in each lane by parked_due_at.
SELECT greatest(
    (SELECT max((SELECT r.seq FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1)) FROM {lane} AS l),
    (SELECT max(seq) FROM (SELECT seq FROM {parked}, ` + thousandSQL + ` ORDER BY pos DESC LIMIT 100) AS p),
    (SELECT max(p.seq) FROM {lane} AS l, (VALUES ('retry'), ('held'), ('dead')) AS s(state), LATERAL (
        SELECT seq FROM {parked}, ` + thousandSQL + ` WHERE lane = l.lane AND state = s.state ORDER BY available_at DESC LIMIT 4) AS p))`

// highestSeqSQL returns the exact highest seq of all ready and parked messages. It scans the whole parked table.
const highestSeqSQL = `SELECT greatest((` + sampleSeqSQL + `), (SELECT max(seq) FROM {parked}))`

// highestDoneSQL selects a column's highest value among the newest done rows.
func highestDoneSQL(column string) string {
	return `SELECT max(n) FROM (SELECT ` + column + ` FROM {done}, ` + thousandSQL + ` ORDER BY done_at DESC, pos DESC LIMIT 100) AS d(n)`
}

const renumberSQL = `
-- Moves the messages enqueued since the counter was reset above $2, in seq order, and
-- returns the new highest seq. Rows above the counter, $1, predate the reset. So may some
-- below it, so only rows newer than all those above it move.
WITH moved AS (
    UPDATE {ready} SET seq = seq + $2::bigint` + sinceResetSQL + `
    RETURNING seq
)
SELECT greatest(max(seq), $2::bigint) FROM moved`

const sinceResetSQL = `
    WHERE seq <= $1::bigint AND ready_at > greatest(
        (SELECT max(ready_at) FROM {ready} WHERE seq > $1::bigint),
        (SELECT max(created_at) FROM {parked} WHERE seq > $1::bigint))`

const missingLanesSQL = `
-- Counts the missing lane rows and those out of range.
SELECT
    (SELECT count(*) FROM generate_series(0, $1::int - 1) AS n(lane) WHERE n.lane NOT IN (SELECT lane FROM {lane})),
    (SELECT count(*) FROM {lane} WHERE lane NOT BETWEEN 0 AND $1::int - 1)`

const sequenceSQL = `
-- The sequence behind ready.seq.
SELECT s.seqcache, s.seqincrement, s.seqcycle
FROM pg_catalog.pg_sequence AS s
WHERE s.seqrelid = pg_get_serial_sequence($1::text, 'seq')::regclass`

// statements holds the SQL rendered for one set of tables. Each field is named after its
// constant.
type statements struct {
	poll, lastSeq, horizon, pending             string
	oldestWriter, oldTransactions               string
	claim, extend, release                      string
	insert, insertMany, schedule                string
	surfaceDue, surface, ready, readySmall, due string
	settle, settleArchive, readLane             string
	readRound, settleRound, settleRoundArchive  string
	publishParked, publishParkedArchive         string
	fail, failParked, hold, promote             string
	stats, lockLane, clock, discardReady        string
	edit                                        string
	purge, purgeable, claimPurge                string
	record, recordAll, recorded, purgeInbox     string
	verify, recordAfter                         string
	recordedAll, forget                         string
	recordTracked, survives, committed          string
	revise, reviseGiven, take, lastRevision     string
	unseen, doneAhead                           string
	advance, beginProgress, progress            string
	setProgress                                 string
	writeAudit, audit                           string
	viewLanes, viewDone, viewReasons            string
	viewMessage, indexOrder, viewWaits          string
	createSchema, meta, missingLanes            string
	unlogged, setID                             string
	missingDays                                 string
	done, grants, oldPartitions                 string
	wake, viewContent                           string
	announce, expireRelays, withdraw, relays    string
	report, purgeReports, reports               string
	pollStamped, cancel, expire, expireParked   string
	shelves, unshelveSettings, unshelve         string
	entries, addEntry, changeEntry, deleteEntry string
	swapAll, takeIn, takeInMoving               string
	session, locate, checkedLanes               string
	restoreLanes, renumber                      string
	sequence, counter, rowSecurity, foreignKeys string
	parked, requeueLanes, requeue, discardLanes sqlstore.Filtered
	discard, findReady, replay, replayable      sqlstore.Filtered
}

// render fills the table names into all statements, after adapt has changed them for a variant.
func render(t dialect.Tables, adapt *strings.Replacer) statements {
	x := func(text string) string { return statement(adapt.Replace(text), t) }
	f := func(text string) sqlstore.Filtered { return sqlstore.Split(text, x) }
	return statements{
		poll: x(pollSQL), lastSeq: x(lastSeqSQL), horizon: x(horizonSQL), pending: x(pendingSQL), claim: x(claimSQL), extend: x(extendSQL), release: x(releaseSQL),
		oldestWriter: x(oldestWriterSQL), oldTransactions: x(oldTransactionsSQL),
		insert: x(insertSQL), insertMany: x(insertManySQL), schedule: x(scheduleSQL),
		surfaceDue: x(surfaceDueSQL), surface: x(surfaceSQL), ready: x(readySQL), readySmall: x(readySmallSQL), due: x(dueSQL),
		settle: x(settleSQL), settleArchive: x(settleArchiveSQL),
		readLane: x(readLaneSQL), readRound: x(readRoundSQL), settleRound: x(settleRoundSQL), settleRoundArchive: x(settleRoundArchiveSQL),
		publishParked: x(publishParkedSQL), publishParkedArchive: x(publishParkedArchiveSQL),
		fail: x(failSQL), failParked: x(failParkedSQL), hold: x(holdSQL), promote: x(promoteSQL),
		stats: x(statsSQL), lockLane: x(lockLaneSQL), clock: x(clockSQL), purge: x(purgeSQL), purgeable: x(purgeableSQL), claimPurge: x(claimPurgeSQL),
		edit:   x(editSQL),
		record: x(recordSQL), recordAll: x(withBound(recordAllSQL, 2)), recorded: x(recordedSQL), purgeInbox: x(purgeInboxSQL),
		verify: x(verifySQL), recordAfter: x(withBound(recordAfterSQL, 6)),
		recordedAll: x(withBound(recordedAllSQL, 2)), forget: x(withBound(forgetSQL, 2)),
		recordTracked: x(withBound(recordTrackedSQL, 2)), survives: x(survivesSQL), committed: x(committedSQL),
		revise: x(reviseSQL), reviseGiven: x(reviseGivenSQL), take: x(takeSQL), unseen: x(unseenSQL), doneAhead: x(doneAheadSQL), lastRevision: x(lastRevisionSQL),
		advance: x(withBound(advanceSQL, 4)), beginProgress: x(beginProgressSQL), progress: x(progressSQL), setProgress: x(withBound(setProgressSQL, 4)),
		writeAudit: x(writeAuditSQL), audit: x(auditSQL),
		viewLanes: x(viewLanesSQL), viewDone: x(viewDoneSQL), viewReasons: x(viewReasonsSQL), viewMessage: x(viewMessageSQL),
		createSchema: x(createSchemaSQL), meta: x(metaSQL), missingLanes: x(missingLanesSQL), missingDays: x(missingDaysSQL),
		unlogged: x(unloggedSQL), setID: x(setIDSQL),
		done: x(doneSQL), grants: x(grantsSQL), oldPartitions: x(oldPartitionsSQL),
		wake: x(wakeSQL), viewContent: x(viewContentSQL), indexOrder: x(indexOrderSQL), viewWaits: x(viewWaitsSQL),
		announce: x(announceSQL), expireRelays: x(expireRelaysSQL), withdraw: x(withdrawSQL), relays: x(relaysSQL),
		report: x(reportSQL), purgeReports: x(purgeReportsSQL), reports: x(reportsSQL),
		pollStamped: x(pollStampedSQL), cancel: x(cancelSQL), expire: x(expireSQL), expireParked: x(expireParkedSQL),
		shelves: x(shelvesSQL), unshelveSettings: x(unshelveSettingsSQL), unshelve: x(unshelveSQL),
		entries: x(entriesSQL), addEntry: x(addEntrySQL), changeEntry: x(changeEntrySQL), deleteEntry: x(deleteEntrySQL),
		swapAll: x(withBound(swapAllSQL, 5)), takeIn: x(takeInSQL), takeInMoving: x(takeInMovingSQL),
		session: x(sessionSQL), locate: x(locateSQL), checkedLanes: x(checkedLanesSQL),
		restoreLanes: x(restoreLanesSQL), renumber: x(renumberSQL),
		sequence: x(sequenceSQL), counter: x(counterSQL), rowSecurity: x(rowSecuritySQL), foreignKeys: x(foreignKeysSQL),
		parked: f(parkedSQL), requeueLanes: f(requeueLanesSQL), requeue: f(requeueSQL), discardLanes: f(discardLanesSQL),
		discard: f(discardSQL), findReady: f(findReadySQL), discardReady: x(discardReadySQL), replay: f(replaySQL), replayable: f(replayableSQL),
	}
}
