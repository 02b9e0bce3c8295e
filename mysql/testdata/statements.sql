-- step 1: the outbox --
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
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_meta` (
    one      TINYINT     NOT NULL PRIMARY KEY DEFAULT 1,
    -- The schema version up to 3, or 0 during creation. Later versions are in the column
    -- step.
    version  INT         NOT NULL,
    -- The number of lanes. It must match the checks below.
    lanes    INT         NOT NULL,
    -- When done was last purged.
    purge_at DATETIME(6) NOT NULL DEFAULT '1970-01-01 00:00:00',
    CONSTRAINT `order_meta_one` CHECK (one = 1)
) ENGINE = InnoDB;

INSERT INTO `Odd "x"`.`order_meta` (version, lanes)
SELECT n.version, 11 FROM (SELECT 0 AS version) AS n
WHERE NOT EXISTS (SELECT 1 FROM `Odd "x"`.`order_meta` AS m);

-- ready: messages to publish. Producers insert rows and relays delete them. Relays also
-- insert delayed messages that are due, and operators replay and discard.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order` (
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
    KEY `order_seq` (seq),
    -- A duplicate id fails in the producer's transaction.
    UNIQUE KEY `order_id` (id),
    CONSTRAINT `order_key_has_hash` CHECK ((`key` IS NULL) = (key_hash IS NULL)),
    -- Refuses a producer that assumes another number of lanes.
    CONSTRAINT `order_lane_fits` CHECK (lane BETWEEN 0 AND 11 - 1 AND (key_hash IS NULL OR
        lane = (key_hash % 11 + 11 + CASE WHEN key_hash < 0 THEN 5 ELSE 0 END) % 11))
) ENGINE = InnoDB;

-- parked: messages that wait for a time (scheduled, retry), an older message (held) or an
-- operator (dead).
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_parked` (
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
    KEY `order_parked_due_at` (lane, state, available_at),
    -- The blocked keys.
    KEY `order_parked_blocked` (blocking, lane, key_hash, seq),
    -- Finds a key's first held row.
    KEY `order_parked_key` (lane, key_hash, state, seq),
    -- For operators. Not unique: a parked message may share its id with another.
    KEY `order_parked_id` (id),
    -- A duplicate scheduled id fails in the producer's transaction.
    UNIQUE KEY `order_parked_scheduled_id` (scheduled_id),
    CONSTRAINT `order_parked_state` CHECK (state IN ('scheduled', 'retry', 'held', 'dead')),
    CONSTRAINT `order_parked_due` CHECK ((state IN ('scheduled', 'retry')) = (available_at IS NOT NULL)),
    CONSTRAINT `order_parked_order` CHECK (state IN ('scheduled', 'dead') OR seq IS NOT NULL),
    CONSTRAINT `order_parked_head` CHECK (blocking = 0 OR
        (blocking = 1 AND key_hash IS NOT NULL AND seq IS NOT NULL AND state IN ('retry', 'dead'))),
    CONSTRAINT `order_parked_held` CHECK (state <> 'held' OR key_hash IS NOT NULL),
    CONSTRAINT `order_parked_key_has_hash` CHECK ((`key` IS NULL) = (key_hash IS NULL)),
    CONSTRAINT `order_parked_lane_fits` CHECK (lane BETWEEN 0 AND 11 - 1 AND (key_hash IS NULL OR
        lane = (key_hash % 11 + 11 + CASE WHEN key_hash < 0 THEN 5 ELSE 0 END) % 11))
) ENGINE = InnoDB;

-- done: published, discarded and expired messages, kept for the retention period. An expired
-- message has the outcome discarded. The purge removes the oldest first.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_done` (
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
    KEY `order_done_pos` (pos),
    -- For replay by id. Not unique: a replayed message is done twice.
    KEY `order_done_id` (id),
    CONSTRAINT `order_done_outcome` CHECK (outcome IN ('published', 'discarded'))
) ENGINE = InnoDB;

-- lane: the leases. The epoch is the fence: a relay locks the lane's row and writes only
-- if the epoch is unchanged.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_lane` (
    lane        INT            NOT NULL PRIMARY KEY,
    epoch       BIGINT         NOT NULL DEFAULT 0,
    owner       VARBINARY(255) NOT NULL DEFAULT '',
    lease_until DATETIME(6)    NOT NULL DEFAULT '1970-01-01 00:00:00',
    served_at   DATETIME(6)    NOT NULL DEFAULT '1970-01-01 00:00:00'
) ENGINE = InnoDB;

INSERT INTO `Odd "x"`.`order_lane` (lane)
WITH RECURSIVE digit (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM digit WHERE n < 31)
SELECT a.n * 32 + b.n FROM digit AS a CROSS JOIN digit AS b
WHERE a.n * 32 + b.n < 11 AND NOT EXISTS (SELECT 1 FROM `Odd "x"`.`order_lane` AS l WHERE l.lane = a.n * 32 + b.n);

-- inbox: the ids of the messages that each consumer has received or handled, and its notes
-- about them.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_inbox` (
    consumer    VARBINARY(512)  NOT NULL,
    message_id  VARBINARY(2048) NOT NULL,
    recorded_at DATETIME(6)     NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    PRIMARY KEY (consumer, message_id),
    -- For the purge.
    KEY `order_inbox_recorded_at` (recorded_at)
) ENGINE = InnoDB;

UPDATE `Odd "x"`.`order_meta` SET version = 1 WHERE one = 1 AND version = 0;

-- For a session with autocommit=0.
COMMIT;

-- step 2: revisions --
-- The outbox, version 2: revisions, which count the messages of every key.
--
-- Both tables stay empty unless an outbox or an inbox uses revisions. Rows hold a key's
-- hash and its exact bytes. Apply the output of `outbox schema --grants` again afterwards.
-- After an interruption, run this file again.

-- revision: the last revision of a key. A producer's transaction updates the row, and
-- so producers of one key take turns.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_revision` (
    key_hash BIGINT         NOT NULL,
    `key`    VARBINARY(512) NOT NULL,
    revision BIGINT         NOT NULL,
    PRIMARY KEY (key_hash, `key`),
    CONSTRAINT `order_revision_counts` CHECK (revision >= 0)
) ENGINE = InnoDB;

-- progress: the last revision of a key that a consumer has handled.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_progress` (
    consumer VARBINARY(512) NOT NULL,
    key_hash BIGINT         NOT NULL,
    `key`    VARBINARY(512) NOT NULL,
    revision BIGINT         NOT NULL,
    PRIMARY KEY (consumer, key_hash, `key`),
    CONSTRAINT `order_progress_counts` CHECK (revision >= 0)
) ENGINE = InnoDB;

UPDATE `Odd "x"`.`order_meta` SET version = 2 WHERE one = 1 AND version = 1;

-- For a session with autocommit=0.
COMMIT;

-- step 3: the audit --
-- The outbox, version 3: the audit log of operators' actions.
--
-- The outbox never changes or deletes these rows, so delete old ones yourself. Apply the
-- output of `outbox schema --grants` again afterwards. After an interruption, run this
-- file again.

-- audit: each action has two rows with the same id, for its start and its result.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_audit` (
    pos        BIGINT          NOT NULL AUTO_INCREMENT PRIMARY KEY,
    written_at DATETIME(6)     NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    id         BINARY(16)      NOT NULL,
    -- 1 in the result row.
    ended      TINYINT         NOT NULL,
    who        VARBINARY(255)  NOT NULL,
    action     VARBINARY(32)   NOT NULL,
    -- The selected messages.
    selection  VARBINARY(2000) NOT NULL,
    -- The operator's reason.
    why        VARBINARY(1000) NOT NULL,
    -- In the result row: the number of changed messages, and the error, if any.
    changed    BIGINT,
    failure    VARBINARY(2000),
    UNIQUE KEY `order_audit_id` (id, ended),
    CONSTRAINT `order_audit_ends` CHECK ((ended = 0 AND changed IS NULL) OR (ended = 1 AND changed IS NOT NULL))
) ENGINE = InnoDB;

UPDATE `Odd "x"`.`order_meta` SET version = 3 WHERE one = 1 AND version = 2;

-- For a session with autocommit=0.
COMMIT;

-- step 4: running relays --
-- The outbox, version 4: running relays.
--
-- Afterwards, apply the output of `outbox schema --grants` again.
-- After an interruption, run this file again and skip the ALTER TABLE if the column exists.

-- relay: the running relays, idle ones included. Status lists them, a pause waits for them,
-- and relays read them to find each other.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_relay` (
    owner      VARBINARY(255) NOT NULL PRIMARY KEY,
    seen_at    DATETIME(6)    NOT NULL,
    expires_at DATETIME(6)    NOT NULL
) ENGINE = InnoDB;

-- step is the last step applied. From here on, version is the oldest program that the
-- schema serves. The column is virtual because adding a stored one, even instantly, fails
-- running transactions that then read the table (error 1412).
ALTER TABLE `Odd "x"`.`order_meta` ADD COLUMN step INT GENERATED ALWAYS AS (4) VIRTUAL;

-- step 5: identity --
-- The outbox, version 5: its identity, and tables that every dump tool can restore.
--
-- This step replaces both generated columns, because
-- MariaDB's dump tool writes their values and MySQL refuses them. No statement copies parked
-- while producers wait. After an interruption, run this file again and skip an ALTER TABLE
-- whose column is already there or gone.

-- With NO_ZERO_DATE, MySQL before 8.0.24 cannot alter parked.
SET @outbox_sql_mode = @@SESSION.sql_mode, SESSION sql_mode = 'STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION';

-- scheduled is 1 while the message is scheduled, and NULL otherwise. Whoever changes state
-- from or to 'scheduled' sets it. The default comes second, or the server would copy the table.
-- If parked has a BEFORE INSERT trigger, MySQL's default is always 1, so an insert of any other
-- state names the column.
ALTER TABLE `Odd "x"`.`order_parked` ADD COLUMN scheduled TINYINT;
ALTER TABLE `Odd "x"`.`order_parked` ALTER COLUMN scheduled SET DEFAULT (CASE WHEN state = 'scheduled' THEN 1 END);

-- At a stricter level, the update would block producers. The variable takes it past a move's fence.
SET @outbox_move = 1;
COMMIT;
SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
UPDATE `Odd "x"`.`order_parked` SET scheduled = CASE WHEN state = 'scheduled' THEN 1 END
WHERE pos > 0 AND (state = 'scheduled') = (scheduled IS NULL);
SET @outbox_move = NULL;

-- A duplicate scheduled id fails in the producer's transaction, also while the key changes.
ALTER TABLE `Odd "x"`.`order_parked` DROP KEY `order_parked_scheduled_id`, ADD UNIQUE KEY `order_parked_scheduled_id` (id, scheduled), LOCK = NONE;
ALTER TABLE `Odd "x"`.`order_parked` DROP COLUMN scheduled_id;

-- outbox_id tells this outbox from all others. A program that starts at this
-- instant can fail with error 1412, and must start again. Migrate avoids that.
ALTER TABLE `Odd "x"`.`order_meta` DROP COLUMN step, ADD COLUMN step INT NOT NULL DEFAULT 5, ADD COLUMN outbox_id BINARY(16);
UPDATE `Odd "x"`.`order_meta` SET step = 5, outbox_id = COALESCE(outbox_id, UNHEX(LEFT(SHA2(CONCAT(UUID(), RAND()), 256), 32))) WHERE one = 1;

SET SESSION sql_mode = @outbox_sql_mode, @outbox_sql_mode = NULL;

-- For a session with autocommit=0.
COMMIT;

-- step 6: receivers --
-- The outbox, version 6: the reports of consumers.
--
-- Afterwards, apply the output of `outbox schema --grants` again.
-- After an interruption, run this file again.

-- receiver: the last report of each consumer instance, as JSON. Status shows the reports.
-- Consumers read them to count their instances, and to recall where they started and what
-- they have read.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_receiver` (
    owner   VARBINARY(255)  NOT NULL PRIMARY KEY,
    report  VARBINARY(2000) NOT NULL,
    seen_at DATETIME(6)     NOT NULL
) ENGINE = InnoDB;

UPDATE `Odd "x"`.`order_meta` SET step = 6 WHERE one = 1;

-- For a session with autocommit=0.
COMMIT;

-- step 7: controls --
-- The outbox, version 7: pauses, rate limits, TTLs and consumers' positions.
--
-- Afterwards, apply the output of `outbox schema --grants` again.
-- After an interruption, run this file again.

-- control: pauses, rate limits and TTLs, the relays' confirmations and warnings, and a
-- consumer's name and positions in its broker.
CREATE TABLE IF NOT EXISTS `Odd "x"`.`order_control` (
    kind   VARBINARY(16)   NOT NULL,
    name   VARBINARY(128)  NOT NULL,
    -- A row changes only if its number is still the one that was read.
    number BIGINT          NOT NULL,
    value  VARBINARY(2000) NOT NULL,
    PRIMARY KEY (kind, name)
) ENGINE = InnoDB;

UPDATE `Odd "x"`.`order_meta` SET step = 7 WHERE one = 1;

-- For a session with autocommit=0.
COMMIT;

-- poll --
-- Polls during a backlog and locks nothing. It reads each lane's newest ready row, because
-- unpurged deleted rows lie at the old end.
(SELECT l.lane, l.epoch, COALESCE(((SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)
    OR (SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)), 0), l.owner <> ''
FROM `Odd "x"`.`order_lane` AS l
WHERE (l.lease_until <= UTC_TIMESTAMP(6) OR l.owner = '' OR l.owner = ?)
  AND ((SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
         WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
    OR ((SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)
    OR (SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)))
ORDER BY CASE WHEN l.served_at <= UTC_TIMESTAMP(6) THEN l.served_at ELSE TIMESTAMP'1970-01-01 00:00:00' END, l.lane
LIMIT ?)
UNION ALL
SELECT -1, CAST(COALESCE(SUM(c.number), 0) AS SIGNED), 0, 0 FROM `Odd "x"`.`order_control` AS c WHERE c.kind = 'rule'

-- look --
-- Polls in one round trip and locks nothing. The first part lists the lanes of the first ready
-- rows above a floor. Grouping them would need a temporary table. The second lists the free
-- lanes, whether a parked row is due, whether each has an owner, and when it was served.
(SELECT 0, r.lane, 0, 0, 0, NULL FROM `Odd "x"`.`order` AS r FORCE INDEX (`order_seq`) WHERE r.seq > ? ORDER BY r.seq LIMIT ?)
UNION ALL
SELECT @@autocommit, l.lane, l.epoch, COALESCE(((SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)
    OR (SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)), 0), l.owner <> '', TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', CASE WHEN l.served_at <= UTC_TIMESTAMP(6) THEN l.served_at ELSE TIMESTAMP'1970-01-01 00:00:00' END)
FROM `Odd "x"`.`order_lane` AS l
WHERE (l.lease_until <= UTC_TIMESTAMP(6) OR l.owner = '' OR l.owner = ?)
UNION ALL
SELECT 0, -1, CAST(COALESCE(SUM(c.number), 0) AS SIGNED), 0, 0, NULL FROM `Odd "x"`.`order_control` AS c WHERE c.kind = 'rule'

-- readyAbove --
-- Reads the first ready rows above a floor from the index on seq.
SELECT r.lane, r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (`order_seq`) WHERE r.seq > ? ORDER BY r.seq LIMIT ?

-- newest --
-- Shows the next seq. MySQL's information schema may be a day out of date.
SHOW CREATE TABLE `Odd "x"`.`order`

-- pending --
-- Like poll, but covers all lanes.
SELECT
    COALESCE(MAX((SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
         WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
    OR COALESCE(((SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)
    OR (SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)), 0)), 0),
    COALESCE(MAX(NOT (l.lease_until <= UTC_TIMESTAMP(6) OR l.owner = '' OR l.owner = ?)), 0)
FROM `Odd "x"`.`order_lane` AS l

-- lease --
-- Reports whether the lease is held. Locks nothing.
SELECT COUNT(*) FROM `Odd "x"`.`order_lane` WHERE lane = ? AND owner = ? AND epoch = ?

-- claim --
-- Locks the lane row, or skips it if another session holds it.
SELECT l.epoch FROM `Odd "x"`.`order_lane` AS l
WHERE l.lane = ? AND (l.lease_until <= UTC_TIMESTAMP(6) OR l.owner = '' OR l.owner = ?)
FOR UPDATE SKIP LOCKED

-- own --
-- Runs while claim holds the lock.
UPDATE `Odd "x"`.`order_lane`
SET owner = ?, epoch = epoch + 1, served_at = UTC_TIMESTAMP(6), lease_until = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND
WHERE lane = ?

-- fence --
-- Waits for the lane row's lock, then checks the latest lease. It returns a row because a
-- count of changed rows would be ambiguous.
SELECT epoch FROM `Odd "x"`.`order_lane` WHERE lane = ? AND owner = ? AND epoch = ? FOR UPDATE

-- extend --
-- Runs after the fence.
UPDATE `Odd "x"`.`order_lane` SET lease_until = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND WHERE lane = ?

-- release --
-- The inner query is the fence. It locks the lane row or skips it.
UPDATE (
    SELECT c.lane FROM `Odd "x"`.`order_lane` AS c FORCE INDEX (PRIMARY)
    WHERE c.lane = ? AND c.owner = ? AND c.epoch = ?
    LIMIT 1 FOR UPDATE SKIP LOCKED
) AS n
STRAIGHT_JOIN `Odd "x"`.`order_lane` AS l FORCE INDEX (PRIMARY) ON l.lane = n.lane
SET l.owner = '', l.epoch = LAST_INSERT_ID(l.epoch * 2 + @@autocommit) DIV 2, l.lease_until = TIMESTAMP'1970-01-01 00:00:00'

-- end --
-- Runs after the fence. Clearing the owner makes later fences fail.
UPDATE `Odd "x"`.`order_lane` SET owner = '', lease_until = TIMESTAMP'1970-01-01 00:00:00' WHERE lane = ?

-- insert --
INSERT INTO `Odd "x"`.`order` (lane, id, topic, `key`, key_hash, type, content_type, payload, headers, revision, replay)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?), (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)

-- schedule --
INSERT INTO `Odd "x"`.`order_parked` (lane, id, topic, `key`, key_hash, type, content_type, payload, headers, revision, replay, available_at)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND), (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND)

-- dueScheduled --
-- Lists due messages, and whether each id is already ready.
SELECT p.pos, p.id, (SELECT 1 FROM `Odd "x"`.`order` AS r FORCE INDEX (`order_id`) WHERE r.id = p.id LIMIT 1) IS NOT NULL
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
WHERE p.lane = ? AND p.state = 'scheduled' AND p.available_at <= UTC_TIMESTAMP(6)
ORDER BY p.available_at, p.pos
LIMIT ?

-- surface --
-- Assigns seqs in list order.
INSERT INTO `Odd "x"`.`order` (lane, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay)
SELECT p.lane, p.id, p.topic, p.`key`, p.key_hash, p.type, p.content_type, p.payload, p.headers, p.created_at, p.revision, p.replay
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
ORDER BY n.nth

-- surfacedTwice --
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'dead', p.available_at = NULL, p.reason = ?

-- deleteParked --
DELETE p FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos AND p.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32))
WHERE p.lane = ?

-- readyCount --
-- Counts the first ready rows above a floor.
SELECT COUNT(*) FROM (SELECT r.lane, r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (`order_seq`) WHERE r.seq > ? ORDER BY r.seq LIMIT ?) AS m

-- ready --
-- Reads one range of ready's primary key.
SELECT m.seq,
    CASE WHEN (SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_blocked`)
               WHERE p.blocking = 1 AND p.lane = ? LIMIT 1) IS NULL
    THEN 0
    ELSE (SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_blocked`)
          WHERE p.blocking = 1 AND p.lane = m.lane AND p.key_hash = m.key_hash LIMIT 1) IS NOT NULL
    END,
    CONCAT(@@read_only) IN ('1', 'ON') OR @@innodb_read_only,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULL ELSE LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) * 16777216 END,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULLIF(m.headers, '{}') END, CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN m.payload END,
    CONCAT(m.id, m.topic), m.`key`, m.key_hash, m.type, NULLIF(m.content_type, 'application/json'), COALESCE(m.revision, 0), m.replay,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', m.created_at), TIMESTAMPDIFF(MICROSECOND, m.ready_at, UTC_TIMESTAMP(6))
FROM `Odd "x"`.`order` AS m FORCE INDEX (PRIMARY)
WHERE m.lane = ? AND m.seq > ?
ORDER BY m.seq
LIMIT ?

-- readyFew --
-- Reads one range of the index on seq, which also holds the lane.
SELECT m.seq, (SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_blocked`)
          WHERE p.blocking = 1 AND p.lane = m.lane AND p.key_hash = m.key_hash LIMIT 1) IS NOT NULL,
    CONCAT(@@read_only) IN ('1', 'ON') OR @@innodb_read_only,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULL ELSE LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) * 16777216 END,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULLIF(m.headers, '{}') END, CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN m.payload END,
    CONCAT(m.id, m.topic), m.`key`, m.key_hash, m.type, NULLIF(m.content_type, 'application/json'), COALESCE(m.revision, 0), m.replay,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', m.created_at), TIMESTAMPDIFF(MICROSECOND, m.ready_at, UTC_TIMESTAMP(6))
FROM `Odd "x"`.`order` AS m FORCE INDEX (`order_seq`)
WHERE m.lane = ? AND m.seq > ?
ORDER BY m.seq
LIMIT ?

-- readyBodies --
SELECT n.place, r.headers, CASE WHEN n.wanted = 1 THEN r.payload END
FROM JSON_TABLE(?, '$[*]' COLUMNS (place BIGINT PATH '$[0]', wanted INT PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.lane = ? AND r.seq = n.place

-- parkedBodies --
SELECT n.place, p.headers, CASE WHEN n.wanted = 1 THEN p.payload END
FROM JSON_TABLE(?, '$[*]' COLUMNS (place BIGINT PATH '$[0]', wanted INT PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.lane = ? AND p.pos = n.place

-- dueBarrier --
-- Lists the keys' blocking rows. A range of seq would pass the deleted rows of other keys.
SELECT b.key_hash, b.seq
FROM JSON_TABLE(?, '$[*]' COLUMNS (key_hash BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS b FORCE INDEX (`order_parked_blocked`)
   ON b.blocking = 1 AND b.lane = ? AND b.key_hash = n.key_hash

-- shelfHeads --
SELECT p.pos, p.seq, p.key_hash,
    (SELECT 1 FROM `Odd "x"`.`order_parked` AS h FORCE INDEX (`order_parked_key`)
     WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 'held' LIMIT 1) IS NOT NULL,
    LENGTH(p.headers) + COALESCE(LENGTH(p.payload), 0)
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
WHERE p.lane = ? AND p.state = 'retry' AND p.attempts >= 0
  AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL ? MICROSECOND AND p.available_at < TIMESTAMP'2110-01-01 00:00:00' + INTERVAL ? MICROSECOND
ORDER BY p.available_at, p.pos
LIMIT ?

-- dueHeld --
-- Lists a key's first held rows. UNION ALL joins one copy for each key.
(SELECT p.pos, p.seq, p.key_hash, 0, LENGTH(p.headers) + COALESCE(LENGTH(p.payload), 0)
 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_key`)
 WHERE p.lane = ? AND p.key_hash = ? AND p.state = 'held'
 ORDER BY p.seq
 LIMIT ?)

-- readParked --
-- Returns rows in list order.
SELECT COALESCE(m.seq, 0), 0,
    CONCAT(@@read_only) IN ('1', 'ON') OR @@innodb_read_only,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULL ELSE LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) * 16777216 END,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULLIF(m.headers, '{}') END, CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN m.payload END,
    CONCAT(m.id, m.topic), m.`key`, m.key_hash, m.type, NULLIF(m.content_type, 'application/json'), COALESCE(m.revision, 0), m.replay,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', m.created_at), TIMESTAMPDIFF(MICROSECOND, m.created_at, UTC_TIMESTAMP(6)), m.pos, m.attempts,
    TIMESTAMPDIFF(MICROSECOND, m.available_at, UTC_TIMESTAMP(6)), m.reason
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS m FORCE INDEX (PRIMARY) ON m.pos = n.pos
ORDER BY n.nth

-- settle --
-- Fences a settle and renews the lease.
UPDATE `Odd "x"`.`order_lane`
SET lease_until = IF(lease_until BETWEEN UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND AND UTC_TIMESTAMP(6) + INTERVAL 2 * ? MICROSECOND,
        lease_until, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND),
    served_at = UTC_TIMESTAMP(6)
WHERE lane = ? AND owner = ? AND epoch = ?

-- keysOfReady --
SELECT DISTINCT r.key_hash
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.seq = n.pos AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32)) AND r.lane = ?
WHERE r.key_hash IS NOT NULL

-- keysOfParked --
SELECT DISTINCT p.key_hash
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos AND p.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32))
WHERE p.lane = ? AND p.key_hash IS NOT NULL

-- archiveReady --
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
SELECT r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay, 1, 'published'
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.seq = n.pos AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32)) AND r.lane = ?
ORDER BY n.nth

-- archiveOne --
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
SELECT r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay, 1, 'published'
FROM `Odd "x"`.`order` AS r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?

-- archiveParked --
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
SELECT p.lane, p.seq, p.id, p.topic, p.`key`, p.key_hash, p.type, p.content_type, p.payload, p.headers, p.created_at, p.revision, p.replay,
    p.attempts + 1, 'published', p.reason
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos AND p.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32))
WHERE p.lane = ?
ORDER BY n.nth

-- archiveRound --
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
SELECT r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay, 1, 'published'
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, lane INT PATH '$[0]', seq BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.lane = n.lane AND r.seq = n.seq AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32))
ORDER BY n.nth

-- deleteRound --
DELETE r FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, lane INT PATH '$[0]', seq BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.lane = n.lane AND r.seq = n.seq AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32))

-- lockRange --
-- Fails at a row that is not committed.
SELECT r.seq, r.id
FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
WHERE r.lane = ? AND r.seq BETWEEN ? AND ?
ORDER BY r.seq
LIMIT ?
FOR UPDATE NOWAIT

-- archiveRange --
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
SELECT r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay, 1, 'published'
FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
WHERE r.lane = ? AND r.seq BETWEEN ? AND ?
ORDER BY r.seq
LIMIT ?

-- deleteRange --
-- Leaves the last row, because the server locks the one that ends a range. If its statistics
-- show an empty table, MySQL would scan and lock all of it. The hint makes that an error.
DELETE /*+ SET_VAR(sql_safe_updates = 1) */ r FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
WHERE r.lane = ? AND r.seq >= ? AND r.seq < ?

-- fail --
INSERT INTO `Odd "x"`.`order_parked` (scheduled, lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay,
    attempts, reason, blocking, state, available_at)
SELECT NULL, r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay,
    f.attempts, UNHEX(f.reason), f.blocking = 1 AND r.key_hash IS NOT NULL,
    CASE WHEN f.dead = 1 THEN 'dead' ELSE 'retry' END,
    CASE WHEN f.dead = 0 THEN UTC_TIMESTAMP(6) + INTERVAL f.delay MICROSECOND END
FROM JSON_TABLE(?, '$[*]' COLUMNS (
    place BIGINT PATH '$[0]', id CHAR(32) PATH '$[1]', attempts INT PATH '$[2]', dead INT PATH '$[3]', blocking INT PATH '$[4]',
    delay BIGINT PATH '$[5]', reason VARCHAR(4000) PATH '$[6]')) AS f
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.lane = ? AND r.seq = f.place AND r.id = UNHEX(f.id)
ORDER BY r.seq

-- failParked --
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (
    place BIGINT PATH '$[0]', id CHAR(32) PATH '$[1]', attempts INT PATH '$[2]', dead INT PATH '$[3]', blocking INT PATH '$[4]',
    delay BIGINT PATH '$[5]', reason VARCHAR(4000) PATH '$[6]')) AS f
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = f.place AND p.id = UNHEX(f.id)
SET p.attempts = f.attempts, p.reason = UNHEX(f.reason), p.blocking = (f.blocking = 1 AND p.key_hash IS NOT NULL),
    p.state = CASE WHEN f.dead = 1 THEN 'dead' ELSE 'retry' END, p.parked_at = UTC_TIMESTAMP(6),
    p.available_at = CASE WHEN f.dead = 0 THEN UTC_TIMESTAMP(6) + INTERVAL f.delay MICROSECOND END
WHERE p.lane = ?

-- hold --
INSERT INTO `Odd "x"`.`order_parked` (scheduled, lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, state)
SELECT NULL, r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay, 'held'
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.seq = n.pos AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32)) AND r.lane = ?
ORDER BY r.seq

-- deleteReady --
DELETE r FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.seq = n.pos AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32)) AND r.lane = ?

-- deleteOne --
DELETE FROM `Odd "x"`.`order` WHERE lane = ? AND seq = ? AND id = ?

-- demote --
-- Holds a blocking retry if its key has an older blocking or held row.
UPDATE (
    SELECT DISTINCT b.pos
    FROM JSON_TABLE(?, '$[*]' COLUMNS (key_hash BIGINT PATH '$')) AS n
    STRAIGHT_JOIN `Odd "x"`.`order_parked` AS b FORCE INDEX (`order_parked_blocked`)
       ON b.blocking = 1 AND b.lane = ? AND b.key_hash = n.key_hash
    WHERE b.state = 'retry'
      AND ((SELECT o.seq FROM `Odd "x"`.`order_parked` AS o FORCE INDEX (`order_parked_blocked`)
            WHERE o.blocking = 1 AND o.lane = b.lane AND o.key_hash = b.key_hash ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) < b.seq
        OR (SELECT o.seq FROM `Odd "x"`.`order_parked` AS o FORCE INDEX (`order_parked_key`)
            WHERE o.lane = b.lane AND o.key_hash = b.key_hash AND o.state = 'held' ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) < b.seq)
) AS d
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = d.pos
SET p.state = 'held', p.blocking = 0, p.available_at = NULL

-- firstHeld --
-- Finds each key's first held row, or 0. Within an UPDATE, this would lock each deleted row that it passes.
SELECT COALESCE((SELECT o.pos FROM `Odd "x"`.`order_parked` AS o FORCE INDEX (`order_parked_key`)
    WHERE o.lane = ? AND o.key_hash = n.key_hash AND o.state = 'held' ORDER BY o.lane, o.key_hash, o.seq LIMIT 1), 0)
FROM JSON_TABLE(?, '$[*]' COLUMNS (key_hash BIGINT PATH '$')) AS n

-- promote --
-- Makes the listed held rows heads, unless a blocking row precedes them.
UPDATE (
    SELECT DISTINCT h.pos
    FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
    STRAIGHT_JOIN `Odd "x"`.`order_parked` AS h FORCE INDEX (PRIMARY) ON h.pos = n.pos
    WHERE COALESCE((SELECT o.seq FROM `Odd "x"`.`order_parked` AS o FORCE INDEX (`order_parked_blocked`)
                    WHERE o.blocking = 1 AND o.lane = h.lane AND o.key_hash = h.key_hash
                    ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) > h.seq, 1) = 1
) AS d
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = d.pos
SET p.state = 'retry', p.blocking = 1, p.available_at = UTC_TIMESTAMP(6)

-- stats --
-- Each count uses an index and stops at the limit.
SELECT
    (SELECT COUNT(*) FROM (SELECT 1 FROM `Odd "x"`.`order` AS r LIMIT ?) AS c),
    (SELECT COUNT(*) FROM (
        SELECT 1 FROM `Odd "x"`.`order_lane` AS l STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
        ON p.lane = l.lane AND p.state = 'scheduled' LIMIT ?) AS c),
    (SELECT COUNT(*) FROM (
        SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
        WHERE p.lane IN (0,1,2,3,4,5,6,7,8,9,10) AND p.state = 'retry' AND p.available_at < TIMESTAMP'2110-01-01 00:00:00' LIMIT ?) AS c),
    (SELECT COUNT(*) FROM (
        SELECT 1 FROM `Odd "x"`.`order_lane` AS l STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
        ON p.lane = l.lane AND p.state = 'held' LIMIT ?) AS c),
    (SELECT COUNT(*) FROM (
        SELECT 1 FROM `Odd "x"`.`order_lane` AS l STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
        ON p.lane = l.lane AND p.state = 'dead' LIMIT ?) AS c),
    (SELECT COUNT(*) FROM (
        SELECT DISTINCT p.lane, p.key_hash FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_blocked`)
        WHERE p.blocking = 1 LIMIT ?) AS c),
    (SELECT COALESCE(GREATEST(0,
        COALESCE(MAX(TIMESTAMPDIFF(MICROSECOND, (
            SELECT r.ready_at FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
            WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT 1), UTC_TIMESTAMP(6))), 0),
        COALESCE(MAX(TIMESTAMPDIFF(MICROSECOND, (
            SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
            WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1), UTC_TIMESTAMP(6))), 0)), 0)
     FROM `Odd "x"`.`order_lane` AS l),
    (SELECT COUNT(*) FROM `Odd "x"`.`order_lane` WHERE owner <> '' AND lease_until > UTC_TIMESTAMP(6)),
    (SELECT COUNT(*) FROM `Odd "x"`.`order_lane` WHERE owner <> '' AND lease_until <= UTC_TIMESTAMP(6)),
    (SELECT COUNT(*) FROM `Odd "x"`.`order_lane`),
    (SELECT COUNT(*) FROM (
        SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
        WHERE p.lane IN (0,1,2,3,4,5,6,7,8,9,10) AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' LIMIT ?) AS c)

-- lockLane --
-- Locks the lane row by changing it. A cluster's nodes share writes, but not locks.
-- Operators may update only this column.
UPDATE `Odd "x"`.`order_lane` SET owner = CONCAT('+', owner) WHERE lane = ?

-- keepOwner --
-- Undoes the change of lockLane. The row stays locked and written.
UPDATE `Odd "x"`.`order_lane` SET owner = SUBSTRING(owner, 2) WHERE lane = ?

-- edit --
-- By parked's primary key, under the lane row's lock.
UPDATE `Odd "x"`.`order_parked` FORCE INDEX (PRIMARY) SET

-- requeueWaiting --
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.available_at = UTC_TIMESTAMP(6)

-- requeueUnplaced --
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'scheduled', p.available_at = UTC_TIMESTAMP(6), p.attempts = 0

-- requeueKeyless --
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'retry', p.available_at = UTC_TIMESTAMP(6), p.attempts = 0

-- requeueKeyed --
-- Holds the rows until demote and promote choose each key's head.
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'held', p.blocking = 0, p.available_at = NULL, p.attempts = 0

-- discard --
-- Runs under the lane row's lock.
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
SELECT p.lane, p.seq, p.id, p.topic, p.`key`, p.key_hash, p.type, p.content_type, p.payload, p.headers, p.created_at, p.revision, p.replay,
    p.attempts, 'discarded',
    CASE WHEN p.state = 'scheduled' THEN CONCAT('[outbox due] ', TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', p.available_at)) ELSE p.reason END
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
WHERE p.lane = ?
ORDER BY n.nth

-- discardReady --
-- Runs under the lane row's lock.
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome)
SELECT r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay, 0, 'discarded'
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.seq = n.pos AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32)) AND r.lane = ?
ORDER BY n.nth

-- replay --
-- Inserts like a producer and locks no lane. The replay count exceeds that of every done
-- row with this id, so each replay is distinct.
INSERT INTO `Odd "x"`.`order` (lane, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay)
SELECT d.lane, d.id, d.topic, d.`key`, d.key_hash, d.type, d.content_type, d.payload, d.headers, d.created_at, d.revision,
    1 + (SELECT MAX(o.replay) FROM `Odd "x"`.`order_done` AS o FORCE INDEX (`order_done_id`) WHERE o.id = d.id)
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, done_at BIGINT PATH '$[0]', pos BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_done` AS d FORCE INDEX (PRIMARY) ON d.done_at = TIMESTAMP'1970-01-01 00:00:00' + INTERVAL n.done_at MICROSECOND AND d.pos = n.pos
ORDER BY n.nth

-- choosePurge --
-- Locks the oldest done rows.
SELECT TIMESTAMPDIFF(MICROSECOND, d.done_at, TIMESTAMP'2100-01-01 00:00:00'), d.pos FROM `Odd "x"`.`order_done` AS d FORCE INDEX (PRIMARY)
WHERE d.done_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND AND d.attempts >= 0
ORDER BY d.done_at, d.pos
LIMIT ?
FOR UPDATE SKIP LOCKED

-- purge --
-- Deletes the locked rows by their full key, because pos may repeat after partitioning.
DELETE d FROM JSON_TABLE(?, '$[*]' COLUMNS (before_then BIGINT PATH '$[0]', pos BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_done` AS d FORCE INDEX (PRIMARY) ON d.done_at = TIMESTAMP'2100-01-01 00:00:00' - INTERVAL n.before_then MICROSECOND AND d.pos = n.pos

-- purgeable --
-- Counts the oldest done rows, up to the limit.
SELECT COUNT(*) FROM (
    SELECT 1 FROM `Odd "x"`.`order_done` AS d FORCE INDEX (PRIMARY)
    WHERE d.done_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND AND d.attempts >= 0
    LIMIT ?) AS c

-- purgeDue --
-- A future time means that the clock was set back, or that this statement waited for the lock.
SELECT one FROM `Odd "x"`.`order_meta`
WHERE one = 1 AND (purge_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND OR purge_at > UTC_TIMESTAMP(6))
FOR UPDATE

-- claimPurge --
-- Runs while purgeDue holds the lock.
UPDATE `Odd "x"`.`order_meta` SET purge_at = UTC_TIMESTAMP(6) WHERE one = 1

-- record --
-- Waits for any open transaction that inserted the same key. INSERT IGNORE would truncate
-- long values.
INSERT INTO `Odd "x"`.`order_inbox` (consumer, message_id) VALUES (?, ?)

-- recorded --
SELECT COUNT(*) FROM `Odd "x"`.`order_inbox` WHERE consumer = ? AND message_id = ?

-- recordedOf --
SELECT message_id FROM `Odd "x"`.`order_inbox` FORCE INDEX (PRIMARY) WHERE consumer = ? AND message_id IN

-- choosePurgeInbox --
-- Locks the oldest inbox rows.
SELECT i.consumer, i.message_id FROM `Odd "x"`.`order_inbox` AS i FORCE INDEX (`order_inbox_recorded_at`)
WHERE i.recorded_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND
ORDER BY i.recorded_at
LIMIT ?
FOR UPDATE SKIP LOCKED

-- purgeInbox --
-- Deletes the locked rows.
DELETE i FROM JSON_TABLE(?, '$[*]' COLUMNS (consumer VARCHAR(1024) PATH '$[0]', message_id VARCHAR(4096) PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_inbox` AS i FORCE INDEX (PRIMARY)
   ON i.consumer = UNHEX(n.consumer) AND i.message_id = UNHEX(n.message_id)

-- verify --
-- Selects 1 if the witness holds. The list of ids follows.
SELECT (? = 0 OR EXISTS (SELECT 1 FROM `Odd "x"`.`order_lane` WHERE lane = ? AND owner = ? AND epoch = ?)) AND COUNT(*) = ?
FROM `Odd "x"`.`order_inbox` FORCE INDEX (PRIMARY) WHERE consumer = ? AND message_id IN

-- forgetOne --
DELETE FROM `Odd "x"`.`order_inbox` WHERE consumer = ? AND message_id = ?

-- nextRevision --
-- Waits for other producers of these keys. Locks rows in list order.
INSERT INTO `Odd "x"`.`order_revision` (key_hash, `key`, revision)
VALUES (?, ?, ?), (?, ?, ?)
ON DUPLICATE KEY UPDATE revision = revision + VALUES(revision)

-- beginRevision --
-- Creates and locks the key's row. If the row were missing, the next statement would lock
-- a gap and block producers of other keys.
INSERT INTO `Odd "x"`.`order_revision` (key_hash, `key`, revision) VALUES (?, ?, 0)
ON DUPLICATE KEY UPDATE revision = revision

-- givenRevision --
UPDATE `Odd "x"`.`order_revision` SET revision = revision + ? WHERE key_hash = ? AND `key` = ? AND revision = ? - 1

-- raised --
-- Reads rows that this transaction has locked. Without FOR UPDATE, it could start the transaction's snapshot.
-- MySQL refuses to lock the list, and MariaDB does not know OF.
SELECT k.`key`, k.revision
FROM JSON_TABLE(?, '$[*]' COLUMNS (key_hash BIGINT PATH '$[0]', hex_key VARCHAR(1024) PATH '$[1]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_revision` AS k FORCE INDEX (PRIMARY) ON k.key_hash = n.key_hash AND k.`key` = UNHEX(n.hex_key)
FOR UPDATE /*!80000 OF k */

-- lastRevision --
-- FOR UPDATE reads the latest row instead of the snapshot.
SELECT revision FROM `Odd "x"`.`order_revision` WHERE key_hash = ? AND `key` = ? FOR UPDATE

-- revised --
(?, ?, ?, ?, ?, ?, ?, ?, ?, (SELECT k.revision FROM `Odd "x"`.`order_revision` AS k WHERE k.key_hash = ? AND k.`key` = ?) - ?, ?)

-- beginProgress --
-- Creates and locks the row, like beginRevision.
INSERT INTO `Odd "x"`.`order_progress` (consumer, key_hash, `key`, revision) VALUES (?, ?, ?, 0)
ON DUPLICATE KEY UPDATE revision = revision

-- advance --
-- Waits for other transactions with this consumer and key.
UPDATE `Odd "x"`.`order_progress` SET revision = revision + 1 WHERE consumer = ? AND key_hash = ? AND `key` = ? AND revision = ? - 1

-- lastProgress --
-- FOR UPDATE reads the latest row instead of the snapshot.
SELECT revision FROM `Odd "x"`.`order_progress` WHERE consumer = ? AND key_hash = ? AND `key` = ? FOR UPDATE

-- progress --
SELECT revision FROM `Odd "x"`.`order_progress` WHERE consumer = ? AND key_hash = ? AND `key` = ?

-- setProgress --
INSERT INTO `Odd "x"`.`order_progress` (consumer, key_hash, `key`, revision) VALUES (?, ?, ?, ?)
ON DUPLICATE KEY UPDATE revision = VALUES(revision)

-- writeAudit --
INSERT INTO `Odd "x"`.`order_audit` (id, ended, who, action, selection, why, changed, failure) VALUES

-- audit --
-- Lists actions, newest first, each with its result.
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', b.written_at),
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', e.written_at), COALESCE(e.changed, 0), COALESCE(e.failure, '')
FROM `Odd "x"`.`order_audit` AS b FORCE INDEX (PRIMARY)
LEFT JOIN `Odd "x"`.`order_audit` AS e FORCE INDEX (`order_audit_id`) ON e.id = b.id AND e.ended = 1
WHERE b.pos < ? AND b.ended = 0
ORDER BY b.pos DESC
LIMIT ?

-- viewLanes --
SELECT lane, owner, epoch, TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), lease_until),
    CASE WHEN served_at > TIMESTAMP'1970-01-01 00:00:00' THEN TIMESTAMPDIFF(MICROSECOND, served_at, UTC_TIMESTAMP(6)) END
FROM `Odd "x"`.`order_lane`
ORDER BY lane

-- viewDone --
-- Lists the newest done rows.
SELECT pos, TIMESTAMPDIFF(MICROSECOND, done_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, created_at, done_at),
    outcome = 'published' AND replay = 0
FROM `Odd "x"`.`order_done` FORCE INDEX (PRIMARY)
ORDER BY done_at DESC, pos DESC
LIMIT ?

-- viewReasons --
-- Lists the newest parked rows.
SELECT state, topic, type, COALESCE(reason, '')
FROM `Odd "x"`.`order_parked` FORCE INDEX (PRIMARY)
ORDER BY pos DESC
LIMIT ?

-- viewMessage --
-- Looks the id up in all three tables.
SELECT 'ready', lane, seq, topic, `key`, type, 0, replay, '',
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, ready_at, UTC_TIMESTAMP(6)), NULL,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', created_at)
FROM `Odd "x"`.`order` FORCE INDEX (`order_id`) WHERE id = ?
UNION ALL
SELECT state, lane, COALESCE(seq, 0), topic, `key`, type, attempts, replay, COALESCE(reason, ''),
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, parked_at, UTC_TIMESTAMP(6)),
    TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), available_at),
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', created_at)
FROM `Odd "x"`.`order_parked` FORCE INDEX (`order_parked_id`) WHERE id = ?
UNION ALL
SELECT outcome, lane, COALESCE(seq, 0), topic, `key`, type, attempts, replay, COALESCE(reason, ''),
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, done_at, UTC_TIMESTAMP(6)), NULL,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', created_at)
FROM `Odd "x"`.`order_done` FORCE INDEX (`order_done_id`) WHERE id = ?

-- waitingLanes --
-- Like poll, but covers all lanes, and all retries that are not shelved.
SELECT l.lane FROM `Odd "x"`.`order_lane` AS l
WHERE (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
         WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1) IS NOT NULL
   OR (SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
       WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) < TIMESTAMP'2110-01-01 00:00:00'
   OR ((SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)
    OR (SELECT p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6))

-- laneWaits --
-- Reads a lane's first rows. MariaDB has no lateral join that would do this for all lanes.
SELECT w.topic, w.state, TIMESTAMPDIFF(MICROSECOND, MIN(w.since), UTC_TIMESTAMP(6))
FROM (
    (SELECT r.topic, 'ready' AS state, r.ready_at AS since FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY)
     WHERE r.lane = ? ORDER BY r.seq LIMIT 100)
    UNION ALL
    (SELECT p.topic, 'ready', p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
     WHERE p.lane = ? AND p.state = 'scheduled' AND p.available_at <= UTC_TIMESTAMP(6)
     ORDER BY p.available_at LIMIT 100)
    UNION ALL
    (SELECT p.topic, 'retry', CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
     WHERE p.lane = ? AND p.state = 'retry' AND p.available_at < TIMESTAMP'2110-01-01 00:00:00'
     ORDER BY p.available_at LIMIT 100)
    UNION ALL
    (SELECT p.topic, 'retry', CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
     WHERE p.lane = ? AND p.state = 'retry' AND p.available_at < TIMESTAMP'2110-01-01 00:00:00'
     ORDER BY p.available_at DESC LIMIT 100)
) AS w
GROUP BY w.topic, w.state

-- firstWaits --
-- Reads the first parked rows.
SELECT w.topic, 'retry', TIMESTAMPDIFF(MICROSECOND, MIN(w.since), UTC_TIMESTAMP(6))
FROM (
    SELECT p.topic, p.state, p.available_at, CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END AS since FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY)
    ORDER BY p.pos LIMIT 1000
) AS w
WHERE w.state = 'retry' AND w.available_at < TIMESTAMP'2110-01-01 00:00:00'
GROUP BY w.topic

-- readyContent --
SELECT content_type, headers, COALESCE(LENGTH(payload), 0), CASE WHEN ? = 1 THEN payload END
FROM `Odd "x"`.`order` FORCE INDEX (`order_id`) WHERE id = ?

-- parkedContent --
SELECT content_type, headers, COALESCE(LENGTH(payload), 0), CASE WHEN ? = 1 THEN payload END
FROM `Odd "x"`.`order_parked` FORCE INDEX (`order_parked_id`) WHERE id = ? ORDER BY pos DESC LIMIT 1

-- doneContent --
SELECT content_type, headers, COALESCE(LENGTH(payload), 0), CASE WHEN ? = 1 THEN payload END
FROM `Odd "x"`.`order_done` FORCE INDEX (`order_done_id`) WHERE id = ? ORDER BY done_at DESC, pos DESC LIMIT 1

-- announce --
INSERT INTO `Odd "x"`.`order_relay` (owner, seen_at, expires_at) VALUES (?, UTC_TIMESTAMP(6), UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND)
ON DUPLICATE KEY UPDATE seen_at = UTC_TIMESTAMP(6), expires_at = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND

-- expiredRelays --
SELECT owner FROM `Odd "x"`.`order_relay` WHERE expires_at <= UTC_TIMESTAMP(6) FOR UPDATE SKIP LOCKED

-- withdraw --
DELETE FROM `Odd "x"`.`order_relay` WHERE owner = ?

-- relays --
SELECT owner, GREATEST(0, TIMESTAMPDIFF(MICROSECOND, seen_at, UTC_TIMESTAMP(6)))
FROM `Odd "x"`.`order_relay` WHERE expires_at > UTC_TIMESTAMP(6)

-- report --
INSERT INTO `Odd "x"`.`order_receiver` (owner, report, seen_at) VALUES (?, ?, UTC_TIMESTAMP(6))
ON DUPLICATE KEY UPDATE report = ?, seen_at = UTC_TIMESTAMP(6)

-- oldReports --
SELECT owner FROM `Odd "x"`.`order_receiver` WHERE seen_at < UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND FOR UPDATE SKIP LOCKED

-- deleteReport --
DELETE FROM `Odd "x"`.`order_receiver` WHERE owner = ?

-- reports --
SELECT owner, report, GREATEST(0, TIMESTAMPDIFF(MICROSECOND, seen_at, UTC_TIMESTAMP(6))) FROM `Odd "x"`.`order_receiver`

-- findScheduled --
-- Locks nothing, except at SERIALIZABLE.
SELECT pos FROM `Odd "x"`.`order_parked` FORCE INDEX (`order_parked_id`) WHERE id = ? AND state = 'scheduled' LIMIT 1

-- cancelAt --
-- Locks one row and no gap.
DELETE FROM `Odd "x"`.`order_parked` WHERE pos = ? AND state = 'scheduled'

-- trySchedule --
-- Fails if the id is scheduled. The same transaction deletes the row.
INSERT INTO `Odd "x"`.`order_parked` (lane, id, topic, type, available_at) VALUES (0, ?, 'cancel', 'cancel', TIMESTAMP'2100-01-01 00:00:00')

-- cancel --
-- At REPEATABLE READ, it also locks the gaps around the id.
DELETE FROM `Odd "x"`.`order_parked` WHERE id = ? AND state = 'scheduled'

-- lockScheduled --
-- Like dueScheduled, but locks the rows against Cancel, and skips those that it has deleted.
SELECT p.pos, p.id, (SELECT 1 FROM `Odd "x"`.`order` AS r FORCE INDEX (`order_id`) WHERE r.id = p.id LIMIT 1) IS NOT NULL
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
WHERE p.lane = ? AND p.state = 'scheduled' AND p.available_at <= UTC_TIMESTAMP(6)
  AND (SELECT 1 FROM `Odd "x"`.`order_parked` AS c FORCE INDEX (PRIMARY) WHERE c.pos = p.pos LIMIT 1 FOR UPDATE SKIP LOCKED) IS NOT NULL
ORDER BY p.available_at, p.pos
LIMIT ?

-- expireReady --
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
SELECT r.lane, r.seq, r.id, r.topic, r.`key`, r.key_hash, r.type, r.content_type, r.payload, r.headers, r.created_at, r.revision, r.replay,
    0, 'discarded', 'its deadline passed'
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) ON r.seq = n.pos AND r.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32)) AND r.lane = ?
ORDER BY n.nth

-- expireParked --
INSERT INTO `Odd "x"`.`order_done` (lane, seq, id, topic, `key`, key_hash, type, content_type, payload, headers, created_at, revision, replay, attempts, outcome, reason)
SELECT p.lane, p.seq, p.id, p.topic, p.`key`, p.key_hash, p.type, p.content_type, p.payload, p.headers, p.created_at, p.revision, p.replay,
    p.attempts, 'discarded',
    CASE WHEN p.reason NOT IN (0x697420776169747320666f722061207061757365206f7220612070616365, 0x6974732074656e616e74206861732061206261636b6c6f672c20616e64206f746865722074656e616e74732070617373206974, 0x697473206c616e6520776173206e6f742072656c6561736564, 0x612074727920626567616e20616674657220697473206c616e65207761732074616b656e206f766572)
    THEN CONCAT(0x69747320646561646c696e65207061737365643a20, SUBSTRING(p.reason, 1, CASE
        WHEN SUBSTRING(p.reason, 1979, 1) >= 0xc2 THEN 1978
        WHEN SUBSTRING(p.reason, 1978, 1) >= 0xe0 THEN 1977
        WHEN SUBSTRING(p.reason, 1977, 1) >= 0xf0 THEN 1976 ELSE 1979 END))
    ELSE 0x69747320646561646c696e6520706173736564 END
FROM JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos AND p.id = UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32))
WHERE p.lane = ?
ORDER BY n.nth

-- unshelve --
-- Lists the first rows of a shelf after the fence. requeueWaiting then makes them due.
SELECT p.pos
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
WHERE p.lane = ? AND p.state = 'retry' AND p.attempts >= 0
  AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL ? MICROSECOND AND p.available_at < TIMESTAMP'2110-01-01 00:00:00' + INTERVAL ? MICROSECOND
ORDER BY p.available_at, p.pos
LIMIT ?

-- entries --
SELECT kind, name, number, value FROM `Odd "x"`.`order_control` WHERE kind = ?

-- insertEntry --
INSERT INTO `Odd "x"`.`order_control` (kind, name, number, value) VALUES (?, ?, ?, ?)

-- changeEntry --
UPDATE `Odd "x"`.`order_control` SET number = ?, value = ? WHERE kind = ? AND name = ? AND number = ?

-- deleteEntry --
DELETE FROM `Odd "x"`.`order_control` WHERE kind = ? AND name = ? AND number = ?

-- swapAll --
-- Locks in the order of the list. Every row that it finds changes, so clientFoundRows does not alter the count.
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (
    name VARCHAR(256) PATH '$[0]', old_number BIGINT PATH '$[1]', number BIGINT PATH '$[2]', value VARCHAR(4000) PATH '$[3]')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_control` AS c FORCE INDEX (PRIMARY) ON c.kind = ? AND c.name = UNHEX(n.name)
SET c.number = n.number, c.value = UNHEX(n.value)
WHERE c.number = n.old_number

-- highestSeq --
-- Samples the newest parked rows, the heads of blocked keys (the newest may all be
-- scheduled and have no seq), and the newest done rows.
SELECT COALESCE(MAX(n.seq), 0), COALESCE(MAX(n.parked), 0) FROM (
    (SELECT seq, seq AS parked FROM `Odd "x"`.`order_parked` FORCE INDEX (PRIMARY) ORDER BY pos DESC LIMIT ?)
    UNION ALL (SELECT seq, seq FROM `Odd "x"`.`order_parked` FORCE INDEX (`order_parked_blocked`) WHERE blocking = 1 LIMIT ?)
    UNION ALL (SELECT seq, 0 FROM `Odd "x"`.`order_done` FORCE INDEX (PRIMARY) ORDER BY done_at DESC, pos DESC LIMIT ?)
) AS n

-- raiseCounter --
-- Always rolled back.
INSERT INTO `Odd "x"`.`order` (lane, seq, id, topic, type) VALUES (0, ?, ?, 'counter', 'counter')

-- renumber --
-- Uses the index on seq. At READ COMMITTED, a table scan would skip uncommitted rows.
UPDATE `Odd "x"`.`order` FORCE INDEX (`order_seq`) SET seq = seq + ? WHERE seq < ?

-- lastDone --
-- Reads one entry of done_pos.
SELECT @@autocommit, COALESCE(MAX(pos), 0) FROM `Odd "x"`.`order_done`

-- markScheduled --
-- Follows a change of state. The unique key of scheduled ids depends on it.
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n
STRAIGHT_JOIN `Odd "x"`.`order_parked` AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.scheduled = CASE WHEN p.state = 'scheduled' THEN 1 END

-- lastPos --
SELECT COALESCE(MAX(pos), 0) FROM `Odd "x"`.`order_parked`

-- nthPos --
SELECT pos FROM `Odd "x"`.`order_parked` FORCE INDEX (PRIMARY) WHERE pos > ? ORDER BY pos LIMIT ?, 1

-- restoreLanes --
-- Joins two digits, because the servers stop a recursion after 1,000 rounds. Epochs start
-- at the clock, so no earlier lease passes the fence.
INSERT INTO `Odd "x"`.`order_lane` (lane, epoch)
WITH RECURSIVE digit (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM digit WHERE n < 31)
SELECT a.n * 32 + b.n, TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', UTC_TIMESTAMP(6)) DIV 1000
FROM digit AS a CROSS JOIN digit AS b
WHERE a.n * 32 + b.n < 11 AND NOT EXISTS (SELECT 1 FROM `Odd "x"`.`order_lane` AS l WHERE l.lane = a.n * 32 + b.n)

-- restoreMeta --
INSERT INTO `Odd "x"`.`order_meta` (version, lanes) VALUES (?, 11)

-- restoreStep --
UPDATE `Odd "x"`.`order_meta` SET step = ? WHERE one = 1

-- setID --
UPDATE `Odd "x"`.`order_meta` SET outbox_id = ? WHERE one = 1

-- createSchema --
CREATE DATABASE IF NOT EXISTS `Odd "x"`

-- meta --
-- If the table has no column step or outbox_id yet, the name resolves to the outer one.
SELECT m.version, m.lanes, COALESCE((SELECT step FROM `Odd "x"`.`order_meta` AS i LIMIT 1), 0), (SELECT outbox_id FROM `Odd "x"`.`order_meta` AS i LIMIT 1)
FROM (SELECT version, lanes, 0 AS step, '' AS outbox_id FROM `Odd "x"`.`order_meta` LIMIT 1) AS m

-- lanes --
-- Counts the lane rows inside and outside the valid range.
SELECT COALESCE(SUM(lane BETWEEN 0 AND ? - 1), 0), COALESCE(SUM(lane NOT BETWEEN 0 AND ? - 1), 0) FROM `Odd "x"`.`order_lane`

-- readRound --
-- Reads a window of the index on seq, and fetches only the wanted rows. The others come as
-- NULL, so that the caller can tell a full window. A floor of 0 saves planning a range.
SELECT m.seq, (SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_blocked`)
          WHERE p.blocking = 1 AND p.lane = m.lane AND p.key_hash = m.key_hash LIMIT 1) IS NOT NULL,
    CONCAT(@@read_only) IN ('1', 'ON') OR @@innodb_read_only,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULL ELSE LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) * 16777216 END,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULLIF(m.headers, '{}') END, CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN m.payload END,
    CONCAT(m.id, m.topic), m.`key`, m.key_hash, m.type, NULLIF(m.content_type, 'application/json'), COALESCE(m.revision, 0), m.replay,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', m.created_at), TIMESTAMPDIFF(MICROSECOND, m.ready_at, UTC_TIMESTAMP(6)), m.lane
FROM `Odd "x"`.`order` AS w FORCE INDEX (`order_seq`)
LEFT JOIN `Odd "x"`.`order` AS m FORCE INDEX (PRIMARY) ON m.lane = w.lane AND m.seq = IF(TRUE
      AND w.lane IN (0,2)
      AND CONCAT(w.id, w.seq) NOT IN (X'0000000000000000000000000000000037',X'000000000000000000000000000000003432'), w.seq, NULL)
WHERE ? = 0 OR w.seq > ?
ORDER BY w.seq
LIMIT ?

-- fenceRound --
-- Locks the lane rows whose leases hold, and skips those that another session has locked.
SELECT lane FROM `Odd "x"`.`order_lane` FORCE INDEX (PRIMARY)
WHERE TRUE
      AND (lane = ? AND owner = ? AND epoch = ? OR lane = ? AND owner = ? AND epoch = ?)
FOR UPDATE SKIP LOCKED

-- renewRound --
UPDATE `Odd "x"`.`order_lane` FORCE INDEX (PRIMARY)
SET lease_until = IF(lease_until BETWEEN UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND AND UTC_TIMESTAMP(6) + INTERVAL 2 * ? MICROSECOND,
        lease_until, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND),
    served_at = UTC_TIMESTAMP(6)
WHERE TRUE
      AND lane IN (0,2)

-- readyExcept --
-- Filters a window of ready's primary key, then fetches only the chosen rows.
SELECT m.seq,
    CASE WHEN (SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_blocked`)
               WHERE p.blocking = 1 AND p.lane = ? LIMIT 1) IS NULL
    THEN 0
    ELSE (SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_blocked`)
          WHERE p.blocking = 1 AND p.lane = m.lane AND p.key_hash = m.key_hash LIMIT 1) IS NOT NULL
    END,
    CONCAT(@@read_only) IN ('1', 'ON') OR @@innodb_read_only,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULL ELSE LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) * 16777216 END,
    CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN NULLIF(m.headers, '{}') END, CASE WHEN LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ? THEN m.payload END,
    CONCAT(m.id, m.topic), m.`key`, m.key_hash, m.type, NULLIF(m.content_type, 'application/json'), COALESCE(m.revision, 0), m.replay,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', m.created_at), TIMESTAMPDIFF(MICROSECOND, m.ready_at, UTC_TIMESTAMP(6))
FROM (
    SELECT w.seq FROM (
        SELECT r.seq, r.key_hash FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = ? AND r.seq > ? ORDER BY r.seq LIMIT ?
    ) AS w
    WHERE w.seq > ?
      AND (key_hash IS NULL OR key_hash NOT IN (-1,2))
    ORDER BY w.seq
    LIMIT ?
) AS f
STRAIGHT_JOIN `Odd "x"`.`order` AS m FORCE INDEX (PRIMARY) ON m.lane = ? AND m.seq = f.seq
ORDER BY f.seq

-- dueHeads --
-- Lists due retries, oldest first.
SELECT p.pos, p.seq, p.key_hash,
    (SELECT 1 FROM `Odd "x"`.`order_parked` AS h FORCE INDEX (`order_parked_key`)
     WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 'held' LIMIT 1) IS NOT NULL,
    LENGTH(p.headers) + COALESCE(LENGTH(p.payload), 0)
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
WHERE p.lane = ? AND p.state = 'retry' AND p.available_at <= UTC_TIMESTAMP(6)
      AND (key_hash IS NULL OR key_hash NOT IN (-1,2))
      AND p.topic NOT IN (?, ?)
ORDER BY p.available_at, p.pos
LIMIT ?

-- parked --
-- Uses the primary key, or an index that suits the filter.
SELECT COALESCE(p.seq, 0), p.pos, p.attempts, p.lane, p.id, p.topic, p.`key`, p.key_hash, p.type, p.content_type,
    p.payload, p.headers,
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', p.created_at), COALESCE(p.revision, 0), p.replay,
    TIMESTAMPDIFF(MICROSECOND, p.created_at, UTC_TIMESTAMP(6)), 0,
    p.state, p.blocking, COALESCE(p.reason, ''),
    TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), p.available_at),
    TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', p.parked_at)
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_id`)
WHERE p.pos > ?
      AND p.id IN (x'00000000000000000000000000000000')
      AND p.lane = ?
      AND p.key_hash = ?
      AND p.`key` = ?
      AND p.topic = ?
      AND p.type = ?
      AND p.state IN (?)
ORDER BY p.pos
LIMIT ?

-- requeueLanes --
-- Lists the lanes with rows to requeue. Locks nothing.
SELECT DISTINCT p.lane FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_id`)
WHERE 1 = 1
      AND (p.state = 'dead' OR (p.state IN ('scheduled', 'retry') AND p.available_at > UTC_TIMESTAMP(6)))
      AND (p.seq IS NOT NULL OR p.state = 'scheduled' OR (
        SELECT 1 FROM `Odd "x"`.`order_parked` AS o FORCE INDEX (`order_parked_id`)
        WHERE o.id = p.id AND o.seq IS NULL AND (o.state = 'scheduled' OR o.pos < p.pos) LIMIT 1) IS NULL)
      AND p.id IN (x'00000000000000000000000000000000')
      AND p.lane = ?
      AND p.key_hash = ?
      AND p.`key` = ?
      AND p.topic = ?
      AND p.type = ?
      AND p.state IN (?)
ORDER BY p.lane

-- discardLanes --
-- Lists the lanes with rows to discard. Locks nothing.
SELECT DISTINCT p.lane FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_id`)
WHERE 1 = 1
      AND p.id IN (x'00000000000000000000000000000000')
      AND p.lane = ?
      AND p.key_hash = ?
      AND p.`key` = ?
      AND p.topic = ?
      AND p.type = ?
      AND p.state IN (?)
ORDER BY p.lane

-- findReady --
-- Uses the primary key, or the index on id. Locks nothing.
SELECT r.seq, r.id FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY, `order_id`)
WHERE r.lane = ? AND r.seq > ?
      AND p.id IN (x'00000000000000000000000000000000')
      AND p.lane = ?
      AND p.key_hash = ?
      AND p.`key` = ?
      AND p.topic = ?
      AND p.type = ?
      AND p.state IN (?)
ORDER BY r.seq
LIMIT ?

-- chooseRequeue --
-- Sorts by seq, so the limit cuts off only a key's newest rows.
SELECT p.pos, p.id, p.seq IS NOT NULL, p.key_hash, p.state = 'dead'
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_id`)
WHERE p.lane = ?
      AND (p.state = 'dead' OR (p.state IN ('scheduled', 'retry') AND p.available_at > UTC_TIMESTAMP(6)))
      AND (p.seq IS NOT NULL OR p.state = 'scheduled' OR (
        SELECT 1 FROM `Odd "x"`.`order_parked` AS o FORCE INDEX (`order_parked_id`)
        WHERE o.id = p.id AND o.seq IS NULL AND (o.state = 'scheduled' OR o.pos < p.pos) LIMIT 1) IS NULL)
      AND p.id IN (x'00000000000000000000000000000000')
      AND p.lane = ?
      AND p.key_hash = ?
      AND p.`key` = ?
      AND p.topic = ?
      AND p.type = ?
      AND p.state IN (?)
ORDER BY p.seq IS NULL, p.seq, p.pos
LIMIT ?

-- chooseDiscard --
-- Sorts like chooseRequeue.
SELECT p.pos, p.id, p.seq IS NOT NULL, p.key_hash, p.state = 'dead'
FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_id`)
WHERE p.lane = ?
      AND p.id IN (x'00000000000000000000000000000000')
      AND p.lane = ?
      AND p.key_hash = ?
      AND p.`key` = ?
      AND p.topic = ?
      AND p.type = ?
      AND p.state IN (?)
ORDER BY p.seq IS NULL, p.seq, p.pos
LIMIT ?

-- chooseReplay --
-- Chooses only the newest row of each id, so a message is replayed once. Skips ids that
-- were done again after the replay began.
SELECT TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', d.done_at), d.pos,
    (SELECT 1 FROM `Odd "x"`.`order` AS r FORCE INDEX (`order_id`) WHERE r.id = d.id LIMIT 1) IS NOT NULL
 OR (SELECT 1 FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_id`) WHERE p.id = d.id LIMIT 1) IS NOT NULL
FROM `Odd "x"`.`order_done` AS d FORCE INDEX (`order_done_id`)
WHERE d.done_at >= TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND
  AND (d.done_at > TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND OR d.pos > ?)
  AND d.done_at < TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND
  AND (SELECT 1 FROM `Odd "x"`.`order_done` AS n FORCE INDEX (`order_done_id`)
    WHERE n.id = d.id AND (n.done_at > d.done_at OR n.done_at = d.done_at AND n.pos > d.pos)
      AND (n.done_at < TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND OR n.done_at >= TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND)
    LIMIT 1) IS NULL
      AND d.id IN (x'00000000000000000000000000000000')
      AND d.lane = ?
      AND d.key_hash = ?
      AND d.`key` = ?
      AND d.topic = ?
      AND d.type = ?
      AND d.outcome = ?
      AND headers <> x'657261736564'
ORDER BY d.done_at, d.pos
LIMIT ?

-- oldest --
SELECT COALESCE(MIN(o.seq), 0) FROM (
(SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 0 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 1 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 2 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 3 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 4 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 5 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 6 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 7 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 8 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 9 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
UNION ALL (SELECT r.seq FROM `Odd "x"`.`order` AS r FORCE INDEX (PRIMARY) WHERE r.lane = 10 AND r.seq > 42 ORDER BY r.seq LIMIT 1)
) AS o

-- shelves --
SELECT l.lane, l.epoch, l.owner <> '', (l.lease_until <= UTC_TIMESTAMP(6) OR l.owner = '' OR l.owner = ?), TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', o.available_at)
FROM (
(SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 0 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 1 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 2 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 3 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 4 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 5 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 6 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 7 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 8 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 9 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
UNION ALL (SELECT p.lane, p.available_at FROM `Odd "x"`.`order_parked` AS p FORCE INDEX (`order_parked_due_at`)
    WHERE p.lane = 10 AND p.state = 'retry' AND p.available_at >= TIMESTAMP'2110-01-01 00:00:00' + INTERVAL 22118400000000 MICROSECOND AND p.attempts >= 0
    ORDER BY p.available_at LIMIT 1)
) AS o
STRAIGHT_JOIN `Odd "x"`.`order_lane` AS l ON l.lane = o.lane
ORDER BY l.lane

