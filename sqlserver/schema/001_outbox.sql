-- The outbox, version 1.
--
-- A message moves between three tables: ready (to be published), parked (waiting) or done
-- (published, discarded or expired). A named schema must exist before this file runs.
-- `outbox schema --grants` prints the privileges that each role needs.
--
-- To run this file by hand, put SET XACT_ABORT ON and BEGIN TRANSACTION before it and
-- COMMIT after it. Each statement ends with a semicolon at the end of a line.
--
-- Text is stored as UTF-8 bytes, so collations and code pages do not affect it and trailing
-- spaces count. Read it with CAST(topic AS varchar(255)); non-ASCII text needs a UTF-8
-- collation. The server ignores trailing zero bytes when it compares binary values. Where
-- that matters, statements also compare a hash or the length. Times are UTC.
--
-- There are no filtered indexes or computed columns. They would refuse inserts from
-- sessions with QUOTED_IDENTIFIER OFF, which is sqlcmd's default. Only row locks are
-- allowed: READPAST skips no others, and a page or table lock would block producers.

-- meta: one row.
CREATE TABLE {meta} (
    one      int          NOT NULL DEFAULT 1,
    -- The version of this schema, up to 3. Later versions are in the column step.
    version  int          NOT NULL,
    -- The number of lanes. The checks below use the same number.
    lanes    int          NOT NULL,
    -- When done was last purged.
    purge_at datetime2(6) NOT NULL DEFAULT '1970-01-01T00:00:00',
    CONSTRAINT {name:meta_pk} PRIMARY KEY CLUSTERED (one) WITH (ALLOW_PAGE_LOCKS = OFF),
    CONSTRAINT {name:meta_one} CHECK (one = 1)
);

-- ready: messages to publish. Producers insert rows and relays delete them. Relays also
-- insert delayed messages that are due, and operators replay and discard. Rows are never
-- updated.
CREATE TABLE {ready} (
    lane         int            NOT NULL,
    -- The order within a lane. Only this column assigns it. Gaps are harmless.
    seq          bigint         IDENTITY (1, 1) NOT NULL,
    id           binary(16)     NOT NULL,
    topic        varbinary(255) NOT NULL,
    [key]        varbinary(512) NULL,
    -- The first 8 bytes of SHA-256 of the key, big-endian, signed.
    key_hash     bigint         NULL,
    type         varbinary(255) NOT NULL,
    content_type varbinary(255) NOT NULL DEFAULT (CAST('application/json' AS varbinary(255))),
    -- A JSON object of strings, kept as it was written; {} by default.
    headers      varbinary(max) NOT NULL DEFAULT 0x7B7D,
    created_at   datetime2(6)   NOT NULL DEFAULT SYSUTCDATETIME(),
    -- The key's revision; optional.
    revision     bigint         NULL,
    -- How often an operator replayed the message.
    replay       int            NOT NULL DEFAULT 0,
    -- When the message became ready: it was inserted, fell due or was replayed.
    ready_at     datetime2(6)   NOT NULL DEFAULT SYSUTCDATETIME(),
    payload      varbinary(max) NULL,
    -- Messages are stored and read in this order.
    CONSTRAINT {name:pk} PRIMARY KEY CLUSTERED (lane, seq) WITH (ALLOW_PAGE_LOCKS = OFF),
    CONSTRAINT {name:key_has_hash} CHECK (([key] IS NULL AND key_hash IS NULL) OR ([key] IS NOT NULL AND key_hash IS NOT NULL)),
    -- Refuses a producer that assumes a different number of lanes.
    CONSTRAINT {name:lane_fits} CHECK (lane BETWEEN 0 AND {lanes} - 1 AND (key_hash IS NULL OR
        lane = (key_hash % {lanes} + {lanes} + CASE WHEN key_hash < 0 THEN {wrap} ELSE 0 END) % {lanes}))
);

-- A duplicate id fails in the producer's transaction.
CREATE UNIQUE NONCLUSTERED INDEX {name:id} ON {ready} (id) WITH (ALLOW_PAGE_LOCKS = OFF);

ALTER TABLE {ready} SET (LOCK_ESCALATION = DISABLE);

-- parked: messages that wait for a time (scheduled, retry), for an older message of their
-- key (held) or for an operator (dead).
CREATE TABLE {parked} (
    -- Identifies a parked row.
    pos          bigint          IDENTITY (1, 1) NOT NULL,
    lane         int             NOT NULL,
    -- The message's seq, or NULL if it was never ready.
    seq          bigint          NULL,
    id           binary(16)      NOT NULL,
    topic        varbinary(255)  NOT NULL,
    [key]        varbinary(512)  NULL,
    key_hash     bigint          NULL,
    type         varbinary(255)  NOT NULL,
    content_type varbinary(255)  NOT NULL DEFAULT (CAST('application/json' AS varbinary(255))),
    headers      varbinary(max)  NOT NULL DEFAULT 0x7B7D,
    created_at   datetime2(6)    NOT NULL DEFAULT SYSUTCDATETIME(),
    revision     bigint          NULL,
    replay       int             NOT NULL DEFAULT 0,
    state        varchar(9)      COLLATE Latin1_General_BIN2 NOT NULL DEFAULT 'scheduled',
    -- 1: this row holds back the newer messages of its key.
    blocking     int             NOT NULL DEFAULT 0,
    -- Publish attempts that failed.
    attempts     int             NOT NULL DEFAULT 0,
    -- When a scheduled or retry message is due. From the year 2110 on, it waits for a pause
    -- or a rate limit.
    available_at datetime2(6)    NULL,
    -- The last error.
    reason       varbinary(2000) NULL,
    parked_at    datetime2(6)    NOT NULL DEFAULT SYSUTCDATETIME(),
    -- Distinguishes rows with the same id in the unique index below. It is 0 while the row
    -- is scheduled. After that it is seq, or -pos if seq is NULL.
    twin         bigint          NOT NULL DEFAULT 0,
    payload      varbinary(max)  NULL,
    CONSTRAINT {name:parked_pk} PRIMARY KEY CLUSTERED (pos) WITH (ALLOW_PAGE_LOCKS = OFF),
    CONSTRAINT {name:parked_due} CHECK ((state IN ('scheduled', 'retry') AND available_at IS NOT NULL)
        OR (state IN ('held', 'dead') AND available_at IS NULL)),
    CONSTRAINT {name:parked_order} CHECK (state IN ('scheduled', 'dead') OR seq IS NOT NULL),
    CONSTRAINT {name:parked_head} CHECK (blocking = 0 OR
        (blocking = 1 AND key_hash IS NOT NULL AND seq IS NOT NULL AND state IN ('retry', 'dead'))),
    CONSTRAINT {name:parked_held} CHECK (state <> 'held' OR key_hash IS NOT NULL),
    CONSTRAINT {name:parked_twin} CHECK ((state = 'scheduled' AND twin = 0) OR (state <> 'scheduled' AND twin <> 0)),
    CONSTRAINT {name:parked_key_has_hash} CHECK (([key] IS NULL AND key_hash IS NULL) OR ([key] IS NOT NULL AND key_hash IS NOT NULL)),
    CONSTRAINT {name:parked_lane_fits} CHECK (lane BETWEEN 0 AND {lanes} - 1 AND (key_hash IS NULL OR
        lane = (key_hash % {lanes} + {lanes} + CASE WHEN key_hash < 0 THEN {wrap} ELSE 0 END) % {lanes}))
);

-- Finds a lane's due rows. It includes held and dead rows, so that they can be counted.
CREATE NONCLUSTERED INDEX {name:parked_due_at} ON {parked} (lane, state, available_at) WITH (ALLOW_PAGE_LOCKS = OFF);

-- The blocked keys.
CREATE NONCLUSTERED INDEX {name:parked_blocked} ON {parked} (blocking, lane, key_hash, seq) WITH (ALLOW_PAGE_LOCKS = OFF);

-- Finds a key's rows by state, such as its first held row.
CREATE NONCLUSTERED INDEX {name:parked_key} ON {parked} (lane, key_hash, state, seq) WITH (ALLOW_PAGE_LOCKS = OFF);

-- Scheduling an id twice fails in the producer's transaction. Other parked rows may share
-- an id. Operators' lookups also use this index.
CREATE UNIQUE NONCLUSTERED INDEX {name:parked_id} ON {parked} (id, twin) WITH (ALLOW_PAGE_LOCKS = OFF);

ALTER TABLE {parked} SET (LOCK_ESCALATION = DISABLE);

-- done: published, discarded and expired messages, kept for the retention period. An expired
-- message has the outcome discarded. Rows are added in time order and purged oldest first.
CREATE TABLE {done} (
    done_at      datetime2(6)    NOT NULL DEFAULT SYSUTCDATETIME(),
    pos          bigint          IDENTITY (1, 1) NOT NULL,
    lane         int             NOT NULL,
    seq          bigint          NULL,
    id           binary(16)      NOT NULL,
    topic        varbinary(255)  NOT NULL,
    [key]        varbinary(512)  NULL,
    key_hash     bigint          NULL,
    type         varbinary(255)  NOT NULL,
    content_type varbinary(255)  NOT NULL,
    headers      varbinary(max)  NOT NULL,
    created_at   datetime2(6)    NOT NULL,
    revision     bigint          NULL,
    replay       int             NOT NULL,
    -- Publish attempts, the successful one included.
    attempts     int             NOT NULL,
    outcome      varchar(9)      COLLATE Latin1_General_BIN2 NOT NULL,
    reason       varbinary(2000) NULL,
    payload      varbinary(max)  NULL,
    -- Begins with the time, so that the table can be partitioned by it.
    CONSTRAINT {name:done_pk} PRIMARY KEY CLUSTERED (done_at, pos) WITH (ALLOW_PAGE_LOCKS = OFF),
    CONSTRAINT {name:done_outcome} CHECK (outcome IN ('published', 'discarded'))
);

-- For replay by id. Not unique: a replayed message is done twice.
CREATE NONCLUSTERED INDEX {name:done_id} ON {done} (id, done_at, pos) WITH (ALLOW_PAGE_LOCKS = OFF);

ALTER TABLE {done} SET (LOCK_ESCALATION = DISABLE);

-- lane: each lane's owner and lease. The epoch is the fence: a relay locks the row, and
-- writes only if the epoch is unchanged.
CREATE TABLE {lane} (
    lane        int            NOT NULL,
    epoch       bigint         NOT NULL DEFAULT 0,
    owner       varbinary(255) NOT NULL DEFAULT 0x,
    lease_until datetime2(6)   NOT NULL DEFAULT '1970-01-01T00:00:00',
    served_at   datetime2(6)   NOT NULL DEFAULT '1970-01-01T00:00:00',
    CONSTRAINT {name:lane_pk} PRIMARY KEY CLUSTERED (lane) WITH (ALLOW_PAGE_LOCKS = OFF)
);

ALTER TABLE {lane} SET (LOCK_ESCALATION = DISABLE);

WITH digit (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM digit WHERE n < 31)
INSERT INTO {lane} (lane)
SELECT a.n * 32 + b.n FROM digit AS a CROSS JOIN digit AS b WHERE a.n * 32 + b.n < {lanes};

-- inbox: the ids of the messages that each consumer has received or handled, and its notes
-- about them. The key holds the SHA-256 of each text, because index keys are limited to 900
-- bytes and ignore trailing zero bytes.
CREATE TABLE {inbox} (
    consumer_hash binary(32)      NOT NULL,
    message_hash  binary(32)      NOT NULL,
    recorded_at   datetime2(6)    NOT NULL DEFAULT SYSUTCDATETIME(),
    consumer      varbinary(512)  NOT NULL,
    message_id    varbinary(2048) NOT NULL,
    CONSTRAINT {name:inbox_pk} PRIMARY KEY CLUSTERED (consumer_hash, message_hash) WITH (ALLOW_PAGE_LOCKS = OFF)
);

-- For the purge.
CREATE NONCLUSTERED INDEX {name:inbox_recorded_at} ON {inbox} (recorded_at) WITH (ALLOW_PAGE_LOCKS = OFF);

ALTER TABLE {inbox} SET (LOCK_ESCALATION = DISABLE);

INSERT INTO {meta} (version, lanes) VALUES (1, {lanes});
