-- step 1: the outbox --
-- The outbox, version 1.
--
-- A message moves between three tables: ready (to be published), parked (waits, or needs an
-- operator) and done (published, discarded or expired). The schema, if it is named, exists
-- before this file runs. `outbox schema --grants` prints the privileges that each role needs.
--
-- Text is compared byte by byte (collation C), and headers are text, not json:
-- what a producer stores comes back unchanged.

-- ready: messages to publish. Producers insert rows and relays delete them. Relays also
-- insert delayed messages that are due, and operators replay and discard.
CREATE TABLE "Odd ""x"""."order" (
    -- When the message became ready: its insert, its surfacing, its replay. Before seq,
    -- so that a transaction has its number when it is given a seq, and whoever looks for
    -- those that may still insert one below finds it.
    ready_at     timestamptz NOT NULL DEFAULT CASE WHEN txid_current() > 0 THEN clock_timestamp() END,
    -- The order within a lane. Assigned here and nowhere else; a cache above 1
    -- would hand out numbers out of order.
    seq          bigint      GENERATED ALWAYS AS IDENTITY (CACHE 1),
    -- The first 8 bytes of SHA-256 of the key, big-endian, signed.
    key_hash     bigint,
    created_at   timestamptz NOT NULL DEFAULT clock_timestamp(),
    -- The producer's version of what the key names; optional.
    revision     bigint,
    id           uuid        NOT NULL,
    lane         integer     NOT NULL,
    -- How often an operator replayed the message.
    replay       integer     NOT NULL DEFAULT 0,
    topic        text        COLLATE "C" NOT NULL,
    key          text        COLLATE "C",
    type         text        COLLATE "C" NOT NULL,
    content_type text        COLLATE "C" NOT NULL DEFAULT 'application/json',
    headers      text        COLLATE "C" NOT NULL DEFAULT '{}',
    payload      bytea,
    -- The only order messages are read in.
    PRIMARY KEY (lane, seq),
    -- The same message twice is an error in the producer's transaction.
    CONSTRAINT "order_id" UNIQUE (id),
    CONSTRAINT "order_key_has_hash" CHECK ((key IS NULL) = (key_hash IS NULL)),
    -- 'infinity' is a time that no program could read.
    CONSTRAINT "order_times" CHECK (isfinite(created_at) AND isfinite(ready_at)),
    -- Refuses a producer that counts the lanes differently.
    CONSTRAINT "order_lane_fits" CHECK (lane BETWEEN 0 AND 11 - 1 AND (key_hash IS NULL OR
        lane = (key_hash % 11 + 11 + CASE WHEN key_hash < 0 THEN 5 ELSE 0 END) % 11))
) WITH (
    -- Every message dies here. Vacuum by count, not by a share of a table that is nearly
    -- always empty, and without pauses: it is soon done. The fill factor stays at 100,
    -- because only a repair by migrate updates rows.
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 5000,
    autovacuum_vacuum_cost_delay = 0,
    toast.autovacuum_vacuum_scale_factor = 0,
    toast.autovacuum_vacuum_threshold = 5000,
    toast.autovacuum_vacuum_cost_delay = 0
);

-- parked: messages that wait for a time (scheduled, retry), for the row before
-- them (held) or for a person (dead).
CREATE TABLE "Odd ""x"""."order_parked" (
    -- Names a parked row.
    pos          bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    -- The place in the order; a scheduled message has none before it is due.
    seq          bigint,
    key_hash     bigint,
    created_at   timestamptz NOT NULL DEFAULT clock_timestamp(),
    -- When a scheduled or retry message is due. From the year 2110 on, it waits for a pause
    -- or a rate limit.
    available_at timestamptz,
    parked_at    timestamptz NOT NULL DEFAULT clock_timestamp(),
    revision     bigint,
    id           uuid        NOT NULL,
    lane         integer     NOT NULL,
    replay       integer     NOT NULL DEFAULT 0,
    -- Publish attempts that failed.
    attempts     integer     NOT NULL DEFAULT 0,
    -- This row holds back the newer messages of its key.
    blocking     boolean     NOT NULL DEFAULT false,
    state        text        COLLATE "C" NOT NULL DEFAULT 'scheduled',
    topic        text        COLLATE "C" NOT NULL,
    key          text        COLLATE "C",
    type         text        COLLATE "C" NOT NULL,
    content_type text        COLLATE "C" NOT NULL DEFAULT 'application/json',
    headers      text        COLLATE "C" NOT NULL DEFAULT '{}',
    -- The last error.
    reason       text        COLLATE "C",
    payload      bytea,
    CONSTRAINT "order_parked_state" CHECK (state IN ('scheduled', 'retry', 'held', 'dead')),
    CONSTRAINT "order_parked_due" CHECK ((state IN ('scheduled', 'retry')) = (available_at IS NOT NULL)),
    CONSTRAINT "order_parked_order" CHECK (state = 'scheduled' OR seq IS NOT NULL),
    CONSTRAINT "order_parked_head" CHECK (NOT blocking OR (key_hash IS NOT NULL AND state IN ('retry', 'dead'))),
    CONSTRAINT "order_parked_held" CHECK (state <> 'held' OR key_hash IS NOT NULL),
    CONSTRAINT "order_parked_times" CHECK (isfinite(created_at) AND isfinite(available_at) AND isfinite(parked_at)),
    CONSTRAINT "order_parked_key_has_hash" CHECK ((key IS NULL) = (key_hash IS NULL)),
    CONSTRAINT "order_parked_lane_fits" CHECK (lane BETWEEN 0 AND 11 - 1 AND (key_hash IS NULL OR
        lane = (key_hash % 11 + 11 + CASE WHEN key_hash < 0 THEN 5 ELSE 0 END) % 11))
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 5000,
    autovacuum_vacuum_cost_delay = 0
);

-- What is due in a lane, by state; held and dead rows stand in it without a
-- time, so that they can be counted by state.
CREATE INDEX "order_parked_due_at" ON "Odd ""x"""."order_parked" (lane, state, available_at);
-- The blocked keys, one entry a key.
CREATE INDEX "order_parked_blocked" ON "Odd ""x"""."order_parked" (lane, key_hash, seq) WHERE blocking;
-- The rows of a key; by state, so that the first held one is found at once.
CREATE INDEX "order_parked_key" ON "Odd ""x"""."order_parked" (lane, key_hash, state, seq);
-- For operators. Not unique: a parked message may share its id with another.
CREATE INDEX "order_parked_id" ON "Odd ""x"""."order_parked" (id);
-- The same delayed message twice is an error in the producer's transaction.
CREATE UNIQUE INDEX "order_parked_scheduled_id" ON "Odd ""x"""."order_parked" (id) WHERE state = 'scheduled';

-- done: published, discarded and expired messages, kept for the retention period. An expired
-- message has the outcome discarded. Rows are added in order of time and removed from the old
-- end.
CREATE TABLE "Odd ""x"""."order_done" (
    done_at      timestamptz NOT NULL DEFAULT clock_timestamp(),
    pos          bigint      GENERATED ALWAYS AS IDENTITY,
    seq          bigint,
    key_hash     bigint,
    created_at   timestamptz NOT NULL,
    revision     bigint,
    id           uuid        NOT NULL,
    lane         integer     NOT NULL,
    replay       integer     NOT NULL,
    -- Publish attempts, the successful one included.
    attempts     integer     NOT NULL,
    outcome      text        COLLATE "C" NOT NULL CHECK (outcome IN ('published', 'discarded')),
    topic        text        COLLATE "C" NOT NULL,
    key          text        COLLATE "C",
    type         text        COLLATE "C" NOT NULL,
    content_type text        COLLATE "C" NOT NULL,
    headers      text        COLLATE "C" NOT NULL,
    reason       text        COLLATE "C",
    payload      bytea,
    -- Begins with the time, so that the table can be partitioned by it.
    PRIMARY KEY (done_at, pos)
);

-- For replay by id. Not unique: a replayed message is done twice.
CREATE INDEX "order_done_id" ON "Odd ""x"""."order_done" (id);

-- lane: who may change a lane, until when. The epoch is the fence: whoever
-- writes for a lane locks its row and finds the epoch unchanged, or writes
-- nothing.
CREATE TABLE "Odd ""x"""."order_lane" (
    lane        integer     PRIMARY KEY,
    epoch       bigint      NOT NULL DEFAULT 0,
    owner       text        COLLATE "C" NOT NULL DEFAULT '',
    lease_until timestamptz NOT NULL DEFAULT 'epoch',
    served_at   timestamptz NOT NULL DEFAULT 'epoch'
) WITH (
    -- Updated at every settle, in columns without an index: with room on the
    -- page the new version stays there (HOT) and the old one is soon reused.
    fillfactor = 50,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 1000,
    autovacuum_vacuum_cost_delay = 0
);

-- inbox: the ids of the messages that each consumer has received or handled, and its notes
-- about them.
CREATE TABLE "Odd ""x"""."order_inbox" (
    consumer    text        COLLATE "C" NOT NULL,
    message_id  text        COLLATE "C" NOT NULL,
    recorded_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (consumer, message_id)
);

-- For the purge.
CREATE INDEX "order_inbox_recorded_at" ON "Odd ""x"""."order_inbox" (recorded_at);

-- meta: one row.
CREATE TABLE "Odd ""x"""."order_meta" (
    one      boolean     PRIMARY KEY DEFAULT true CHECK (one),
    -- The version of this schema, up to 3. Later versions are in the column step.
    version  integer     NOT NULL,
    -- The number of lanes, the same in the checks above.
    lanes    integer     NOT NULL,
    -- When done was last purged.
    purge_at timestamptz NOT NULL DEFAULT 'epoch'
);

INSERT INTO "Odd ""x"""."order_lane" (lane) SELECT generate_series(0, 11 - 1);
INSERT INTO "Odd ""x"""."order_meta" (version, lanes) VALUES (1, 11);

-- Large payloads cost far less with lz4 than with the default, pglz. A server before
-- version 14, or built without lz4, does without. Partitions of done inherit the setting.
-- The block is one line, because migration tools end a statement at a line's last semicolon.
DO $do$ BEGIN EXECUTE $lz4$ALTER TABLE "Odd ""x"""."order" ALTER payload SET COMPRESSION lz4; ALTER TABLE "Odd ""x"""."order_parked" ALTER payload SET COMPRESSION lz4; ALTER TABLE "Odd ""x"""."order_done" ALTER payload SET COMPRESSION lz4$lz4$; EXCEPTION WHEN syntax_error OR feature_not_supported THEN NULL; END $do$;

-- Supabase grants each new table to the roles of its public API. This takes that back, if they exist.
DO $do$ BEGIN EXECUTE (
    SELECT coalesce(string_agg('REVOKE ALL ON ' || c.oid::regclass::text || ' FROM ' || r.rolname, chr(59)), '')
    FROM pg_catalog.pg_class AS c, pg_catalog.pg_roles AS r, (SELECT ARRAY[E'"Odd ""x"""."order"'::regclass, E'"Odd ""x"""."order_parked"'::regclass, E'"Odd ""x"""."order_done"'::regclass, E'"Odd ""x"""."order_lane"'::regclass, E'"Odd ""x"""."order_inbox"'::regclass, E'"Odd ""x"""."order_meta"'::regclass]::oid[]) AS t (tables)
    WHERE r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner AND c.relkind IN ('r', 'p', 'S')
      AND c.oid = ANY (tables || ARRAY(SELECT objid FROM pg_catalog.pg_depend WHERE refobjid = ANY (tables) AND refclassid = 'pg_catalog.pg_class'::regclass AND classid = refclassid))
); END $do$;

-- step 2: revisions --
-- The outbox, version 2: revisions, which count the messages of every key.
--
-- Both tables stay empty unless an outbox or an inbox uses revisions. A key is its hash and
-- its exact bytes. Afterwards, run the output of `outbox schema --grants` again.

-- revision: the last revision of a key. A producer's transaction updates the row, and
-- so producers of one key take turns.
CREATE TABLE "Odd ""x"""."order_revision" (
    key_hash bigint NOT NULL,
    revision bigint NOT NULL CHECK (revision >= 0),
    key      text   COLLATE "C" NOT NULL,
    PRIMARY KEY (key_hash, key)
) WITH (
    -- Updated in a column without an index: with room on the page the new version
    -- stays there (HOT) and the old one is soon reused.
    fillfactor = 80,
    autovacuum_vacuum_cost_delay = 0
);

-- progress: the last revision of a key that a consumer has handled.
CREATE TABLE "Odd ""x"""."order_progress" (
    key_hash bigint NOT NULL,
    revision bigint NOT NULL CHECK (revision >= 0),
    consumer text   COLLATE "C" NOT NULL,
    key      text   COLLATE "C" NOT NULL,
    PRIMARY KEY (consumer, key_hash, key)
) WITH (
    fillfactor = 80,
    autovacuum_vacuum_cost_delay = 0
);

UPDATE "Odd ""x"""."order_meta" SET version = 2;

-- Supabase grants each new table to the roles of its public API. This takes that back, if they exist.
DO $do$ BEGIN EXECUTE (
    SELECT coalesce(string_agg('REVOKE ALL ON ' || c.oid::regclass::text || ' FROM ' || r.rolname, chr(59)), '')
    FROM pg_catalog.pg_class AS c, pg_catalog.pg_roles AS r, (SELECT ARRAY[E'"Odd ""x"""."order_revision"'::regclass, E'"Odd ""x"""."order_progress"'::regclass]::oid[]) AS t (tables)
    WHERE r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner AND c.relkind IN ('r', 'p', 'S')
      AND c.oid = ANY (tables || ARRAY(SELECT objid FROM pg_catalog.pg_depend WHERE refobjid = ANY (tables) AND refclassid = 'pg_catalog.pg_class'::regclass AND classid = refclassid))
); END $do$;

-- step 3: the audit --
-- The outbox, version 3: the audit, which keeps what operators did.
--
-- The outbox never changes or deletes these rows, so delete old ones yourself. Afterwards,
-- run the output of `outbox schema --grants` again.

-- audit: an action has two rows with one id, that it begins and how it ended.
CREATE TABLE "Odd ""x"""."order_audit" (
    pos        bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    written_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    id         uuid        NOT NULL,
    -- The second row.
    ended      boolean     NOT NULL,
    who        text        COLLATE "C" NOT NULL,
    action     text        COLLATE "C" NOT NULL,
    -- Which messages were meant.
    selection  text        COLLATE "C" NOT NULL,
    -- The reason that was given.
    why        text        COLLATE "C" NOT NULL,
    -- How many messages were changed, and what ended the action early; of the second row.
    changed    bigint,
    failure    text        COLLATE "C",
    CONSTRAINT "order_audit_id" UNIQUE (id, ended),
    CONSTRAINT "order_audit_ends" CHECK (ended = (changed IS NOT NULL))
);

UPDATE "Odd ""x"""."order_meta" SET version = 3;

-- Supabase grants each new table to the roles of its public API. This takes that back, if they exist.
DO $do$ BEGIN EXECUTE (
    SELECT coalesce(string_agg('REVOKE ALL ON ' || c.oid::regclass::text || ' FROM ' || r.rolname, chr(59)), '')
    FROM pg_catalog.pg_class AS c, pg_catalog.pg_roles AS r, (SELECT ARRAY[E'"Odd ""x"""."order_audit"'::regclass]::oid[]) AS t (tables)
    WHERE r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner AND c.relkind IN ('r', 'p', 'S')
      AND c.oid = ANY (tables || ARRAY(SELECT objid FROM pg_catalog.pg_depend WHERE refobjid = ANY (tables) AND refclassid = 'pg_catalog.pg_class'::regclass AND classid = refclassid))
); END $do$;

-- step 4: running relays --
-- The outbox, version 4: the list of running relays.
--
-- Afterwards, apply the output of `outbox schema --grants` again.

-- relay: one row for each running relay. Status lists them, a pause waits for them, and
-- relays read them to find each other.
CREATE TABLE "Odd ""x"""."order_relay" (
    owner      text        COLLATE "C" PRIMARY KEY,
    seen_at    timestamptz NOT NULL,
    expires_at timestamptz NOT NULL
);

-- From here on, step is the version of the schema, and version is the oldest one that
-- a program may know and still run on it.
ALTER TABLE "Odd ""x"""."order_meta" ADD COLUMN step integer;
UPDATE "Odd ""x"""."order_meta" SET step = 4;

-- Supabase grants each new table to the roles of its public API. This takes that back, if they exist.
DO $do$ BEGIN EXECUTE (
    SELECT coalesce(string_agg('REVOKE ALL ON ' || c.oid::regclass::text || ' FROM ' || r.rolname, chr(59)), '')
    FROM pg_catalog.pg_class AS c, pg_catalog.pg_roles AS r, (SELECT ARRAY[E'"Odd ""x"""."order_relay"'::regclass]::oid[]) AS t (tables)
    WHERE r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner AND c.relkind IN ('r', 'p', 'S')
      AND c.oid = ANY (tables || ARRAY(SELECT objid FROM pg_catalog.pg_depend WHERE refobjid = ANY (tables) AND refclassid = 'pg_catalog.pg_class'::regclass AND classid = refclassid))
); END $do$;

-- step 5: identity --
-- The outbox, version 5: its identity.

-- outbox_id tells this outbox from all others. The default comes second, or the server
-- would rewrite the table and older snapshots would find it empty. gen_random_uuid needs
-- PostgreSQL 13.
ALTER TABLE "Odd ""x"""."order_meta" ADD COLUMN IF NOT EXISTS outbox_id uuid;
ALTER TABLE "Odd ""x"""."order_meta" ALTER COLUMN outbox_id SET DEFAULT md5(random()::text || clock_timestamp()::text)::uuid;
-- This sets the default in the existing row. Citus would refuse that in an UPDATE.
INSERT INTO "Odd ""x"""."order_meta" (version, lanes) SELECT version, lanes FROM "Odd ""x"""."order_meta" WHERE outbox_id IS NULL
ON CONFLICT (one) DO UPDATE SET outbox_id = excluded.outbox_id;
UPDATE "Odd ""x"""."order_meta" SET step = 5;

-- step 6: receivers --
-- The outbox, version 6: the reports of consumers.
--
-- Afterwards, apply the output of `outbox schema --grants` again.

-- receiver: the last report of each consumer instance, as JSON. Status shows the reports.
-- Consumers read them to count their instances, and to recall where they started and what
-- they have read.
CREATE TABLE IF NOT EXISTS "Odd ""x"""."order_receiver" (
    owner   text        COLLATE "C" PRIMARY KEY,
    report  text        NOT NULL,
    seen_at timestamptz NOT NULL
);

UPDATE "Odd ""x"""."order_meta" SET step = 6;

-- Supabase grants each new table to the roles of its public API. This takes that back, if they exist.
DO $do$ BEGIN EXECUTE (
    SELECT coalesce(string_agg('REVOKE ALL ON ' || c.oid::regclass::text || ' FROM ' || r.rolname, chr(59)), '')
    FROM pg_catalog.pg_class AS c, pg_catalog.pg_roles AS r, (SELECT ARRAY[E'"Odd ""x"""."order_receiver"'::regclass]::oid[]) AS t (tables)
    WHERE r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner AND c.relkind IN ('r', 'p', 'S')
      AND c.oid = ANY (tables || ARRAY(SELECT objid FROM pg_catalog.pg_depend WHERE refobjid = ANY (tables) AND refclassid = 'pg_catalog.pg_class'::regclass AND classid = refclassid))
); END $do$;

-- step 7: controls --
-- The outbox, version 7: pauses, rate limits, TTLs and consumers' positions.
--
-- Afterwards, apply the output of `outbox schema --grants` again.

-- control: pauses, rate limits and TTLs, the relays' confirmations and warnings, and a
-- consumer's name and positions in its broker. A row changes only if its number is still the
-- one that was read.
CREATE TABLE IF NOT EXISTS "Odd ""x"""."order_control" (
    kind   text   COLLATE "C" NOT NULL,
    name   text   COLLATE "C" NOT NULL,
    number bigint NOT NULL,
    value  text   NOT NULL,
    PRIMARY KEY (kind, name)
) WITH (
    -- Every poll reads the table, and a rate limit updates it about ten times a second. See
    -- lane.
    fillfactor = 50,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 1000,
    autovacuum_vacuum_cost_delay = 0
);

UPDATE "Odd ""x"""."order_meta" SET step = 7;

-- Supabase grants each new table to the roles of its public API. This takes that back, if they exist.
DO $do$ BEGIN EXECUTE (
    SELECT coalesce(string_agg('REVOKE ALL ON ' || c.oid::regclass::text || ' FROM ' || r.rolname, chr(59)), '')
    FROM pg_catalog.pg_class AS c, pg_catalog.pg_roles AS r, (SELECT ARRAY[E'"Odd ""x"""."order_control"'::regclass]::oid[]) AS t (tables)
    WHERE r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner AND c.relkind IN ('r', 'p', 'S')
      AND c.oid = ANY (tables || ARRAY(SELECT objid FROM pg_catalog.pg_depend WHERE refobjid = ANY (tables) AND refclassid = 'pg_catalog.pg_class'::regclass AND classid = refclassid))
); END $do$;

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
            CASE WHEN $4::bigint IN (0, (SELECT ((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode($4::bigint & 4294967295)::bigint) << 32 | ($4::bigint & 4294967295))) THEN coalesce(($3::bigint[])[l.lane + 1], 0) ELSE 0 END
        ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
ORDER BY CASE WHEN l.served_at <= statement_timestamp() THEN l.served_at ELSE 'epoch' END, l.lane
LIMIT (SELECT $2::bigint WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)))
UNION ALL
SELECT -1, coalesce(sum(number), 0)::bigint, false, false FROM "Odd ""x"""."order_control" WHERE kind = 'rule'

-- lastSeq --
SELECT coalesce((
    SELECT pg_sequence_last_value(seqrelid) FROM pg_catalog.pg_sequence
    WHERE seqrelid = counter AND seqcache = 1), 0), coalesce(((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode(counter::bigint)::bigint) << 32 | (counter::bigint), 1)
FROM CAST(pg_get_serial_sequence(pg_typeof(NULL::"Odd ""x"""."order")::text, 'seq')::regclass AS oid) AS counter

-- horizon --
SELECT s.xmax + ((age('3'::xid)::bigint + 3 - s.xmax) & 4294967295), s.xmin, coalesce(((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode($2::bigint & 4294967295)::bigint) << 32 | ($2::bigint & 4294967295), 1), o.seq
FROM (SELECT txid_snapshot_xmin(txid_current_snapshot()) AS xmin, txid_snapshot_xmax(txid_current_snapshot()) AS xmax) AS s,
    (SELECT coalesce(min((SELECT r.seq FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1) WHERE r.lane = l.lane AND r.seq > coalesce(($1::bigint[])[l.lane + 1], 0)
        ORDER BY r.lane, r.seq LIMIT 1)), 0) AS seq
     FROM "Odd ""x"""."order_lane" AS l) AS o
WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)

-- pending --
SELECT
    coalesce(bool_or(
        (SELECT r.seq FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1) WHERE r.lane = l.lane
         ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
     OR ((SELECT p.pos FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'retry'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL
    OR (SELECT p.pos FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'scheduled'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL)), false) AS work,
    coalesce(bool_or(l.lease_until > statement_timestamp() AND l.owner NOT IN ('', $1::text)), false) AS held
FROM "Odd ""x"""."order_lane" AS l
WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)

-- oldestWriter --
WITH locks AS MATERIALIZED (
    SELECT virtualtransaction, transactionid, database, relation, mode FROM pg_catalog.pg_locks
    WHERE granted AND mode IN ('ExclusiveLock', 'RowExclusiveLock')
)
SELECT (
    SELECT transactionid::text::bigint FROM locks
    WHERE transactionid IS NOT NULL AND virtualtransaction = ANY (ARRAY(
        SELECT virtualtransaction FROM locks
        WHERE relation = (SELECT pg_typeof(NULL::"Odd ""x"""."order")::text::regclass)
          AND database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())))
    ORDER BY age(locks.transactionid) DESC LIMIT 1), coalesce(((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode(counter::bigint)::bigint) << 32 | (counter::bigint), 1)
FROM CAST(pg_get_serial_sequence(pg_typeof(NULL::"Odd ""x"""."order")::text, 'seq')::regclass AS oid) AS counter

-- oldTransactions --
SELECT t.id::text::bigint, t.name, t.remedy
FROM (
    SELECT backend_xid, xact_start, format('the transaction of process %s (user %s, application "%s")', pid, usename, application_name),
        format('SELECT pg_terminate_backend(%s)', pid)
    FROM pg_catalog.pg_stat_activity WHERE backend_xid IS NOT NULL
    UNION ALL
    SELECT transaction, prepared, format('a prepared transaction of user %s', owner), format('ROLLBACK PREPARED %L', gid)
    FROM pg_catalog.pg_prepared_xacts
) AS t (id, began, name, remedy)
WHERE coalesce(t.began < statement_timestamp() - interval '10 seconds', age(t.id) > (
    SELECT age(d.xmin) FROM "Odd ""x"""."order_done" AS d, generate_subscripts('{1}'::int[], 1)
    WHERE d.done_at BETWEEN statement_timestamp() - interval '1 hour' AND statement_timestamp() - interval '10 seconds'
    ORDER BY d.done_at DESC LIMIT 1))
ORDER BY age(t.id) DESC

-- claim --
UPDATE "Odd ""x"""."order_lane"
SET owner = $2::text, epoch = epoch + 1, served_at = clock_timestamp(),
    lease_until = clock_timestamp() + $3::bigint * interval '1 microsecond'
WHERE lane = (
    SELECT lane FROM "Odd ""x"""."order_lane"
    WHERE lane = $1::int AND (lease_until <= clock_timestamp() OR owner = $2::text OR owner = '')
    FOR UPDATE SKIP LOCKED)
RETURNING epoch

-- extend --
UPDATE "Odd ""x"""."order_lane"
SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond'
WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint

-- release --
UPDATE "Odd ""x"""."order_lane"
SET owner = '', lease_until = 'epoch'
WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
  AND set_config('synchronous_commit', 'off', true) = 'off'

-- insert --
INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
SELECT $1::int, $2::text::uuid, $3::text, $4::text, $5::bigint, $6::text, $7::text, $8::bytea, $9::text, $10::bigint, $11::int
RETURNING 1

-- insertMany --
INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
SELECT m.lane, m.id::uuid, m.topic, m.key, m.key_hash, m.type, m.content_type, m.payload, m.headers, m.revision, m.replay
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[])
    WITH ORDINALITY AS m(lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay, place)
ORDER BY m.place
RETURNING 1

-- schedule --
INSERT INTO "Odd ""x"""."order_parked" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay, state, available_at)
SELECT m.lane, m.id::uuid, m.topic, m.key, m.key_hash, m.type, m.content_type, m.payload, m.headers, m.revision, m.replay,
    'scheduled', clock_timestamp() + m.delay * interval '1 microsecond'
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[], $12::bigint[])
    WITH ORDINALITY AS m(lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay, delay, place)
ORDER BY m.place
RETURNING 1

-- surfaceDue --
SELECT
    EXISTS (SELECT FROM "Odd ""x"""."order_lane" WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint),
    (SELECT p.pos FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = $1::int AND p.state = 'scheduled'
        AND p.available_at <= statement_timestamp() ORDER BY p.available_at LIMIT 1) IS NOT NULL
WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)

-- surface --
WITH fence AS MATERIALIZED (
    SELECT lane FROM "Odd ""x"""."order_lane" WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint FOR UPDATE
), due AS (
    DELETE FROM "Odd ""x"""."order_parked"
    WHERE pos = ANY (ARRAY(
        SELECT p.pos FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
        WHERE p.lane = $1::int AND p.state = 'scheduled' AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at, p.pos LIMIT $4::bigint
        FOR UPDATE SKIP LOCKED))
      AND EXISTS (SELECT FROM fence)
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, pos, available_at
), moved AS (
    INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay)
    SELECT lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
    FROM due ORDER BY available_at, pos
    ON CONFLICT (id) DO NOTHING
    RETURNING id
), refused AS (
    INSERT INTO "Odd ""x"""."order_parked" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state, reason)
    SELECT lane, nextval(pg_get_serial_sequence($5::text, 'seq')::regclass),
        id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 'dead', $6::text
    FROM (SELECT due.* FROM due WHERE id NOT IN (SELECT id FROM moved) ORDER BY available_at, pos) AS twice
)
SELECT (SELECT count(*) FROM moved), EXISTS (SELECT FROM fence)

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
          AND r.seq > (SELECT CASE WHEN $5::bigint IN (0, ((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode($5::bigint & 4294967295)::bigint) << 32 | ($5::bigint & 4294967295)) THEN $2::bigint ELSE 0 END)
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
          AND r.seq > (SELECT CASE WHEN $5::bigint IN (0, ((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode($5::bigint & 4294967295)::bigint) << 32 | ($5::bigint & 4294967295)) THEN $2::bigint ELSE 0 END)
        ORDER BY r.seq LIMIT 200000) AS m
    ORDER BY m.seq
    LIMIT (SELECT $3::bigint WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL))
) AS b
ORDER BY b.seq

-- due --
WITH head AS MATERIALIZED ((
    SELECT p.seq, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.payload, p.headers,
        p.created_at, p.revision, p.replay, p.pos, p.attempts, p.reason, p.available_at, p.blocking,
        octet_length(p.headers) + coalesce(octet_length(p.payload), 0) AS size FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
    WHERE p.lane = $1::int AND p.state = 'retry' AND p.available_at <= statement_timestamp()
      AND (p.key_hash IN (SELECT unnest($4::bigint[]))) IS NOT TRUE
      AND (p.topic IN (SELECT unnest($5::text[]))) IS NOT TRUE
      AND ((p.topic, p.type) IN (SELECT unnest($6::text[]), unnest($7::text[]))) IS NOT TRUE
    ORDER BY p.available_at
    LIMIT $2::bigint
) UNION ALL (
    SELECT p.seq, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.payload, p.headers,
        p.created_at, p.revision, p.replay, p.pos, p.attempts, p.reason, p.available_at, p.blocking,
        octet_length(p.headers) + coalesce(octet_length(p.payload), 0) AS size FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
    WHERE p.lane = $1::int AND p.state = 'retry'
      AND p.available_at >= (SELECT to_timestamp($9::bigint)) AND p.available_at < (SELECT to_timestamp($10::bigint))
      AND (p.key_hash IN (SELECT unnest($4::bigint[]))) IS NOT TRUE
    ORDER BY p.available_at
    LIMIT $2::bigint
)), share AS MATERIALIZED (
    SELECT greatest($8::bigint, ($2::bigint - count(*)) / greatest(1, count(*) FILTER (WHERE blocking OR $8::bigint > 0))) AS each
    FROM (SELECT blocking FROM head LIMIT $2::bigint / ($8::bigint + 1) + 1) AS h
)
SELECT seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay,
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
                SELECT p.seq, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.payload, p.headers,
        p.created_at, p.revision, p.replay, p.pos, p.attempts, p.reason, p.available_at, p.blocking,
        octet_length(p.headers) + coalesce(octet_length(p.payload), 0) AS size FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
                WHERE p.lane = $1::int AND p.key_hash = h.key_hash AND p.state = 'held'
                ORDER BY p.seq LIMIT $2::bigint) AS held
            LIMIT (SELECT each FROM share)) AS few
        WHERE h.blocking AND few.seq < coalesce((
            SELECT n.seq FROM "Odd ""x"""."order_parked" AS n, generate_subscripts('{1}'::int[], 1)
            WHERE n.lane = $1::int AND n.key_hash = h.key_hash AND n.blocking AND n.pos <> h.pos
            ORDER BY n.seq LIMIT 1), 9223372036854775807)
    ) AS run
    LIMIT $2::bigint
) AS r
WHERE before < $3::bigint AND (SELECT (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL))

-- settle --
WITH fence AS (
    UPDATE "Odd ""x"""."order_lane"
    SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond', served_at = clock_timestamp()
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
    SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond', served_at = clock_timestamp()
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
    WHERE m.lane = $1::int AND m.seq > CASE WHEN $5::bigint IN (0, ((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode($5::bigint & 4294967295)::bigint) << 32 | ($5::bigint & 4294967295)) THEN $2::bigint ELSE 0 END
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
          AND m.seq > CASE WHEN $3::bigint IN (0, (SELECT ((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(E'"Odd ""x"""."order_lane"'::regclass))
    + pg_relation_filenode($3::bigint & 4294967295)::bigint) << 32 | ($3::bigint & 4294967295))) THEN coalesce(($2::bigint[])[l.lane + 1], 0) ELSE 0 END
          AND (m.id = ANY (($5::uuid[])[width_bucket(m.seq - 1, $4::bigint[]) + 1 : width_bucket(m.seq, $4::bigint[])])) IS NOT TRUE
        ORDER BY m.seq LIMIT l.most
    ) AS r
    LIMIT 250
) AS b

-- settleRound --
WITH fence AS (
    UPDATE "Odd ""x"""."order_lane"
    SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond', served_at = clock_timestamp()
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
    SET lease_until = clock_timestamp() + $4::bigint * interval '1 microsecond', served_at = clock_timestamp()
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

-- publishParked --
DELETE FROM "Odd ""x"""."order_parked"
WHERE pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
RETURNING key_hash

-- publishParkedArchive --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order_parked"
    WHERE pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, pos, attempts, reason
), copied AS (
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts + 1, 'published', reason
    FROM gone ORDER BY seq, pos
)
SELECT key_hash FROM gone

-- fail --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY (ARRAY(SELECT unnest($3::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
), copied AS (
    INSERT INTO "Odd ""x"""."order_parked" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay,
        attempts, reason, blocking, state, available_at)
    SELECT g.lane, g.seq, g.id, g.topic, g.key, g.key_hash, g.type, g.content_type, g.payload, g.headers, g.created_at, g.revision, g.replay,
        f.attempts, f.reason, f.blocking AND g.key_hash IS NOT NULL,
        CASE WHEN f.dead THEN 'dead' ELSE 'retry' END,
        CASE WHEN NOT f.dead THEN clock_timestamp() + f.delay * interval '1 microsecond' END
    FROM gone AS g, LATERAL (SELECT ($4::int[])[nth] AS attempts, ($5::bool[])[nth] AS dead, ($6::bigint[])[nth] AS delay,
            ($7::bool[])[nth] AS blocking, ($8::text[])[nth] AS reason
            FROM array_position($3::uuid[], g.id, width_bucket(g.seq - 1, $2::bigint[]) + 1) AS nth) AS f
    ORDER BY g.seq
)
SELECT key_hash FROM gone

-- failParked --
UPDATE "Odd ""x"""."order_parked" AS p
SET parked_at = clock_timestamp(), (attempts, reason, blocking, state, available_at) = (
    SELECT f.attempts, f.reason, f.blocking AND p.key_hash IS NOT NULL,
        CASE WHEN f.dead THEN 'dead' ELSE 'retry' END,
        CASE WHEN NOT f.dead THEN clock_timestamp() + f.delay * interval '1 microsecond' END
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
), copied AS (
    INSERT INTO "Odd ""x"""."order_parked" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 'held'
    FROM gone ORDER BY seq
)
SELECT key_hash FROM gone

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
    SET state = 'retry', blocking = true, available_at = clock_timestamp()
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

-- stats --
SELECT counts.* FROM (SELECT
    (SELECT count(*) FROM (SELECT FROM "Odd ""x"""."order_lane" AS l CROSS JOIN LATERAL (
        SELECT FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1) WHERE r.lane = l.lane ORDER BY r.seq LIMIT n.most) AS s LIMIT n.most) AS c),
    (SELECT count(*) FROM (SELECT FROM "Odd ""x"""."order_lane" AS l CROSS JOIN LATERAL (
        SELECT FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'scheduled'
        ORDER BY p.available_at LIMIT n.most) AS s LIMIT n.most) AS c),
    (SELECT count(*) FROM (SELECT FROM "Odd ""x"""."order_lane" AS l CROSS JOIN LATERAL (
        SELECT FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < timestamptz '2110-01-01 00:00:00+00'
        ORDER BY p.available_at LIMIT n.most) AS s LIMIT n.most) AS c),
    (SELECT count(*) FROM (SELECT FROM "Odd ""x"""."order_lane" AS l CROSS JOIN LATERAL (
        SELECT FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'held'
        ORDER BY p.available_at LIMIT n.most) AS s LIMIT n.most) AS c),
    (SELECT count(*) FROM (SELECT FROM "Odd ""x"""."order_lane" AS l CROSS JOIN LATERAL (
        SELECT FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'dead'
        ORDER BY p.available_at LIMIT n.most) AS s LIMIT n.most) AS c),
    (SELECT count(*) FROM (SELECT FROM "Odd ""x"""."order_lane" AS l CROSS JOIN LATERAL (
        SELECT p.key_hash, lag(p.key_hash) OVER (ORDER BY p.key_hash, p.seq ROWS CURRENT ROW) AS previous
        FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.blocking) AS b
        WHERE b.key_hash IS DISTINCT FROM b.previous LIMIT n.most) AS c),
    (SELECT coalesce((extract(epoch FROM statement_timestamp() - min(o.since)) * 1000000)::bigint, 0)
     FROM "Odd ""x"""."order_lane" AS l
     CROSS JOIN LATERAL (
        (SELECT r.ready_at AS since FROM "Odd ""x"""."order" AS r, generate_subscripts('{1}'::int[], 1) WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT 1)
        UNION ALL
        (SELECT p.available_at FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'retry'
           AND p.available_at <= statement_timestamp()
         ORDER BY p.available_at LIMIT 1)) AS o),
    (SELECT count(*) FROM "Odd ""x"""."order_lane" WHERE owner <> '' AND lease_until > statement_timestamp()),
    (SELECT count(*) FROM "Odd ""x"""."order_lane" WHERE owner <> '' AND lease_until <= statement_timestamp()),
    (SELECT count(*) FROM "Odd ""x"""."order_lane"),
    (SELECT count(*) FROM (SELECT FROM "Odd ""x"""."order_lane" AS l CROSS JOIN LATERAL (
        SELECT FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1) WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at >= timestamptz '2110-01-01 00:00:00+00'
        ORDER BY p.available_at LIMIT n.most) AS s LIMIT n.most) AS c)
    FROM (SELECT $1::bigint AS most OFFSET 0) AS n OFFSET 0
) AS counts (ready, scheduled, retry, held, dead, blocked, oldest, leased, expired, lanes, shelved),
    generate_subscripts('{1}'::int[], 1) AS t1, generate_subscripts('{1}'::int[], 1) AS t2, generate_subscripts('{1}'::int[], 1) AS t3
LIMIT 1

-- lockLane --
SELECT lane FROM "Odd ""x"""."order_lane" WHERE lane = $1::int FOR UPDATE

-- clock --
SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint

-- discardReady --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY (ARRAY(SELECT unnest($3::text[]::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::text[]::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
), copied AS (
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 0, 'discarded'
    FROM gone ORDER BY seq
)
SELECT key_hash FROM gone

-- edit --
UPDATE "Odd ""x"""."order_parked" AS p
SET headers = ($2::text[])[array_position($1::bigint[], p.pos)], payload = ($3::bytea[])[array_position($1::bigint[], p.pos)]
WHERE p.pos = ANY (ARRAY(SELECT unnest($1::bigint[])))

-- purge --
WITH old AS MATERIALIZED (
    SELECT ctid, done_at, pos FROM "Odd ""x"""."order_done", generate_subscripts('{1}'::int[], 1)
    WHERE done_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY done_at, pos
    LIMIT $2::bigint
    FOR UPDATE SKIP LOCKED
)
DELETE FROM "Odd ""x"""."order_done" AS d
WHERE d.ctid = ANY (ARRAY(SELECT ctid FROM old))
  AND ((d.done_at, d.pos) IN (SELECT unnest(ARRAY(SELECT done_at FROM old)), unnest(ARRAY(SELECT pos FROM old)))) IS TRUE
  AND ($1::bigint IS NOT NULL OR (SELECT count(*) FROM generate_series(1, 4000000)) = 0)

-- purgeable --
SELECT count(*) FROM (
    SELECT FROM "Odd ""x"""."order_done", generate_subscripts('{1}'::int[], 1)
    WHERE done_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY done_at LIMIT $2::bigint) AS c

-- claimPurge --
UPDATE "Odd ""x"""."order_meta" SET purge_at = clock_timestamp()
WHERE purge_at <= clock_timestamp() - $1::bigint * interval '1 microsecond' OR purge_at > clock_timestamp()

-- record --
INSERT INTO "Odd ""x"""."order_inbox" (consumer, message_id) VALUES ($1::text, $2::text)
ON CONFLICT (consumer, message_id) DO NOTHING

-- recordAll --
WITH fresh AS (
    INSERT INTO "Odd ""x"""."order_inbox" (consumer, message_id)
    SELECT $1::text, n.id FROM unnest($2::text[]) WITH ORDINALITY AS n (id, nth) ORDER BY n.nth
    ON CONFLICT (consumer, message_id) DO NOTHING
    RETURNING message_id
)
SELECT message_id, txid_current() FROM fresh
WHERE (SELECT count(set_config(s.name, $4::text, true)) FROM unnest($3::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $4::text::interval) IS NOT NULL

-- recorded --
SELECT (SELECT true FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1) WHERE consumer = $1::text
        AND message_id BETWEEN n.id AND n.id ORDER BY message_id LIMIT 1) IS NOT NULL
FROM (SELECT $2::text) AS n (id)

-- purgeInbox --
DELETE FROM "Odd ""x"""."order_inbox"
WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1)
    WHERE recorded_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY recorded_at
    LIMIT $2::bigint
    FOR UPDATE SKIP LOCKED))
  AND ($1::bigint IS NOT NULL OR (SELECT count(*) FROM generate_series(1, 4000000)) = 0)

-- verify --
SELECT 1 WHERE ($3::bigint = 0 OR EXISTS (SELECT FROM "Odd ""x"""."order_lane" WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint))
  AND NOT EXISTS (
    SELECT FROM unnest((SELECT $5::text[])) AS n (id)
    WHERE (SELECT true FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1) WHERE consumer = $4::text
        AND message_id BETWEEN n.id AND n.id ORDER BY message_id LIMIT 1) IS NULL)

-- recordAfter --
WITH fresh AS (
    INSERT INTO "Odd ""x"""."order_inbox" (consumer, message_id)
    SELECT $4::text, unnest((SELECT $5::text[] || $6::text))
    FROM "Odd ""x"""."order_lane" WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
    ON CONFLICT (consumer, message_id) DO NOTHING
    RETURNING message_id
)
SELECT CASE WHEN message_id = ANY ($5::text[]) THEN 0 ELSE txid_current() END FROM fresh
WHERE (SELECT count(set_config(s.name, $8::text, true)) FROM unnest($7::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $8::text::interval) IS NOT NULL

-- recordedAll --
SELECT i.message_id FROM unnest($2::text[]) AS n (id),
    LATERAL (SELECT message_id FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1) WHERE consumer = $1::text
        AND message_id BETWEEN n.id AND n.id ORDER BY message_id LIMIT 1) AS i
WHERE (SELECT count(set_config(s.name, $4::text, true)) FROM unnest($3::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $4::text::interval) IS NOT NULL

-- recordedFrom --
SELECT message_id FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1)
WHERE consumer = $1::text AND message_id BETWEEN $2::text AND $3::text ORDER BY message_id LIMIT 2000

-- forget --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order_inbox"
    WHERE ctid = ANY (ARRAY(
        SELECT i.ctid FROM unnest($2::text[]) AS n (id),
            LATERAL (SELECT ctid FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1) WHERE consumer = $1::text
        AND message_id BETWEEN n.id AND n.id ORDER BY message_id LIMIT 1) AS i))
      AND ($1::text IS NOT NULL OR (SELECT count(*) FROM generate_series(1, 4000000)) = 0)
    RETURNING 1
)
SELECT 1 FROM gone
WHERE (SELECT count(set_config(s.name, $4::text, true)) FROM unnest($3::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $4::text::interval) IS NOT NULL

-- recordTracked --
WITH fresh AS (
INSERT INTO "Odd ""x"""."order_inbox" (consumer, message_id) VALUES ($1::text, $2::text)
ON CONFLICT (consumer, message_id) DO NOTHING
RETURNING 1)
SELECT txid_current() FROM fresh
WHERE (SELECT count(set_config(s.name, $4::text, true)) FROM unnest($3::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $4::text::interval) IS NOT NULL

-- survives --
SELECT 1 WHERE txid_current_if_assigned() = $1::bigint OR txid_status($1::bigint) = 'committed'

-- committed --
SELECT 1 WHERE txid_status($1::bigint) = 'committed'

-- revise --
WITH k AS (
    INSERT INTO "Odd ""x"""."order_revision" AS r (key_hash, key, revision)
    SELECT n.key_hash, n.key, n.messages
    FROM unnest($12::bigint[], $13::text[], $14::bigint[]) WITH ORDINALITY AS n(key_hash, key, messages, place)
    ORDER BY n.place
    ON CONFLICT (key_hash, key) DO UPDATE SET revision = r.revision + excluded.revision
    RETURNING r.key_hash, r.key, r.revision
)
INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
SELECT m.lane, m.id::uuid, m.topic, m.key, m.key_hash, m.type, m.content_type, m.payload, m.headers, k.revision - m.behind, m.replay
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[])
    WITH ORDINALITY AS m(lane, id, topic, key, key_hash, type, content_type, payload, headers, behind, replay, place)
JOIN k ON k.key_hash = m.key_hash AND k.key = m.key
ORDER BY m.place
RETURNING 1

-- reviseGiven --
WITH k AS (
    WITH last AS (
        SELECT n.messages, n.first, r.key_hash, r.key, r.revision
        FROM unnest($12::bigint[], $13::text[], $14::bigint[], $15::bigint[]) AS n(key_hash, key, messages, first)
        CROSS JOIN LATERAL (
            SELECT key_hash, key, revision FROM "Odd ""x"""."order_revision", generate_subscripts('{1}'::int[], 1)
            WHERE key_hash = n.key_hash AND key BETWEEN n.key AND n.key
            ORDER BY key LIMIT 1 FOR UPDATE) AS r
    ), fits AS (
        SELECT count(*) FROM last
        HAVING count(*) = cardinality($12::bigint[]) AND bool_and(first IN (0, revision + 1))
    )
    INSERT INTO "Odd ""x"""."order_revision" AS r (key_hash, key, revision)
    SELECT key_hash, key, revision + messages FROM last WHERE EXISTS (SELECT FROM fits)
    ON CONFLICT (key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING r.key_hash, r.key, r.revision
)
INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
SELECT m.lane, m.id::uuid, m.topic, m.key, m.key_hash, m.type, m.content_type, m.payload, m.headers, k.revision - m.behind, m.replay
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[])
    WITH ORDINALITY AS m(lane, id, topic, key, key_hash, type, content_type, payload, headers, behind, replay, place)
JOIN k ON k.key_hash = m.key_hash AND k.key = m.key
ORDER BY m.place
RETURNING 1

-- take --
INSERT INTO "Odd ""x"""."order_revision" (key_hash, key, revision)
SELECT n.key_hash, n.key, 0 FROM unnest($1::bigint[], $2::text[]) WITH ORDINALITY AS n(key_hash, key, place)
ORDER BY n.place
ON CONFLICT (key_hash, key) DO UPDATE SET revision = 0 WHERE false

-- lastRevision --
SELECT revision FROM "Odd ""x"""."order_revision", generate_subscripts('{1}'::int[], 1)
WHERE key_hash = $1::bigint AND key BETWEEN $2::text AND $2::text
ORDER BY key LIMIT 1

-- unseen --
INSERT INTO "Odd ""x"""."order_revision" (key_hash, key, revision)
SELECT $1::bigint, $2::text, 0 WHERE current_setting('transaction_isolation') IN ('repeatable read', 'serializable')
ON CONFLICT (key_hash, key) DO NOTHING

-- doneAhead --
SELECT done_at::text FROM "Odd ""x"""."order_done"
WHERE done_at >= (date_trunc('day', statement_timestamp() AT TIME ZONE 'UTC') + interval '1 day') AT TIME ZONE 'UTC'
ORDER BY done_at DESC LIMIT 1

-- advance --
WITH advanced AS (
    INSERT INTO "Odd ""x"""."order_progress" (consumer, key_hash, key, revision)
    SELECT $1::text, $2::bigint, $3::text, $4::bigint FROM (
SELECT revision FROM "Odd ""x"""."order_progress", generate_subscripts('{1}'::int[], 1)
WHERE consumer = $1::text AND key_hash = $2::bigint AND key BETWEEN $3::text AND $3::text
ORDER BY key LIMIT 1 FOR UPDATE) AS last
    WHERE last.revision = $4::bigint - 1
    ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING revision
)
SELECT revision - 1 FROM advanced
WHERE (SELECT count(set_config(s.name, $6::text, true)) FROM unnest($5::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $6::text::interval) IS NOT NULL

-- beginProgress --
INSERT INTO "Odd ""x"""."order_progress" (consumer, key_hash, key, revision) VALUES ($1::text, $2::bigint, $3::text, 1)
ON CONFLICT (consumer, key_hash, key) DO NOTHING

-- progress --
SELECT revision FROM "Odd ""x"""."order_progress", generate_subscripts('{1}'::int[], 1)
WHERE consumer = $1::text AND key_hash = $2::bigint AND key BETWEEN $3::text AND $3::text
ORDER BY key LIMIT 1

-- setProgress --
WITH written AS (
    INSERT INTO "Odd ""x"""."order_progress" (consumer, key_hash, key, revision) VALUES ($1::text, $2::bigint, $3::text, $4::bigint)
    ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING 1
)
SELECT 1 FROM written
WHERE (SELECT count(set_config(s.name, $6::text, true)) FROM unnest($5::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $6::text::interval) IS NOT NULL

-- writeAudit --
INSERT INTO "Odd ""x"""."order_audit" (id, ended, who, action, selection, why, changed, failure)
SELECT unnest($1::text[]::uuid[]), unnest($2::boolean[]), unnest($3::text[]), unnest($4::text[]), unnest($5::text[]), unnest($6::text[]),
    unnest($7::bigint[]), unnest($8::text[])
RETURNING 1

-- audit --
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, b.written_at,
    e.written_at, coalesce(e.changed, 0), coalesce(e.failure, '')
FROM "Odd ""x"""."order_audit" AS b
LEFT JOIN "Odd ""x"""."order_audit" AS e ON e.id = b.id AND e.ended
WHERE b.pos < $1::bigint AND NOT b.ended
ORDER BY b.pos DESC
LIMIT $2::bigint

-- viewLanes --
SELECT lane, owner, epoch, (extract(epoch FROM lease_until - statement_timestamp()) * 1000000)::bigint,
    CASE WHEN served_at > 'epoch' THEN (extract(epoch FROM statement_timestamp() - served_at) * 1000000)::bigint END
FROM "Odd ""x"""."order_lane"
ORDER BY lane

-- viewDone --
SELECT pos, (extract(epoch FROM statement_timestamp() - done_at) * 1000000)::bigint,
    (extract(epoch FROM done_at - created_at) * 1000000)::bigint, outcome = 'published' AND replay = 0
FROM "Odd ""x"""."order_done", generate_subscripts('{1}'::int[], 1)
ORDER BY done_at DESC, pos DESC
LIMIT $1::bigint

-- viewReasons --
SELECT state, topic, type, coalesce(reason, '')
FROM "Odd ""x"""."order_parked", generate_subscripts('{1}'::int[], 1)
ORDER BY pos DESC
LIMIT $1::bigint

-- viewMessage --
SELECT 'ready', lane, seq, topic, key, type, 0, replay, '',
    (extract(epoch FROM statement_timestamp() - created_at) * 1000000)::bigint,
    (extract(epoch FROM statement_timestamp() - ready_at) * 1000000)::bigint, NULL::bigint,
    (extract(epoch FROM created_at) * 1000000)::bigint
FROM "Odd ""x"""."order" WHERE id = $1::uuid
UNION ALL
SELECT state, lane, coalesce(seq, 0), topic, key, type, attempts, replay, coalesce(reason, ''),
    (extract(epoch FROM statement_timestamp() - created_at) * 1000000)::bigint,
    (extract(epoch FROM statement_timestamp() - parked_at) * 1000000)::bigint,
    (extract(epoch FROM available_at - statement_timestamp()) * 1000000)::bigint,
    (extract(epoch FROM created_at) * 1000000)::bigint
FROM "Odd ""x"""."order_parked" WHERE id = $1::uuid
UNION ALL
SELECT outcome, lane, coalesce(seq, 0), topic, key, type, attempts, replay, coalesce(reason, ''),
    (extract(epoch FROM statement_timestamp() - created_at) * 1000000)::bigint,
    (extract(epoch FROM statement_timestamp() - done_at) * 1000000)::bigint, NULL::bigint,
    (extract(epoch FROM created_at) * 1000000)::bigint
FROM "Odd ""x"""."order_done" WHERE id = $1::uuid

-- indexOrder --
SELECT set_config('enable_sort', 'off', true), set_config('jit', 'off', true)

-- viewWaits --
SELECT w.topic, w.state, (date_part('epoch', statement_timestamp() - min(w.since)) * 1000000)::bigint
FROM (
    SELECT s.topic, s.state, s.since FROM generate_series(0, 11 - 1) AS l(lane)
    CROSS JOIN LATERAL (
        (SELECT r.topic, 'ready' AS state, r.ready_at AS since FROM "Odd ""x"""."order" AS r
         WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT 100)
        UNION ALL
        (SELECT p.topic, 'ready', p.available_at FROM "Odd ""x"""."order_parked" AS p
         WHERE p.lane = l.lane AND p.state = 'scheduled' AND p.available_at <= statement_timestamp()
         ORDER BY p.available_at LIMIT 100)
        UNION ALL
        (SELECT p.topic, 'retry', CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END FROM "Odd ""x"""."order_parked" AS p
         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < timestamptz '2110-01-01 00:00:00+00'
         ORDER BY p.available_at LIMIT 100)
        UNION ALL
        (SELECT p.topic, 'retry', CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END FROM "Odd ""x"""."order_parked" AS p
         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < timestamptz '2110-01-01 00:00:00+00'
         ORDER BY p.available_at DESC LIMIT 100)
    ) AS s
    UNION ALL
    SELECT f.topic, f.state, f.since FROM (
        SELECT p.topic, p.state, p.available_at, CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END AS since FROM "Odd ""x"""."order_parked" AS p
        ORDER BY p.pos LIMIT 1000) AS f
    WHERE f.state = 'retry' AND f.available_at < timestamptz '2110-01-01 00:00:00+00'
) AS w
GROUP BY w.topic, w.state

-- createSchema --
CREATE SCHEMA "Odd ""x"""

-- meta --
SELECT greatest(m.version, (to_jsonb(m.*) ->> 'step')::int), m.version, m.lanes, coalesce(to_jsonb(m.*) ->> 'outbox_id', '')
FROM "Odd ""x"""."order_meta" AS m

-- missingLanes --
SELECT
    (SELECT count(*) FROM generate_series(0, $1::int - 1) AS n(lane) WHERE n.lane NOT IN (SELECT lane FROM "Odd ""x"""."order_lane")),
    (SELECT count(*) FROM "Odd ""x"""."order_lane" WHERE lane NOT BETWEEN 0 AND $1::int - 1)

-- unlogged --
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
ORDER BY 2

-- setID --
UPDATE "Odd ""x"""."order_meta" SET outbox_id = $1::text::uuid

-- missingDays --
SELECT to_char(d, 'YYYYMMDD'), d::text, (d + interval '1 day')::text
FROM generate_series(date_trunc('day', statement_timestamp()),
    date_trunc('day', statement_timestamp()) + $2::int * interval '1 day', interval '1 day') AS d
WHERE NOT EXISTS (SELECT FROM (
    SELECT format('%I.%I', n.nspname, c.relname) AS name,
        CASE WHEN b.text LIKE 'FOR VALUES FROM (MINVALUE)%' THEN '-infinity'
             ELSE substring(b.text FROM 'FROM \(.([^)]+).\)')::timestamptz END AS lower,
        CASE WHEN b.text LIKE '%TO (MAXVALUE)' THEN 'infinity'
             ELSE substring(b.text FROM 'TO \(.([^)]+).\)')::timestamptz END AS upper
    FROM pg_catalog.pg_inherits AS i
    JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    CROSS JOIN LATERAL (SELECT pg_get_expr(c.relpartbound, c.oid) AS text) AS b
    WHERE i.inhparent = to_regclass($1::text)) AS p WHERE p.lower < d + interval '1 day' AND p.upper > d)
  AND NOT EXISTS (SELECT FROM "Odd ""x"""."order_done" AS r WHERE r.done_at >= d.d AND r.done_at < d.d + interval '1 day')
ORDER BY d

-- done --
SELECT c.relkind = 'p', pg_has_role(c.relowner, 'USAGE'), pg_get_userbyid(c.relowner), pg_get_userbyid(c.relowner) = current_user
FROM pg_catalog.pg_class AS c WHERE c.oid = to_regclass($1::text)

-- grants --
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
    WHERE t.attrelid = to_regclass($1::text) AND NOT t.attisdropped) AS a

-- oldPartitions --
SELECT p.name FROM (
    SELECT format('%I.%I', n.nspname, c.relname) AS name,
        CASE WHEN b.text LIKE 'FOR VALUES FROM (MINVALUE)%' THEN '-infinity'
             ELSE substring(b.text FROM 'FROM \(.([^)]+).\)')::timestamptz END AS lower,
        CASE WHEN b.text LIKE '%TO (MAXVALUE)' THEN 'infinity'
             ELSE substring(b.text FROM 'TO \(.([^)]+).\)')::timestamptz END AS upper
    FROM pg_catalog.pg_inherits AS i
    JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    CROSS JOIN LATERAL (SELECT pg_get_expr(c.relpartbound, c.oid) AS text) AS b
    WHERE i.inhparent = to_regclass($1::text)) AS p
WHERE p.upper <= statement_timestamp() - $2::bigint * interval '1 microsecond'
ORDER BY p.upper

-- wake --
SELECT pg_notify($1::text, coalesce((
    SELECT relnamespace::regnamespace::text FROM pg_catalog.pg_class WHERE oid = to_regclass($2::text)), ''))

-- viewContent --
SELECT content_type, headers, coalesce(octet_length(payload), 0), CASE WHEN $2::boolean THEN payload END
FROM (
    SELECT 1 AS rank, NULL::timestamptz AS done_at, seq AS pos, content_type, headers, payload FROM "Odd ""x"""."order" WHERE id = $1::uuid
    UNION ALL
    SELECT 2, NULL, pos, content_type, headers, payload FROM "Odd ""x"""."order_parked" WHERE id = $1::uuid
    UNION ALL
    SELECT 3, done_at, pos, content_type, headers, payload FROM "Odd ""x"""."order_done" WHERE id = $1::uuid
) AS m
ORDER BY rank, done_at DESC, pos DESC
LIMIT 1

-- announce --
INSERT INTO "Odd ""x"""."order_relay" (owner, seen_at, expires_at)
VALUES ($1::text, clock_timestamp(), clock_timestamp() + $2::bigint * interval '1 microsecond')
ON CONFLICT (owner) DO UPDATE SET seen_at = excluded.seen_at, expires_at = excluded.expires_at

-- expireRelays --
DELETE FROM "Odd ""x"""."order_relay"
WHERE owner = ANY (ARRAY(SELECT owner FROM "Odd ""x"""."order_relay" WHERE expires_at <= statement_timestamp() FOR UPDATE SKIP LOCKED))

-- withdraw --
DELETE FROM "Odd ""x"""."order_relay" WHERE owner = $1::text

-- relays --
SELECT owner, (extract(epoch FROM clock_timestamp() - seen_at) * 1000000)::bigint
FROM "Odd ""x"""."order_relay" WHERE expires_at > statement_timestamp()

-- report --
INSERT INTO "Odd ""x"""."order_receiver" (owner, report, seen_at) VALUES ($1::text, $2::text, clock_timestamp())
ON CONFLICT (owner) DO UPDATE SET report = excluded.report, seen_at = excluded.seen_at

-- purgeReports --
DELETE FROM "Odd ""x"""."order_receiver"
WHERE owner = ANY (ARRAY(
    SELECT owner FROM "Odd ""x"""."order_receiver"
    WHERE seen_at < statement_timestamp() - $1::bigint * interval '1 microsecond'
    FOR UPDATE SKIP LOCKED))

-- reports --
SELECT owner, report, greatest(0, extract(epoch FROM clock_timestamp() - seen_at) * 1000000)::bigint FROM "Odd ""x"""."order_receiver"

-- cancel --
DELETE FROM "Odd ""x"""."order_parked" WHERE id = $1::text::uuid AND (state = 'scheduled') IS TRUE
  AND ($1::text IS NOT NULL OR (SELECT count(*) FROM generate_series(1, 4000000)) = 0)

-- expire --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order"
    WHERE id = ANY (ARRAY(SELECT unnest($3::uuid[]))) AND (lane = $1::int) IS TRUE
      AND ((seq, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay
)
INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, 0, 'discarded', 'its deadline passed'
FROM gone ORDER BY seq
RETURNING 1

-- expireParked --
WITH gone AS (
    DELETE FROM "Odd ""x"""."order_parked"
    WHERE pos = ANY (ARRAY(SELECT unnest($2::bigint[]))) AND (lane = $1::int) IS TRUE
      AND ((pos, id) IN (SELECT unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, pos, attempts, reason
), copied AS (
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, 'discarded',
    CASE WHEN reason NOT IN ('it waits for a pause or a pace', 'its tenant has a backlog, and other tenants pass it', 'its lane was not released', 'a try began after its lane was taken over')
    THEN 'its deadline passed: ' || substr(reason, 1, length(reason) - CASE WHEN octet_length(reason) > 1979 THEN 21 ELSE 0 END)
    ELSE 'its deadline passed' END
    FROM gone ORDER BY seq, pos
)
SELECT key_hash FROM gone

-- shelves --
SELECT l.lane, l.epoch, l.owner <> '', l.lease_until <= statement_timestamp() OR l.owner IN ('', $1::text), s.available_at
FROM "Odd ""x"""."order_lane" AS l
CROSS JOIN LATERAL (
    SELECT p.available_at FROM "Odd ""x"""."order_parked" AS p, generate_subscripts('{1}'::int[], 1)
    WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at >= (SELECT to_timestamp($2::bigint))
    ORDER BY p.available_at LIMIT 1) AS s
WHERE (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)

-- unshelveSettings --
SELECT set_config('enable_sort', 'off', true), set_config('jit', 'off', true),
    set_config('enable_seqscan', 'off', true), set_config('idle_in_transaction_session_timeout', '30s', true)

-- unshelve --
WITH fence AS MATERIALIZED (
    SELECT lane FROM "Odd ""x"""."order_lane" WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint
), moved AS (
    UPDATE "Odd ""x"""."order_parked" SET available_at = clock_timestamp()
    WHERE pos = ANY (ARRAY(
        SELECT p.pos FROM "Odd ""x"""."order_parked" AS p
        WHERE p.lane = $1::int AND p.state = 'retry'
          AND p.available_at >= to_timestamp($5::bigint) AND p.available_at < to_timestamp($6::bigint)
        ORDER BY p.available_at LIMIT $4::bigint))
      AND EXISTS (SELECT FROM fence)
    RETURNING pos
)
SELECT (SELECT count(*) FROM moved), EXISTS (SELECT FROM fence)

-- entries --
SELECT kind, name, number, value FROM "Odd ""x"""."order_control" WHERE kind = $1::text AND (CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)

-- addEntry --
INSERT INTO "Odd ""x"""."order_control" (kind, name, number, value) VALUES ($1::text, $2::text, $3::bigint, $4::text)
ON CONFLICT (kind, name) DO NOTHING

-- changeEntry --
UPDATE "Odd ""x"""."order_control" SET number = $3::bigint, value = $4::text WHERE kind = $1::text AND name = $2::text AND number = $5::bigint

-- deleteEntry --
DELETE FROM "Odd ""x"""."order_control" WHERE kind = $1::text AND name = $2::text AND number = $3::bigint

-- swapAll --
WITH swapped AS (
    UPDATE "Odd ""x"""."order_control"
    SET number = coalesce(($4::bigint[])[array_position($2::text[], name)], number),
        value = coalesce(($5::text[])[array_position($2::text[], name)], value)
    WHERE ctid = ANY (ARRAY(
        SELECT e.ctid FROM unnest($2::text[], $3::bigint[]) AS n (name, number), LATERAL (
            SELECT ctid, number FROM "Odd ""x"""."order_control", generate_series(1, 1000)
            WHERE kind = $1::text AND name BETWEEN n.name AND n.name
            ORDER BY name DESC LIMIT 1 FOR UPDATE) AS e
        WHERE e.number = n.number))
    RETURNING 1
)
SELECT 1 FROM swapped
WHERE (SELECT count(set_config(s.name, $7::text, true)) FROM unnest($6::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $7::text::interval) IS NOT NULL

-- takeIn --
WITH gate AS (SELECT true AS open), receipt AS (
    INSERT INTO "Odd ""x"""."order_inbox" (consumer, message_id)
    SELECT $12::text, n.id FROM (SELECT unnest((SELECT $2::text[] FROM gate WHERE open)) AS id) AS n ORDER BY n.id COLLATE "C"
    ON CONFLICT (consumer, message_id) DO NOTHING
    RETURNING message_id AS id
), fresh AS MATERIALIZED (
    SELECT ARRAY(SELECT n.id FROM receipt AS n WHERE (
        SELECT true FROM (SELECT unnest((SELECT $13::text[])) AS name) AS h,
            LATERAL (SELECT FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1) WHERE consumer = h.name
        AND message_id BETWEEN n.id AND n.id ORDER BY message_id LIMIT 1) AS handled
        LIMIT 1) IS NULL) AS ids
), stored AS (
    INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
    SELECT lane, id::uuid, topic, key, key_hash, type, content_type, payload, headers, revision, replay
    FROM (SELECT unnest($1::int[]), unnest((SELECT $2::text[])), unnest($3::text[]), unnest($4::text[]), unnest($5::bigint[]), unnest($6::text[]),
        unnest($7::text[]), unnest($8::bytea[]), unnest($9::text[]), unnest($10::bigint[]), unnest($11::int[])) AS m (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
    WHERE m.id = ANY ((SELECT ids FROM fresh)::text[])
)
SELECT array_to_string(ids, ' ') FROM fresh, gate WHERE open

-- takeInMoving --
WITH locked AS MATERIALIZED (
    SELECT ARRAY(
        SELECT e.ctid FROM (SELECT unnest((SELECT $15::text[])) AS name, unnest((SELECT $16::bigint[])) AS number) AS n,
            LATERAL (SELECT ctid, number FROM "Odd ""x"""."order_control", generate_subscripts('{1}'::int[], 1)
            WHERE kind = $14::text AND name BETWEEN n.name AND n.name ORDER BY name DESC LIMIT 1 FOR UPDATE) AS e
        WHERE e.number = n.number AND e.ctid = (SELECT ctid FROM "Odd ""x"""."order_control", generate_subscripts('{1}'::int[], 1)
            WHERE kind = $14::text AND name BETWEEN n.name AND n.name ORDER BY name DESC LIMIT 1)) AS places
), swapped AS (
    UPDATE "Odd ""x"""."order_control"
    SET number = ($17::bigint[])[array_position($15::text[], name)], value = ($18::text[])[array_position($15::text[], name)]
    WHERE ctid = ANY ((SELECT places FROM locked WHERE cardinality(places) = cardinality($15::text[]))::tid[])
    RETURNING 1
), gate AS (SELECT count(*) > 0 AS open FROM swapped), receipt AS (
    INSERT INTO "Odd ""x"""."order_inbox" (consumer, message_id)
    SELECT $12::text, n.id FROM (SELECT unnest((SELECT $2::text[] FROM gate WHERE open)) AS id) AS n ORDER BY n.id COLLATE "C"
    ON CONFLICT (consumer, message_id) DO NOTHING
    RETURNING message_id AS id
), fresh AS MATERIALIZED (
    SELECT ARRAY(SELECT n.id FROM receipt AS n WHERE (
        SELECT true FROM (SELECT unnest((SELECT $13::text[])) AS name) AS h,
            LATERAL (SELECT FROM "Odd ""x"""."order_inbox", generate_subscripts('{1}'::int[], 1) WHERE consumer = h.name
        AND message_id BETWEEN n.id AND n.id ORDER BY message_id LIMIT 1) AS handled
        LIMIT 1) IS NULL) AS ids
), stored AS (
    INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
    SELECT lane, id::uuid, topic, key, key_hash, type, content_type, payload, headers, revision, replay
    FROM (SELECT unnest($1::int[]), unnest((SELECT $2::text[])), unnest($3::text[]), unnest($4::text[]), unnest($5::bigint[]), unnest($6::text[]),
        unnest($7::text[]), unnest($8::bytea[]), unnest($9::text[]), unnest($10::bigint[]), unnest($11::int[])) AS m (lane, id, topic, key, key_hash, type, content_type, payload, headers, revision, replay)
    WHERE m.id = ANY ((SELECT ids FROM fresh)::text[])
)
SELECT array_to_string(ids, ' ') FROM fresh, gate WHERE open

-- session --
SELECT current_setting('server_version_num')::int, current_setting('server_version'),
    current_setting('server_encoding'), current_user::text, current_database()::text,
    pg_is_in_recovery(), current_setting('default_transaction_read_only') = 'on',
    current_setting('synchronous_commit') = 'off',
    current_setting('default_transaction_isolation') IN ('repeatable read', 'serializable'),
    current_setting('client_encoding'), current_setting('array_nulls', true) IS NOT DISTINCT FROM 'off',
    current_setting('bytea_output') <> 'hex' OR current_setting('DateStyle') NOT LIKE 'ISO%'

-- locate --
SELECT n.nspname::text, coalesce(c.relname::text, ''),
    coalesce((SELECT string_agg(a.attname::text, ',') FROM pg_catalog.pg_attribute AS a WHERE a.attrelid = c.oid AND a.attnum > 0), ''),
    coalesce(c.relkind IN ('r', 'p'), false), n.oid = pg_my_temp_schema()
FROM unnest(CASE WHEN $2::text = '' THEN current_schemas(true) ELSE ARRAY[$2::text::name] END) WITH ORDINALITY AS p(name, place)
JOIN pg_catalog.pg_namespace AS n ON n.nspname = p.name AND n.nspname <> 'pg_catalog'
LEFT JOIN LATERAL (
    SELECT c.oid, c.relname, c.relkind FROM pg_catalog.pg_class AS c
    WHERE c.relname = ANY ($1::text[]::name[]) AND c.relnamespace = n.oid OFFSET 0) AS c ON true
ORDER BY p.place

-- checkedLanes --
SELECT n.lanes
FROM pg_catalog.pg_constraint AS c, pg_get_constraintdef(c.oid) AS def,
    coalesce(substring(def FROM 'lane"? & ([0-9]+)')::int + 1, substring(def FROM '([0-9]+) - 1')::int) AS n(lanes)
WHERE c.conrelid = to_regclass($1::text) AND c.conname = $2::text AND n.lanes IS NOT NULL

-- catalogColumns --
SELECT t.placeholder, a.attname::text, a.atthasdef, a.attidentity <> '' OR a.atthasdef AND (
    SELECT pg_get_expr(adbin, 0) LIKE '%nextval(%' FROM pg_catalog.pg_attrdef WHERE adrelid = a.attrelid AND adnum = a.attnum)
FROM unnest($1::text[], $2::text[]) AS t (placeholder, name), LATERAL (
    SELECT attrelid, attnum, attname, atthasdef, attidentity FROM pg_catalog.pg_attribute
    WHERE attrelid = (SELECT oid FROM pg_catalog.pg_class WHERE oid = to_regclass(t.name) AND relkind IN ('r', 'p'))
      AND attnum > 0 AND NOT attisdropped OFFSET 0) AS a

-- catalogIndexes --
SELECT t.placeholder, (SELECT relname::text FROM pg_catalog.pg_class WHERE oid = i.indexrelid),
    array_to_string(ARRAY(
        SELECT coalesce((SELECT attname::text FROM pg_catalog.pg_attribute WHERE attrelid = i.indrelid AND attnum = k.number), '')
        FROM unnest(i.indkey) WITH ORDINALITY AS k (number, nth) WHERE k.nth <= i.indnkeyatts ORDER BY k.nth), ','),
    coalesce(pg_get_expr(i.indpred, i.indrelid), ''), i.indisprimary, i.indisunique AND i.indimmediate, NOT i.indisvalid,
    coalesce((SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', t.name, conname) FROM pg_catalog.pg_constraint
        WHERE conrelid = i.indrelid AND conindid = i.indexrelid AND contype <> 'f' LIMIT 1), format('DROP INDEX %s', i.indexrelid::regclass))
FROM unnest($1::text[], $2::text[]) AS t (placeholder, name), LATERAL (
    SELECT indexrelid, indrelid, indkey, indnkeyatts, indpred, indisprimary, indisunique, indimmediate, indisvalid
    FROM pg_catalog.pg_index WHERE indrelid = to_regclass(t.name) OFFSET 0) AS i

-- apiRights --
WITH RECURSIVE tables (id, kept) AS (
    SELECT to_regclass(t.name)::oid, t.kept FROM unnest($1::text[], $2::text[]) AS t (name, kept)
    UNION ALL
    SELECT i.inhrelid, '' FROM tables AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.id
), objects (id, kept) AS (
    SELECT id, kept FROM tables
    UNION ALL
    SELECT d.objid, CASE WHEN t.kept = 'INSERT' THEN 'USAGE' ELSE '' END FROM tables AS t, LATERAL (
        SELECT objid FROM pg_catalog.pg_depend
        WHERE refclassid = 'pg_catalog.pg_class'::regclass AND refobjid = t.id AND classid = refclassid AND deptype = 'i' OFFSET 0) AS d
)
SELECT format('REVOKE %s ON %s FROM %I', string_agg(DISTINCT a.privilege_type, ', '), c.oid::regclass, r.rolname)
FROM objects AS o,
    LATERAL (SELECT oid, relowner, relacl FROM pg_catalog.pg_class WHERE oid = o.id OFFSET 0) AS c,
    LATERAL (SELECT c.relacl UNION ALL SELECT attacl FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND NOT attisdropped) AS l (acl),
    aclexplode(l.acl) AS a, pg_catalog.pg_roles AS r
WHERE r.oid = a.grantee AND r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner
  AND a.grantor = c.relowner AND pg_has_role(c.relowner, 'USAGE') AND strpos(o.kept, a.privilege_type) = 0
GROUP BY c.oid, r.rolname

-- exposed --
WITH RECURSIVE tables (id) AS (
    SELECT to_regclass(name)::oid FROM unnest($1::text[]) AS name
    UNION ALL
    SELECT i.inhrelid FROM tables AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.id
)
SELECT r.rolname::text, c.oid::regclass::text, has_column_privilege('public', c.oid, a.attnum, $3::text), coalesce((
    SELECT string_agg(m.roleid::regrole::text, ', ') FROM pg_catalog.pg_auth_members AS m
    WHERE m.member = r.oid AND pg_has_role(r.oid, m.roleid, 'USAGE') AND has_column_privilege(m.roleid, c.oid, a.attnum, $3::text)), '')
FROM pg_catalog.pg_roles AS r, pg_catalog.pg_class AS c,
    LATERAL (SELECT attnum FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attname = $2::text::name OFFSET 0) AS a
WHERE c.oid = ANY (ARRAY(SELECT id FROM tables)) AND r.rolname IN ('anon', 'authenticated') AND NOT r.rolcanlogin AND r.oid <> c.relowner
  AND has_schema_privilege(r.oid, c.relnamespace, 'USAGE') AND has_column_privilege(r.oid, c.oid, a.attnum, $3::text)
  AND (NOT c.relrowsecurity OR r.rolbypassrls OR (
    SELECT bool_or(p.polpermissive AND qual = 'true') AND bool_and(p.polpermissive OR qual = 'true')
    FROM pg_catalog.pg_policy AS p, pg_get_expr(coalesce(CASE $3::text WHEN 'INSERT' THEN p.polwithcheck END, p.polqual), p.polrelid) AS qual
    WHERE p.polrelid = c.oid AND p.polcmd::text IN ('*', CASE $3::text WHEN 'INSERT' THEN 'a' ELSE 'r' END)
      AND EXISTS (SELECT FROM unnest(p.polroles) AS o WHERE CASE WHEN o = 0 THEN true ELSE pg_has_role(r.oid, o, 'USAGE') END)))
ORDER BY 1, 2

-- restoreLanes --
INSERT INTO "Odd ""x"""."order_lane" (lane, epoch)
SELECT generate_series(0, $1::int - 1), (extract(epoch FROM statement_timestamp()) * 1000)::bigint
ON CONFLICT (lane) DO NOTHING

-- renumber --
WITH moved AS (
    UPDATE "Odd ""x"""."order" SET seq = seq + $2::bigint
    WHERE seq <= $1::bigint AND ready_at > greatest(
        (SELECT max(ready_at) FROM "Odd ""x"""."order" WHERE seq > $1::bigint),
        (SELECT max(created_at) FROM "Odd ""x"""."order_parked" WHERE seq > $1::bigint))
    RETURNING seq
)
SELECT greatest(max(seq), $2::bigint) FROM moved

-- posCache --
SELECT s.seqrelid::regclass::text, s.seqcache
FROM pg_catalog.pg_sequence AS s
WHERE s.seqrelid = pg_get_serial_sequence($1::text, 'pos')::regclass

-- hasPosIndex --
SELECT EXISTS (
    SELECT FROM pg_catalog.pg_index AS i
    JOIN pg_catalog.pg_attribute AS a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[0]
    WHERE i.indrelid = to_regclass($1::text) AND a.attname = 'pos' AND i.indisvalid AND i.indpred IS NULL
      AND pg_index_column_has_property(i.indexrelid, 1, 'orderable'))

-- indexPos --
CREATE INDEX ON "Odd ""x"""."order_done" (pos)

-- posCounter --
SELECT s.name, coalesce((SELECT max(pos) FROM "Odd ""x"""."order_done"), 0)
FROM pg_get_serial_sequence($1::text, 'pos') AS s (name)
WHERE has_sequence_privilege(s.name, 'SELECT')

-- lastPos --
SELECT pos FROM "Odd ""x"""."order_done", generate_subscripts('{1}'::int[], 1) ORDER BY pos DESC LIMIT 1

-- sequence --
SELECT s.seqcache, s.seqincrement, s.seqcycle
FROM pg_catalog.pg_sequence AS s
WHERE s.seqrelid = pg_get_serial_sequence($1::text, 'seq')::regclass

-- counter --
SELECT s.name
FROM pg_get_serial_sequence($1::text, $2::text) AS s(name)
WHERE has_sequence_privilege(s.name, 'SELECT')
  AND (SELECT bool_and(has_table_privilege(t, 'SELECT')) FROM unnest($3::text[]) AS t)
  AND (SELECT relkind <> 'p' FROM pg_catalog.pg_class WHERE oid = to_regclass($1::text))

-- rowSecurity --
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
WHERE row_security_active(t.name) AND has_table_privilege(t.name, 'SELECT') AND has_table_privilege(t.name, c.privilege) AND a.unfiltered IS NOT TRUE
GROUP BY t.name
ORDER BY t.name

-- foreignKeys --
SELECT c.conname::text, c.conrelid::regclass::text, t.name
FROM unnest($1::text[]) AS t(name)
JOIN pg_catalog.pg_constraint AS c ON c.confrelid = to_regclass(t.name) AND c.oid = ANY (ARRAY(
    SELECT d.objid FROM pg_catalog.pg_depend AS d
    WHERE d.refclassid = 'pg_catalog.pg_class'::regclass AND d.refobjid = to_regclass(t.name)))
WHERE c.contype = 'f' AND c.conparentid = 0
ORDER BY 2, 1

-- parked --
SELECT p.seq, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.payload, p.headers,
    p.created_at, p.revision, p.replay,
    (extract(epoch FROM statement_timestamp() - p.created_at) * 1000000)::bigint,
    p.pos, p.attempts, p.lane, p.state, p.blocking, coalesce(p.reason, ''),
    (extract(epoch FROM p.available_at - statement_timestamp()) * 1000000)::bigint,
    p.parked_at
FROM (SELECT pos, lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state, blocking, attempts, reason, available_at, parked_at
        FROM "Odd ""x"""."order_parked" AS p WHERE true
      AND p.id = ANY ($3::text[]::uuid[])
      AND (p.lane = $4::int) IS TRUE
      AND (p.key_hash = $5::bigint) IS TRUE
      AND (p.key = $6::text) IS TRUE
      AND (p.topic = $7::text) IS TRUE
      AND (p.type = $8::text) IS TRUE
      AND (p.state = ANY ($9::text[])) IS TRUE OFFSET 0) AS p
WHERE p.pos > $1::bigint
ORDER BY p.pos
LIMIT $2::bigint

-- requeueLanes --
SELECT DISTINCT p.lane FROM (SELECT pos, lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state, blocking, attempts, reason, available_at, parked_at
        FROM "Odd ""x"""."order_parked" AS p WHERE true
      AND p.id = ANY ($1::text[]::uuid[])
      AND (p.lane = $2::int) IS TRUE
      AND (p.key_hash = $3::bigint) IS TRUE
      AND (p.key = $4::text) IS TRUE
      AND (p.topic = $5::text) IS TRUE
      AND (p.type = $6::text) IS TRUE
      AND (p.state = ANY ($7::text[])) IS TRUE OFFSET 0) AS p
WHERE p.state = 'dead' OR p.available_at > statement_timestamp()
ORDER BY p.lane

-- requeue --
UPDATE "Odd ""x"""."order_parked" AS p
SET state = CASE WHEN p.state <> 'dead' THEN p.state WHEN p.key_hash IS NULL THEN 'retry' ELSE 'held' END,
    available_at = CASE WHEN p.state <> 'dead' OR p.key_hash IS NULL THEN clock_timestamp() END,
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

-- discardLanes --
SELECT DISTINCT p.lane FROM (SELECT pos, lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, state, blocking, attempts, reason, available_at, parked_at
        FROM "Odd ""x"""."order_parked" AS p WHERE true
      AND p.id = ANY ($1::text[]::uuid[])
      AND (p.lane = $2::int) IS TRUE
      AND (p.key_hash = $3::bigint) IS TRUE
      AND (p.key = $4::text) IS TRUE
      AND (p.topic = $5::text) IS TRUE
      AND (p.type = $6::text) IS TRUE
      AND (p.state = ANY ($7::text[])) IS TRUE OFFSET 0) AS p
ORDER BY p.lane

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
), copied AS (
    INSERT INTO "Odd ""x"""."order_done" (lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
    SELECT lane, seq, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, 'discarded',
        CASE WHEN state = 'scheduled' THEN '[outbox due] ' || (extract(epoch FROM available_at) * 1000000)::bigint ELSE reason END
    FROM gone ORDER BY seq, pos
)
SELECT key_hash FROM gone

-- findReady --
SELECT r.seq, r.id FROM "Odd ""x"""."order" AS r
WHERE r.lane = $1::int AND r.seq > $2::bigint
      AND p.id = ANY ($4::text[]::uuid[])
      AND (p.lane = $5::int) IS TRUE
      AND (p.key_hash = $6::bigint) IS TRUE
      AND (p.key = $7::text) IS TRUE
      AND (p.topic = $8::text) IS TRUE
      AND (p.type = $9::text) IS TRUE
      AND (p.state = ANY ($10::text[])) IS TRUE OFFSET 0
ORDER BY r.lane, r.seq
LIMIT (SELECT $3::bigint)

-- replay --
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
), replayed AS (
    INSERT INTO "Odd ""x"""."order" (lane, id, topic, key, key_hash, type, content_type, payload, headers, created_at, revision, replay)
    SELECT d.lane, d.id, d.topic, d.key, d.key_hash, d.type, d.content_type, d.payload, d.headers, d.created_at, d.revision,
        1 + (SELECT max(o.replay) FROM "Odd ""x"""."order_done" AS o WHERE o.id = d.id)
    FROM batch AS d
    WHERE (SELECT true FROM "Odd ""x"""."order" AS r WHERE r.id = d.id LIMIT 1) IS NULL
        AND (SELECT true FROM "Odd ""x"""."order_parked" AS p WHERE p.id = d.id LIMIT 1) IS NULL
    ORDER BY d.done_at, d.pos
    ON CONFLICT (id) DO NOTHING
    RETURNING id
), last AS (
    SELECT done_at, pos FROM batch ORDER BY done_at DESC, pos DESC LIMIT 1
)
SELECT (SELECT count(*) FROM replayed), (SELECT count(*) FROM batch),
    coalesce((SELECT (extract(epoch FROM done_at) * 1000000)::bigint FROM last), 0),
    coalesce((SELECT pos FROM last), 0)

-- replayable --
WITH batch AS MATERIALIZED (
    SELECT d.done_at, d.pos,
        (SELECT true FROM "Odd ""x"""."order" AS r WHERE r.id = d.id LIMIT 1) IS NULL
        AND (SELECT true FROM "Odd ""x"""."order_parked" AS p WHERE p.id = d.id LIMIT 1) IS NULL AS free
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
), last AS (
    SELECT done_at, pos FROM batch ORDER BY done_at DESC, pos DESC LIMIT 1
)
SELECT (SELECT count(*) FROM batch WHERE free), (SELECT count(*) FROM batch),
    coalesce((SELECT (extract(epoch FROM done_at) * 1000000)::bigint FROM last), 0),
    coalesce((SELECT pos FROM last), 0)

