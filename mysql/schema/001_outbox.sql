-- The outbox, version 1.
--
-- A message moves between three tables: ready (can be published), parked (waits, or needs an
-- operator) and done (published, discarded or expired). Create the database first.
-- `outbox schema --grants` prints the privileges that each role needs.
--
-- Text is stored as UTF-8 in binary columns, so character sets, collations and padding do
-- not affect it. The mysql client shows it with --skip-binary-as-hex. Times are UTC. Each
-- statement ends with a semicolon at the end of a line. After an interruption, run this
-- file again: DDL commits implicitly, so the version stays 0 until the end.
--
-- ADDTIME adds nothing. It is there because sqlc cannot read UTC_TIMESTAMP alone as a default.

-- meta: one row.
CREATE TABLE IF NOT EXISTS {meta} (
    one      TINYINT     NOT NULL PRIMARY KEY DEFAULT 1,
    -- The schema version up to 3, or 0 during creation. Later versions are in the column
    -- step.
    version  INT         NOT NULL,
    -- The number of lanes. It must match the checks below.
    lanes    INT         NOT NULL,
    -- When done was last purged.
    purge_at DATETIME(6) NOT NULL DEFAULT '1970-01-01 00:00:00',
    CONSTRAINT {name:meta_one} CHECK (one = 1)
) ENGINE = InnoDB;

INSERT INTO {meta} (version, lanes)
SELECT n.version, {lanes} FROM (SELECT 0 AS version) AS n
WHERE NOT EXISTS (SELECT 1 FROM {meta} AS m);

-- ready: messages to publish. Producers insert rows and relays delete them. Relays also
-- insert delayed messages that are due, and operators replay and discard.
CREATE TABLE IF NOT EXISTS {ready} (
    lane         INT            NOT NULL,
    -- The order within a lane. Only this table assigns it.
    seq          BIGINT         NOT NULL AUTO_INCREMENT,
    id           BINARY(16)     NOT NULL,
    topic        VARBINARY(255) NOT NULL,
    `key`        VARBINARY(512),
    -- The first 8 bytes of SHA-256 of the key, big-endian, signed.
    key_hash     BIGINT,
    type         VARBINARY(255) NOT NULL,
    content_type VARBINARY(255) NOT NULL DEFAULT 'application/json',
    -- A JSON object of strings, stored verbatim.
    headers      MEDIUMBLOB     NOT NULL DEFAULT ('{}'),
    created_at   DATETIME(6)    NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    -- The optional revision of the entity that the key names.
    revision     BIGINT,
    -- How often an operator replayed the message.
    replay       INT            NOT NULL DEFAULT 0,
    -- When the message was inserted, surfaced or replayed.
    ready_at     DATETIME(6)    NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    payload      LONGBLOB,
    -- Stores messages in the order that relays read them.
    PRIMARY KEY (lane, seq),
    -- AUTO_INCREMENT requires this index.
    KEY {name:seq} (seq),
    -- A duplicate id fails in the producer's transaction.
    UNIQUE KEY {name:id} (id),
    CONSTRAINT {name:key_has_hash} CHECK ((`key` IS NULL) = (key_hash IS NULL)),
    -- Refuses a producer that assumes another number of lanes.
    CONSTRAINT {name:lane_fits} CHECK (lane BETWEEN 0 AND {lanes} - 1 AND (key_hash IS NULL OR
        lane = (key_hash % {lanes} + {lanes} + CASE WHEN key_hash < 0 THEN {wrap} ELSE 0 END) % {lanes}))
) ENGINE = InnoDB;

-- parked: messages that wait for a time (scheduled, retry), an older message (held) or an
-- operator (dead).
CREATE TABLE IF NOT EXISTS {parked} (
    -- Identifies a parked row.
    pos          BIGINT          NOT NULL AUTO_INCREMENT PRIMARY KEY,
    lane         INT             NOT NULL,
    -- NULL if the message was never ready.
    seq          BIGINT,
    id           BINARY(16)      NOT NULL,
    topic        VARBINARY(255)  NOT NULL,
    `key`        VARBINARY(512),
    key_hash     BIGINT,
    type         VARBINARY(255)  NOT NULL,
    content_type VARBINARY(255)  NOT NULL DEFAULT 'application/json',
    headers      MEDIUMBLOB      NOT NULL DEFAULT ('{}'),
    created_at   DATETIME(6)     NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    revision     BIGINT,
    replay       INT             NOT NULL DEFAULT 0,
    state        VARBINARY(9)    NOT NULL DEFAULT 'scheduled',
    -- This row holds back the newer messages of its key.
    blocking     TINYINT         NOT NULL DEFAULT 0,
    -- Publish attempts that failed.
    attempts     INT             NOT NULL DEFAULT 0,
    -- When a scheduled or retry message is due. From the year 2110 on, it waits for a pause
    -- or a rate limit.
    available_at DATETIME(6),
    -- The last error.
    reason       VARBINARY(2000),
    parked_at    DATETIME(6)     NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    payload      LONGBLOB,
    -- The id while the message is scheduled, for the unique key below.
    scheduled_id BINARY(16)      GENERATED ALWAYS AS (CASE WHEN state = 'scheduled' THEN id END) STORED,
    -- Finds a lane's due rows, and counts rows by state.
    KEY {name:parked_due_at} (lane, state, available_at),
    -- The blocked keys.
    KEY {name:parked_blocked} (blocking, lane, key_hash, seq),
    -- Finds a key's first held row.
    KEY {name:parked_key} (lane, key_hash, state, seq),
    -- For operators. Not unique: a parked message may share its id with another.
    KEY {name:parked_id} (id),
    -- A duplicate scheduled id fails in the producer's transaction.
    UNIQUE KEY {name:parked_scheduled_id} (scheduled_id),
    CONSTRAINT {name:parked_state} CHECK (state IN ('scheduled', 'retry', 'held', 'dead')),
    CONSTRAINT {name:parked_due} CHECK ((state IN ('scheduled', 'retry')) = (available_at IS NOT NULL)),
    CONSTRAINT {name:parked_order} CHECK (state IN ('scheduled', 'dead') OR seq IS NOT NULL),
    CONSTRAINT {name:parked_head} CHECK (blocking = 0 OR
        (blocking = 1 AND key_hash IS NOT NULL AND seq IS NOT NULL AND state IN ('retry', 'dead'))),
    CONSTRAINT {name:parked_held} CHECK (state <> 'held' OR key_hash IS NOT NULL),
    CONSTRAINT {name:parked_key_has_hash} CHECK ((`key` IS NULL) = (key_hash IS NULL)),
    CONSTRAINT {name:parked_lane_fits} CHECK (lane BETWEEN 0 AND {lanes} - 1 AND (key_hash IS NULL OR
        lane = (key_hash % {lanes} + {lanes} + CASE WHEN key_hash < 0 THEN {wrap} ELSE 0 END) % {lanes}))
) ENGINE = InnoDB;

-- done: published, discarded and expired messages, kept for the retention period. An expired
-- message has the outcome discarded. The purge removes the oldest first.
CREATE TABLE IF NOT EXISTS {done} (
    done_at      DATETIME(6)    NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    pos          BIGINT         NOT NULL AUTO_INCREMENT,
    lane         INT            NOT NULL,
    seq          BIGINT,
    id           BINARY(16)     NOT NULL,
    topic        VARBINARY(255) NOT NULL,
    `key`        VARBINARY(512),
    key_hash     BIGINT,
    type         VARBINARY(255) NOT NULL,
    content_type VARBINARY(255) NOT NULL,
    headers      MEDIUMBLOB     NOT NULL,
    created_at   DATETIME(6)    NOT NULL,
    revision     BIGINT,
    replay       INT            NOT NULL,
    -- Publish attempts, the successful one included.
    attempts     INT            NOT NULL,
    outcome      VARBINARY(9)   NOT NULL,
    reason       VARBINARY(2000),
    payload      LONGBLOB,
    -- Begins with the time, so that the table can be partitioned by it.
    PRIMARY KEY (done_at, pos),
    -- AUTO_INCREMENT requires this index.
    KEY {name:done_pos} (pos),
    -- For replay by id. Not unique: a replayed message is done twice.
    KEY {name:done_id} (id),
    CONSTRAINT {name:done_outcome} CHECK (outcome IN ('published', 'discarded'))
) ENGINE = InnoDB;

-- lane: the leases. The epoch is the fence: a relay locks the lane's row and writes only
-- if the epoch is unchanged.
CREATE TABLE IF NOT EXISTS {lane} (
    lane        INT            NOT NULL PRIMARY KEY,
    epoch       BIGINT         NOT NULL DEFAULT 0,
    owner       VARBINARY(255) NOT NULL DEFAULT '',
    lease_until DATETIME(6)    NOT NULL DEFAULT '1970-01-01 00:00:00',
    served_at   DATETIME(6)    NOT NULL DEFAULT '1970-01-01 00:00:00'
) ENGINE = InnoDB;

INSERT INTO {lane} (lane)
WITH RECURSIVE digit (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM digit WHERE n < 31)
SELECT a.n * 32 + b.n FROM digit AS a CROSS JOIN digit AS b
WHERE a.n * 32 + b.n < {lanes} AND NOT EXISTS (SELECT 1 FROM {lane} AS l WHERE l.lane = a.n * 32 + b.n);

-- inbox: the ids of the messages that each consumer has received or handled, and its notes
-- about them.
CREATE TABLE IF NOT EXISTS {inbox} (
    consumer    VARBINARY(512)  NOT NULL,
    message_id  VARBINARY(2048) NOT NULL,
    recorded_at DATETIME(6)     NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    PRIMARY KEY (consumer, message_id),
    -- For the purge.
    KEY {name:inbox_recorded_at} (recorded_at)
) ENGINE = InnoDB;

UPDATE {meta} SET version = 1 WHERE one = 1 AND version = 0;

-- For a session with autocommit=0.
COMMIT;
