-- poll --
(SELECT l.lane, l.epoch, l.due, l.owner <> ''
FROM (
    SELECT l.lane, l.epoch, l.owner, l.served_at, ((SELECT p.pos FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'retry'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL
    OR (SELECT p.pos FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'scheduled'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL) AS due
    FROM "Odd ""x"""."order_lane" AS l
    WHERE l.lease_until <= statement_timestamp() OR l.owner = $1::text OR l.owner = ''
    OFFSET 0) AS l
WHERE l.due OR (SELECT r.seq FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1) WHERE r.lane = l.lane AND r.seq >
            CASE WHEN $4::bigint IN (0, (SELECT 0)) THEN coalesce(($3::bigint[])[l.lane + 1], 0) ELSE 0 END
        ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
ORDER BY CASE WHEN l.served_at <= statement_timestamp() THEN l.served_at ELSE 'epoch' END, l.lane
LIMIT (SELECT $2::bigint WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)))
UNION ALL
SELECT -1, coalesce(sum(number), 0)::bigint, false, false FROM "Odd ""x"""."order_control" WHERE kind = 'rule'

-- claim --
UPDATE "Odd ""x"""."order_lane"
SET owner = $2::text, epoch = epoch + 1, served_at = statement_timestamp(),
    lease_until = statement_timestamp() + $3::bigint * interval '1 microsecond'
WHERE lane = (
    SELECT lane FROM "Odd ""x"""."order_lane"
    WHERE lane = $1::int AND (lease_until <= statement_timestamp() OR owner = $2::text OR owner = '')
    FOR UPDATE SKIP LOCKED)
RETURNING epoch

-- extend --
UPDATE "Odd ""x"""."order_lane"
SET lease_until = statement_timestamp() + $4::bigint * interval '1 microsecond'
WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint

-- release --
UPDATE "Odd ""x"""."order_lane"
SET owner = '', lease_until = 'epoch'
WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint

-- schedule --
INSERT INTO "Odd ""x"""."order_parked" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay, state, available_at)
SELECT m.lane, m.id::uuid, m.topic, m.key, m.key_hash, m.type, m.content_type, m.payload, m.headers, m.revision, m.replay,
    'scheduled', statement_timestamp() + m.delay * interval '1 microsecond'
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[], $12::bigint[])
    WITH ORDINALITY AS m(lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay, delay, place)
ORDER BY m.place
RETURNING 1

-- ready --
SELECT seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, nullif(replay, 0),
    (date_part('epoch', statement_timestamp() - ready_at) * 1000000)::bigint, nullif(blocked, false)
FROM (
    SELECT sized.*, sum(size) OVER (ORDER BY seq ROWS UNBOUNDED PRECEDING) - size AS before
    FROM (
        SELECT seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, ready_at, blocked,
            CASE WHEN NOT blocked THEN payload END AS payload,
            octet_length(headers) + CASE WHEN blocked THEN 0 ELSE coalesce(octet_length(payload), 0) END AS size
        FROM (
            SELECT m.*, CASE WHEN (
        SELECT true FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = $1::int AND p.blocking
        ORDER BY p.lane, p.key_hash, p.seq LIMIT 1) IS NULL
    THEN false
    ELSE (
        SELECT true FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
        WHERE p.lane = m.lane AND p.key_hash = m.key_hash AND p.blocking
        ORDER BY p.seq LIMIT 1) IS NOT NULL
    END AS blocked
            FROM (SELECT m.* FROM (
        SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, ready_at FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1)
        WHERE r.lane = (SELECT $1::int)
          AND r.seq > (SELECT CASE WHEN $5::bigint IN (0, 0) THEN $2::bigint ELSE 0 END)
        ORDER BY r.seq LIMIT 200000) AS m
    ORDER BY m.seq LIMIT (SELECT $7::bigint)) AS m
            WHERE (m.key_hash IN (SELECT unnest($6::bigint[]))) IS NOT TRUE
            ORDER BY m.seq
            LIMIT (SELECT $3::bigint WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL))
        ) AS chosen
    ) AS sized
) AS summed
WHERE before < $4::bigint
ORDER BY seq

-- readySmall --
SELECT CASE WHEN small THEN seq END, id, topic, key, key_hash, type, content_type,
    CASE WHEN small AND NOT blocked THEN payload END, CASE WHEN small THEN headers ELSE '' END, created_at, revision, nullif(replay, 0),
    (date_part('epoch', statement_timestamp() - ready_at) * 1000000)::bigint, nullif(blocked, false)
FROM (
    SELECT m.*, octet_length(headers) + coalesce(octet_length(payload), 0) <= $4::bigint AS small,
        CASE WHEN (
        SELECT true FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = $1::int AND p.blocking
        ORDER BY p.lane, p.key_hash, p.seq LIMIT 1) IS NULL
    THEN false
    ELSE (
        SELECT true FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
        WHERE p.lane = m.lane AND p.key_hash = m.key_hash AND p.blocking
        ORDER BY p.seq LIMIT 1) IS NOT NULL
    END AS blocked
    FROM (
        SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, ready_at FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1)
        WHERE r.lane = (SELECT $1::int)
          AND r.seq > (SELECT CASE WHEN $5::bigint IN (0, 0) THEN $2::bigint ELSE 0 END)
        ORDER BY r.seq LIMIT 200000) AS m
    ORDER BY m.seq
    LIMIT (SELECT $3::bigint WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL))
) AS b
ORDER BY b.seq

-- settle --
WITH fence AS (
    UPDATE "Odd ""x"""."order_lane"
    SET lease_until = statement_timestamp() + $4::bigint * interval '1 microsecond', served_at = statement_timestamp()
    WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
    RETURNING lane
), gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE lane = $1::int AND EXISTS (SELECT FROM fence)
      AND seq BETWEEN (SELECT $7::bigint) AND (SELECT $8::bigint)
      AND ((seq, id) IN (SELECT unnest($5::bigint[]), unnest($6::uuid[]))) IS TRUE
)
SELECT lane FROM fence WHERE (SELECT set_config('idle_in_transaction_session_timeout', '30s', true)) IS NOT NULL

-- settleArchive --
WITH fence AS (
    UPDATE "Odd ""x"""."order_lane"
    SET lease_until = statement_timestamp() + $4::bigint * interval '1 microsecond', served_at = statement_timestamp()
    WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
    RETURNING lane
), gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE lane = $1::int AND EXISTS (SELECT FROM fence)
      AND seq BETWEEN (SELECT $7::bigint) AND (SELECT $8::bigint)
      AND ((seq, id) IN (SELECT unnest($5::bigint[]), unnest($6::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
), kept AS (
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 1, 'published'
    FROM gone ORDER BY seq
)
SELECT lane FROM fence WHERE (SELECT set_config('idle_in_transaction_session_timeout', '30s', true)) IS NOT NULL

-- readLane --
SELECT CASE WHEN small THEN seq END, id, topic, key, key_hash, type, content_type,
    CASE WHEN small THEN payload END, CASE WHEN small THEN headers ELSE '' END,
    created_at, revision, nullif(replay, 0), (date_part('epoch', statement_timestamp() - ready_at) * 1000000)::bigint,
    (SELECT true FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
     WHERE p.lane = b.lane AND p.key_hash = b.key_hash AND p.blocking
     ORDER BY p.seq LIMIT 1)
FROM (
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, ready_at,
        octet_length(headers) + coalesce(octet_length(payload), 0) <= $4::bigint AS small
    FROM "Odd ""x"""."order" AS m, generate_subscripts('{1}'::int[], 1)
    WHERE m.lane = $1::int AND m.seq > CASE WHEN $5::bigint IN (0, 0) THEN $2::bigint ELSE 0 END
      AND (m.id = ANY (($7::uuid[])[width_bucket(m.seq - 1, $6::bigint[]) + 1 : width_bucket(m.seq, $6::bigint[])])) IS NOT TRUE
    ORDER BY m.seq LIMIT 250
) AS b
LIMIT CASE WHEN (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL) THEN $3::bigint END

-- readRound --
SELECT CASE WHEN small THEN seq END, id, topic, key, key_hash, type, content_type,
    CASE WHEN small THEN payload END, CASE WHEN small THEN headers ELSE '' END,
    created_at, revision, nullif(replay, 0), (date_part('epoch', statement_timestamp() - ready_at) * 1000000)::bigint,
    (SELECT true FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
     WHERE p.lane = b.lane AND p.key_hash = b.key_hash AND p.blocking
     ORDER BY p.seq LIMIT 1),
    b.lane
FROM (SELECT unnest(CASE WHEN (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL) THEN $1::int[] END) AS lane, $6::bigint AS most) AS l
CROSS JOIN LATERAL (
    SELECT r.* FROM (
        SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, ready_at,
            octet_length(headers) + coalesce(octet_length(payload), 0) <= $7::bigint AS small
        FROM "Odd ""x"""."order" AS m, generate_subscripts('{1}'::int[], 1)
        WHERE m.lane = l.lane
          AND m.seq > CASE WHEN $3::bigint IN (0, (SELECT 0)) THEN coalesce(($2::bigint[])[l.lane + 1], 0) ELSE 0 END
          AND (m.id = ANY (($5::uuid[])[width_bucket(m.seq - 1, $4::bigint[]) + 1 : width_bucket(m.seq, $4::bigint[])])) IS NOT TRUE
        ORDER BY m.seq LIMIT l.most
    ) AS r
    LIMIT 250
) AS b

-- settleRound --
WITH fence AS (
    UPDATE "Odd ""x"""."order_lane"
    SET lease_until = statement_timestamp() + $4::bigint * interval '1 microsecond', served_at = statement_timestamp()
    WHERE lane = ANY (ARRAY(
        SELECT l.lane FROM "Odd ""x"""."order_lane" AS l
        WHERE l.lane = ANY ((SELECT $1::int[])::int[])
          AND l.owner = ($2::text[])[array_position($1::int[], l.lane)]
          AND l.epoch = ($3::bigint[])[array_position($1::int[], l.lane)]
        FOR UPDATE SKIP LOCKED))
    RETURNING lane
), gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY ((SELECT $7::uuid[])::uuid[])
      AND (lane = ANY (ARRAY(SELECT lane FROM fence))) IS TRUE
      AND ((lane, seq, id) IN (SELECT unnest((SELECT $5::int[])), unnest((SELECT $6::bigint[])), unnest((SELECT $7::uuid[])))) IS TRUE
)
SELECT lane FROM fence WHERE (SELECT set_config('idle_in_transaction_session_timeout', '30s', true)) IS NOT NULL

-- settleRoundArchive --
WITH fence AS (
    UPDATE "Odd ""x"""."order_lane"
    SET lease_until = statement_timestamp() + $4::bigint * interval '1 microsecond', served_at = statement_timestamp()
    WHERE lane = ANY (ARRAY(
        SELECT l.lane FROM "Odd ""x"""."order_lane" AS l
        WHERE l.lane = ANY ((SELECT $1::int[])::int[])
          AND l.owner = ($2::text[])[array_position($1::int[], l.lane)]
          AND l.epoch = ($3::bigint[])[array_position($1::int[], l.lane)]
        FOR UPDATE SKIP LOCKED))
    RETURNING lane
), gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY ((SELECT $7::uuid[])::uuid[])
      AND (lane = ANY (ARRAY(SELECT lane FROM fence))) IS TRUE
      AND ((lane, seq, id) IN (SELECT unnest((SELECT $5::int[])), unnest((SELECT $6::bigint[])), unnest((SELECT $7::uuid[])))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
), kept AS (
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 1, 'published'
    FROM gone ORDER BY seq
)
SELECT lane FROM fence WHERE (SELECT set_config('idle_in_transaction_session_timeout', '30s', true)) IS NOT NULL

-- publishParkedArchive --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order_parked"
    WHERE pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, pos, attempts, reason
)
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts + 1, 'published', reason
    FROM gone ORDER BY seq, pos
RETURNING key_hash

-- fail --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY (ARRAY(SELECT unnest($3::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
)
    INSERT INTO "Odd ""x"""."order_parked" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay,
        attempts, reason, blocking, state, available_at)
    SELECT g.lane, g.seq, g.id, g.topic, g.key, g.key_hash, g.type, g.content_type, g.payload, g.headers, g.created_at, g.revision, g.replay,
        f.attempts, f.reason, f.blocking AND g.key_hash IS NOT NULL,
        CASE WHEN f.dead THEN 'dead' ELSE 'retry' END,
        CASE WHEN NOT f.dead THEN statement_timestamp() + f.delay * interval '1 microsecond' END
    FROM gone AS g, LATERAL (SELECT ($4::int[])[nth] AS attempts, ($5::bool[])[nth] AS dead, ($6::bigint[])[nth] AS delay,
            ($7::bool[])[nth] AS blocking, ($8::text[])[nth] AS reason
            FROM array_position($3::uuid[], g.id, width_bucket(g.seq - 1, $2::bigint[]) + 1) AS nth) AS f
    ORDER BY g.seq
RETURNING key_hash

-- failParked --
UPDATE "Odd ""x"""."order_parked" AS p
SET parked_at = statement_timestamp(), (attempts, reason, blocking, state, available_at) = (
    SELECT f.attempts, f.reason, f.blocking AND p.key_hash IS NOT NULL,
        CASE WHEN f.dead THEN 'dead' ELSE 'retry' END,
        CASE WHEN NOT f.dead THEN statement_timestamp() + f.delay * interval '1 microsecond' END
    FROM (SELECT ($4::int[])[nth] AS attempts, ($5::bool[])[nth] AS dead, ($6::bigint[])[nth] AS delay,
            ($7::bool[])[nth] AS blocking, ($8::text[])[nth] AS reason
        FROM array_position($3::uuid[], p.id, width_bucket(p.pos - 1, $2::bigint[]) + 1) AS nth) AS f)
WHERE pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
RETURNING p.key_hash

-- hold --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY (ARRAY(SELECT unnest($3::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
)
    INSERT INTO "Odd ""x"""."order_parked" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 'held'
    FROM gone ORDER BY seq
RETURNING key_hash

-- promote --
WITH first AS MATERIALIZED (
    SELECT k.key_hash, b.seq AS blocking_seq, h.pos AS held_pos, h.seq AS held_seq
    FROM unnest($2::bigint[]) AS k(key_hash)
    LEFT JOIN LATERAL (
        SELECT p.pos, p.seq FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
        WHERE p.lane = $1::int AND p.key_hash = k.key_hash AND p.state = 'held'
        ORDER BY p.seq LIMIT 1) AS h ON true
    LEFT JOIN LATERAL (
        SELECT p.seq FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
        WHERE p.lane = $1::int AND p.key_hash = k.key_hash AND p.blocking AND ($3::bool OR h.pos IS NOT NULL)
        ORDER BY p.seq LIMIT 1) AS b ON true
), promoted AS (
    UPDATE "Odd ""x"""."order_parked" AS p
    SET state = 'retry', blocking = true, available_at = statement_timestamp()
    WHERE p.pos = ANY (ARRAY(SELECT f.held_pos FROM first AS f WHERE f.blocking_seq IS NULL OR f.held_seq < f.blocking_seq))
)
UPDATE "Odd ""x"""."order_parked" AS p
SET state = 'held', blocking = false, available_at = NULL
WHERE p.pos = ANY (ARRAY(
    SELECT b.pos FROM first AS f, LATERAL (
        SELECT p.pos FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
        WHERE p.lane = $1::int AND p.key_hash = f.key_hash AND p.blocking AND (p.state = 'retry') IS TRUE
          AND p.seq > least(f.blocking_seq, f.held_seq)
        ORDER BY p.seq) AS b
    WHERE f.blocking_seq IS NOT NULL))

-- clock --
SELECT (extract(epoch FROM statement_timestamp()) * 1000000)::bigint

-- discardReady --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY (ARRAY(SELECT unnest($3::text[]::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::text[]::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
)
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 0, 'discarded'
    FROM gone ORDER BY seq
RETURNING key_hash

-- claimPurge --
UPDATE "Odd ""x"""."order_meta" SET purge_at = statement_timestamp()
WHERE purge_at <= statement_timestamp() - $1::bigint * interval '1 microsecond' OR purge_at > statement_timestamp() + interval '1 minute'

-- announce --
INSERT INTO "Odd ""x"""."order_relay" (owner, seen_at, expires_at)
VALUES ($1::text, statement_timestamp(), statement_timestamp() + $2::bigint * interval '1 microsecond')
ON CONFLICT (owner) DO UPDATE SET seen_at = excluded.seen_at, expires_at = excluded.expires_at

-- relays --
SELECT owner, (extract(epoch FROM statement_timestamp() - seen_at) * 1000000)::bigint
FROM "Odd ""x"""."order_relay" WHERE expires_at > statement_timestamp()

-- report --
INSERT INTO "Odd ""x"""."order_receiver" (owner, report, seen_at) VALUES ($1::text, $2::text, statement_timestamp())
ON CONFLICT (owner) DO UPDATE SET report = excluded.report, seen_at = excluded.seen_at

-- reports --
SELECT owner, report, greatest(0, extract(epoch FROM statement_timestamp() - seen_at) * 1000000)::bigint FROM "Odd ""x"""."order_receiver"

-- expireParked --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order_parked"
    WHERE pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, pos, attempts, reason
)
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, 'discarded',
    CASE WHEN reason NOT IN ('it waits for a pause or a pace', 'its tenant has a backlog, and other tenants pass it', 'its lane was not released', 'a try began after its lane was taken over')
    THEN 'its deadline passed: ' || substr(reason, 1, length(reason) - CASE WHEN octet_length(reason) > 1979 THEN 21 ELSE 0 END)
    ELSE 'its deadline passed' END
    FROM gone ORDER BY seq, pos
RETURNING key_hash

-- unshelve --
WITH fence AS MATERIALIZED (
    SELECT lane FROM "Odd ""x"""."order_lane" WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
), moved AS (
    UPDATE "Odd ""x"""."order_parked" SET available_at = statement_timestamp()
    WHERE pos = ANY (ARRAY(
        SELECT p.pos FROM "Odd ""x"""."order_parked" AS p
        WHERE p.lane = $1::int AND p.state = 'retry'
          AND p.available_at >= to_timestamp($5::bigint) AND p.available_at < to_timestamp($6::bigint)
        ORDER BY p.available_at LIMIT $4::bigint))
      AND EXISTS (SELECT FROM fence)
    RETURNING pos
)
SELECT (SELECT count(*) FROM moved), EXISTS (SELECT FROM fence)

-- requeue --
UPDATE "Odd ""x"""."order_parked" AS p
SET state = CASE WHEN p.state <> 'dead' THEN p.state WHEN p.key_hash IS NULL THEN 'retry' ELSE 'held' END,
    available_at = CASE WHEN p.state <> 'dead' OR p.key_hash IS NULL THEN (SELECT statement_timestamp()) END,
    blocking = p.blocking AND p.state <> 'dead',
    attempts = CASE WHEN p.state <> 'dead' THEN p.attempts ELSE 0 END
WHERE p.pos = ANY (ARRAY(
    SELECT p.pos FROM (SELECT pos, lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state, blocking, attempts, reason, available_at, parked_at
        FROM "Odd ""x"""."order_parked" AS p WHERE true
      AND p.id = ANY ($3::text[]::uuid[])
      AND (p.lane = $4::int) IS TRUE
      AND (p.key_hash = $5::bigint) IS TRUE
      AND (p.key = $6::text) IS TRUE
      AND (p.topic = $7::text) IS TRUE
      AND (p.type = $8::text) IS TRUE
      AND (p.state = ANY ($9::text[])) IS TRUE OFFSET 0) AS p
    WHERE p.lane = $1::int AND (p.state = 'dead' OR p.available_at > statement_timestamp())
    ORDER BY p.seq, p.pos
    LIMIT $2::bigint))
RETURNING p.key_hash

-- discard --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order_parked"
    WHERE pos = ANY (ARRAY(
        SELECT p.pos FROM (SELECT pos, lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state, blocking, attempts, reason, available_at, parked_at
        FROM "Odd ""x"""."order_parked" AS p WHERE true
      AND p.id = ANY ($3::text[]::uuid[])
      AND (p.lane = $4::int) IS TRUE
      AND (p.key_hash = $5::bigint) IS TRUE
      AND (p.key = $6::text) IS TRUE
      AND (p.topic = $7::text) IS TRUE
      AND (p.type = $8::text) IS TRUE
      AND (p.state = ANY ($9::text[])) IS TRUE OFFSET 0) AS p
        WHERE p.lane = $1::int
        ORDER BY p.pos
        LIMIT $2::bigint))
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, pos, state, available_at, attempts, reason
)
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, 'discarded',
        CASE WHEN state = 'scheduled' THEN '[outbox due] ' || (extract(epoch FROM available_at) * 1000000)::bigint ELSE reason END
    FROM gone ORDER BY seq, pos
RETURNING key_hash

-- citusArchive --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY (ARRAY(SELECT unnest($3::uuid[])))
      AND ((lane, seq, id) IN (SELECT unnest($1::int[]), unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
)
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 1, 'published'
    FROM gone ORDER BY seq
RETURNING 1

-- citusFence --
SELECT lane FROM "Odd ""x"""."order_lane" WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint FOR UPDATE

-- citusLockDue --
SELECT p.pos FROM "Odd ""x"""."order_parked" AS p
WHERE p.lane = $1::int AND p.state = 'scheduled' AND p.available_at <= statement_timestamp()
ORDER BY p.available_at, p.pos LIMIT $2::bigint
FOR UPDATE SKIP LOCKED

-- citusCopyDue --
INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay)
SELECT lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
FROM "Odd ""x"""."order_parked" WHERE pos = ANY ($1::bigint[]) ORDER BY available_at, pos
ON CONFLICT (id) DO NOTHING
RETURNING id

-- citusDeleteDue --
WITH due AS (
    DELETE FROM "Odd ""x"""."order_parked" WHERE pos = ANY ($1::bigint[]) RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, pos, available_at
)
INSERT INTO "Odd ""x"""."order_parked" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state, reason)
SELECT lane, nextval(pg_get_serial_sequence($3::text, 'seq')::regclass),
    id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 'dead', $4::text
FROM due WHERE (id = ANY ($2::text[]::uuid[])) IS NOT TRUE ORDER BY available_at, pos

-- citusRenumber --
WITH moved AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE seq <= $1::bigint AND ready_at > greatest(
        (SELECT max(ready_at) FROM "Odd ""x"""."order" WHERE seq > $1::bigint),
        (SELECT max(created_at) FROM "Odd ""x"""."order_parked" WHERE seq > $1::bigint))
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, ready_at
)
INSERT INTO "Odd ""x"""."order" (seq, ready_at, lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay)
OVERRIDING SYSTEM VALUE
SELECT seq + $2::bigint, ready_at, lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay FROM moved

-- preparedWriters --
SELECT newest.seq, coalesce(CASE WHEN EXISTS (SELECT FROM pg_prepared_xact() AS x WHERE starts_with(x.gid, 'citus_')) THEN (
    SELECT string_agg(w.ids, ' ') FROM (
        SELECT string_agg(k.transactionid::text, ' ') AS ids FROM pg_lock_status() AS k WHERE k.pid IS NULL
        GROUP BY k.virtualtransaction HAVING bool_or(k.relation = newest.shard AND k.mode = 'RowExclusiveLock')) AS w) END, '')
FROM (
    SELECT r.seq, r.shard FROM unnest($1::int[]) AS l (lane), LATERAL (
        SELECT r.seq, r.tableoid AS shard FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1)
        WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1) AS r
    ORDER BY r.seq DESC LIMIT 1) AS newest

-- lateCommits --
SELECT (
    SELECT count(*) FROM pg_prepared_xact() AS x
    WHERE starts_with(x.gid, 'citus_') AND x.prepared < statement_timestamp() - $2::bigint * interval '1 microsecond'
      AND EXISTS (
        SELECT FROM pg_lock_status() AS k WHERE k.pid IS NULL GROUP BY k.virtualtransaction
        HAVING bool_or(k.transactionid = x.transaction)
           AND bool_or(k.mode <> 'AccessShareLock' AND k.relation IN (SELECT to_regclass(name)::oid FROM unnest($1::text[]) AS name)))) FROM (SELECT count(*) FROM "Odd ""x"""."order_lane") AS here

-- onTablesNode --
FROM (SELECT count(*) FROM "Odd ""x"""."order_lane") AS here

-- citusReplay --
WITH batch AS MATERIALIZED (
    SELECT d.done_at, d.pos, d.lane, d.id, d.topic, d.key, d.key_hash, d.type, d.content_type, d.payload, d.headers, d.created_at, d.revision
    FROM (SELECT pos, lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason, done_at
        FROM "Odd ""x"""."order_done" AS d WHERE true
      AND d.id = ANY ($7::text[]::uuid[])
      AND (d.lane = $8::int) IS TRUE
      AND (d.key_hash = $9::bigint) IS TRUE
      AND (d.key = $10::text) IS TRUE
      AND (d.topic = $11::text) IS TRUE
      AND (d.type = $12::text) IS TRUE
      AND (d.outcome = $13::text) IS TRUE
      AND (headers <> $14::text) IS TRUE OFFSET 0) AS d
    WHERE (d.done_at, d.pos) > (timestamptz 'epoch' + $1::bigint * interval '1 microsecond', $2::bigint)
      AND d.done_at < timestamptz 'epoch' + $6::bigint * interval '1 microsecond'
      AND (SELECT true FROM "Odd ""x"""."order_done" AS n
        WHERE n.id = d.id AND ((n.done_at, n.pos) > (d.done_at, d.pos)
          AND (n.done_at < timestamptz 'epoch' + $3::bigint * interval '1 microsecond'
            OR n.done_at >= timestamptz 'epoch' + $5::bigint * interval '1 microsecond')) IS TRUE
        LIMIT 1) IS NULL
    ORDER BY d.done_at, d.pos
    LIMIT $4::bigint
)
    INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay)
    SELECT d.lane, d.id, d.topic, d.key, d.key_hash, d.type, d.content_type, d.payload, d.headers, d.created_at, d.revision,
        1 + (SELECT max(o.replay) FROM "Odd ""x"""."order_done" AS o WHERE o.id = d.id)
    FROM batch AS d
    WHERE (SELECT true FROM "Odd ""x"""."order" AS r WHERE r.id = d.id LIMIT 1) IS NULL
        AND (SELECT true FROM "Odd ""x"""."order_parked" AS p WHERE p.id = d.id LIMIT 1) IS NULL
    ORDER BY d.done_at, d.pos
    ON CONFLICT (id) DO NOTHING

