-- step 1: the outbox --
-- The outbox, version 1.
--
-- A message moves between three tables: ready (to be published), parked (waits, or needs an
-- operator) and done (published, discarded or expired). The schema, a user, exists before
-- this file runs. Whoever runs it needs CREATE TABLE and CREATE SEQUENCE (for the identity
-- columns) and space. `outbox schema --grants` prints the privileges that each role needs.
--
-- The project has run this on a stand-in only, never on Oracle.
--
-- A LOB takes NOLOGGING from its tablespace, and then even ordinary writes skip the redo
-- log. So the tables of messages ask for LOGGING.
--
-- Text is kept as RAW, the bytes of its UTF-8: no character set, no NLS_COMP and no
-- NLS_SORT changes or compares it, and no number of characters is in question.
-- UTL_RAW.CAST_TO_VARCHAR2(topic) shows it. Times are UTC, whatever the session's time
-- zone. An empty value is NULL here, so an empty payload and an empty key have marks of
-- their own, below.
--
-- Tables get their segments at once, and with them their indexes and LOBs: a first insert
-- that has to create them fails at SERIALIZABLE (ORA-08177).
--
-- Each statement ends with a semicolon at the end of a line and has no empty line in
-- it, as SQL*Plus wants. DDL commits by itself: the version in meta stays 0 until all
-- is there. A second run reports ORA-00955 for what is there and does the rest.

-- meta: one row.
CREATE TABLE "Odd x"."ORDER_META" (
    one      NUMBER(1)    DEFAULT 1 NOT NULL CONSTRAINT "ORDER_META_PK" PRIMARY KEY,
    -- The schema version up to 3, or 0 during creation. Later versions are in the column
    -- step.
    version  NUMBER(10)   NOT NULL,
    -- The number of lanes, the same in the checks below.
    lanes    NUMBER(10)   NOT NULL,
    -- When done was last purged.
    purge_at TIMESTAMP(6) DEFAULT TIMESTAMP '1970-01-01 00:00:00' NOT NULL,
    CONSTRAINT "ORDER_META_ONE" CHECK (one = 1)
) SEGMENT CREATION IMMEDIATE;

INSERT INTO "Odd x"."ORDER_META" (version, lanes)
SELECT 0, 11 FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM "Odd x"."ORDER_META");

COMMIT;

-- ready: messages to publish. Producers insert rows and relays delete them. Relays also
-- insert delayed messages that are due, and operators replay and discard.
CREATE TABLE "Odd x"."ORDER" (
    lane          NUMBER(10)    NOT NULL,
    -- The order within a lane. Assigned here and nowhere else. ORDER, because the
    -- instances of a cluster would take ranges of their own otherwise.
    seq           NUMBER(19)    GENERATED ALWAYS AS IDENTITY (CACHE 1000 ORDER),
    id            RAW(16)       NOT NULL,
    topic         RAW(255)      NOT NULL,
    -- NULL where there is no key, and where the key is empty: then key_hash is not NULL.
    key           RAW(512),
    -- The first 8 bytes of SHA-256 of the key, big-endian, signed. A message without
    -- one has no key.
    key_hash      NUMBER(19),
    type          RAW(255)      NOT NULL,
    -- application/json
    content_type  RAW(255)      DEFAULT HEXTORAW('6170706C69636174696F6E2F6A736F6E'),
    created_at    TIMESTAMP(6)  DEFAULT SYS_EXTRACT_UTC(SYSTIMESTAMP) NOT NULL,
    -- The producer's version of what the key names; optional.
    revision      NUMBER(19),
    -- How often an operator replayed the message.
    replay        NUMBER(10)    DEFAULT 0 NOT NULL,
    -- When the message became ready: its insert, its surfacing, its replay.
    ready_at      TIMESTAMP(6)  DEFAULT SYS_EXTRACT_UTC(SYSTIMESTAMP) NOT NULL,
    -- 1 where the payload is empty; 0 where it has bytes or there is none.
    payload_empty NUMBER(1)     DEFAULT 0 NOT NULL,
    -- A JSON object of strings, kept as it was written; NULL stands for {}.
    headers       BLOB,
    payload       BLOB,
    -- The only order messages are read in. A heap with an index, not an
    -- index-organized table: rows with a payload would leave the index anyway.
    CONSTRAINT "ORDER_PK" PRIMARY KEY (lane, seq) USING INDEX INITRANS 8,
    -- The same message twice is an error in the producer's transaction.
    CONSTRAINT "ORDER_ID" UNIQUE (id) USING INDEX INITRANS 8,
    CONSTRAINT "ORDER_EMPTY" CHECK (payload_empty IN (0, 1)),
    -- The hash of the empty key is -2039914840885289964.
    CONSTRAINT "ORDER_KEY_HAS_HASH" CHECK (
        (key IS NULL AND (key_hash IS NULL OR key_hash = -2039914840885289964)) OR (key IS NOT NULL AND key_hash IS NOT NULL)),
    -- Refuses a producer that counts the lanes differently.
    CONSTRAINT "ORDER_LANE_FITS" CHECK (lane BETWEEN 0 AND 11 - 1 AND (key_hash IS NULL OR
        lane = MOD(MOD(key_hash, 11) + 11 + CASE WHEN key_hash < 0 THEN 5 ELSE 0 END, 11)))
) SEGMENT CREATION IMMEDIATE INITRANS 8 LOGGING
LOB (headers, payload) STORE AS (NOCACHE LOGGING);

-- parked: messages that wait for a time (scheduled, retry), for the row before them
-- (held) or for a person (dead). Rows change and grow here, so blocks keep room.
CREATE TABLE "Odd x"."ORDER_PARKED" (
    -- Names a parked row.
    pos           NUMBER(19)    GENERATED ALWAYS AS IDENTITY (CACHE 1000 ORDER),
    lane          NUMBER(10)    NOT NULL,
    -- The place in the order; a message that was never ready has none.
    seq           NUMBER(19),
    id            RAW(16)       NOT NULL,
    topic         RAW(255)      NOT NULL,
    key           RAW(512),
    key_hash      NUMBER(19),
    type          RAW(255)      NOT NULL,
    content_type  RAW(255)      DEFAULT HEXTORAW('6170706C69636174696F6E2F6A736F6E'),
    created_at    TIMESTAMP(6)  DEFAULT SYS_EXTRACT_UTC(SYSTIMESTAMP) NOT NULL,
    revision      NUMBER(19),
    replay        NUMBER(10)    DEFAULT 0 NOT NULL,
    -- 1 scheduled, 2 retry, 3 held, 4 dead. A number, because comparing text is up
    -- to NLS_COMP, which would also keep statements from the indexes.
    state         NUMBER(1)     DEFAULT 1 NOT NULL,
    -- 1: this row holds back the newer messages of its key.
    blocking      NUMBER(1)     DEFAULT 0 NOT NULL,
    -- Publish attempts that failed.
    attempts      NUMBER(10)    DEFAULT 0 NOT NULL,
    -- When a scheduled or retry message is due. From the year 2110 on, it waits for a pause
    -- or a rate limit.
    available_at  TIMESTAMP(6),
    -- The last error.
    reason        RAW(2000),
    parked_at     TIMESTAMP(6)  DEFAULT SYS_EXTRACT_UTC(SYSTIMESTAMP) NOT NULL,
    payload_empty NUMBER(1)     DEFAULT 0 NOT NULL,
    headers       BLOB,
    payload       BLOB,
    CONSTRAINT "ORDER_PARKED_PK" PRIMARY KEY (pos) USING INDEX INITRANS 8,
    CONSTRAINT "ORDER_PARKED_EMPTY" CHECK (payload_empty IN (0, 1)),
    CONSTRAINT "ORDER_PARKED_STATE" CHECK (state IN (1, 2, 3, 4)),
    CONSTRAINT "ORDER_PARKED_DUE" CHECK (
        (state IN (1, 2) AND available_at IS NOT NULL) OR (state IN (3, 4) AND available_at IS NULL)),
    CONSTRAINT "ORDER_PARKED_ORDER" CHECK (state IN (1, 4) OR seq IS NOT NULL),
    CONSTRAINT "ORDER_PARKED_HEAD" CHECK (blocking = 0 OR
        (blocking = 1 AND key_hash IS NOT NULL AND seq IS NOT NULL AND state IN (2, 4))),
    CONSTRAINT "ORDER_PARKED_HELD" CHECK (state <> 3 OR key_hash IS NOT NULL),
    CONSTRAINT "ORDER_PARKED_KEY_HAS_HASH" CHECK (
        (key IS NULL AND (key_hash IS NULL OR key_hash = -2039914840885289964)) OR (key IS NOT NULL AND key_hash IS NOT NULL)),
    CONSTRAINT "ORDER_PARKED_LANE_FITS" CHECK (lane BETWEEN 0 AND 11 - 1 AND (key_hash IS NULL OR
        lane = MOD(MOD(key_hash, 11) + 11 + CASE WHEN key_hash < 0 THEN 5 ELSE 0 END, 11)))
) SEGMENT CREATION IMMEDIATE INITRANS 8 PCTFREE 20 LOGGING
LOB (headers, payload) STORE AS (NOCACHE LOGGING);

-- What is due in a lane, by state; held and dead rows stand in it without a time, so
-- that they can be counted by state.
CREATE INDEX "Odd x"."ORDER_PARKED_DUE_AT" ON "Odd x"."ORDER_PARKED" (state, lane, available_at, pos) INITRANS 8;

-- The blocked keys.
CREATE INDEX "Odd x"."ORDER_PARKED_BLOCKED" ON "Odd x"."ORDER_PARKED" (blocking, lane, key_hash, seq) INITRANS 8;

-- The rows of a key; by state, so that the first held one is found at once.
CREATE INDEX "Odd x"."ORDER_PARKED_KEY" ON "Odd x"."ORDER_PARKED" (lane, key_hash, state, seq) INITRANS 8;

-- For operators. Not unique: a parked message may share its id with another.
CREATE INDEX "Odd x"."ORDER_PARKED_ID" ON "Odd x"."ORDER_PARKED" (id) INITRANS 8;

-- The same delayed message twice is an error in the producer's transaction. Rows for
-- which the expression is NULL are not in the index.
CREATE UNIQUE INDEX "Odd x"."ORDER_PARKED_SCHEDULED_ID" ON "Odd x"."ORDER_PARKED" (CASE WHEN state = 1 THEN id END) INITRANS 8;

-- done: published, discarded and expired messages, kept for the retention period. An expired
-- message has the outcome discarded. Rows are added in order of time and removed from the old
-- end.
CREATE TABLE "Odd x"."ORDER_DONE" (
    done_at       TIMESTAMP(6)  DEFAULT SYS_EXTRACT_UTC(SYSTIMESTAMP) NOT NULL,
    pos           NUMBER(19)    GENERATED ALWAYS AS IDENTITY (CACHE 1000 ORDER),
    lane          NUMBER(10)    NOT NULL,
    seq           NUMBER(19),
    id            RAW(16)       NOT NULL,
    topic         RAW(255)      NOT NULL,
    key           RAW(512),
    key_hash      NUMBER(19),
    type          RAW(255)      NOT NULL,
    content_type  RAW(255),
    created_at    TIMESTAMP(6)  NOT NULL,
    revision      NUMBER(19),
    replay        NUMBER(10)    NOT NULL,
    -- Publish attempts, the successful one included.
    attempts      NUMBER(10)    NOT NULL,
    outcome       VARCHAR2(9)   NOT NULL,
    reason        RAW(2000),
    payload_empty NUMBER(1)     DEFAULT 0 NOT NULL,
    headers       BLOB,
    payload       BLOB,
    -- Begins with the time, so that the table can be partitioned by it.
    CONSTRAINT "ORDER_DONE_PK" PRIMARY KEY (done_at, pos) USING INDEX INITRANS 8,
    CONSTRAINT "ORDER_DONE_OUTCOME" CHECK (outcome IN ('published', 'discarded'))
) SEGMENT CREATION IMMEDIATE INITRANS 8 LOGGING
LOB (headers, payload) STORE AS (NOCACHE LOGGING);

-- Names a row.
CREATE INDEX "Odd x"."ORDER_DONE_POS" ON "Odd x"."ORDER_DONE" (pos) INITRANS 8;

-- For replay by id. Not unique: a replayed message is done twice.
CREATE INDEX "Odd x"."ORDER_DONE_ID" ON "Odd x"."ORDER_DONE" (id) INITRANS 8;

-- lane: who may change a lane, until when. The epoch is the fence: whoever writes for
-- a lane locks its row and finds the epoch unchanged, or writes nothing. Few rows, all
-- of them busy: a few in a block, with room for the transactions that change them.
CREATE TABLE "Odd x"."ORDER_LANE" (
    lane        NUMBER(10)    NOT NULL CONSTRAINT "ORDER_LANE_PK" PRIMARY KEY,
    epoch       NUMBER(19)    DEFAULT 0 NOT NULL,
    -- NULL without an owner.
    owner       RAW(255),
    lease_until TIMESTAMP(6)  DEFAULT TIMESTAMP '1970-01-01 00:00:00' NOT NULL,
    served_at   TIMESTAMP(6)  DEFAULT TIMESTAMP '1970-01-01 00:00:00' NOT NULL
) SEGMENT CREATION IMMEDIATE INITRANS 8 PCTFREE 90 PCTUSED 5;

INSERT INTO "Odd x"."ORDER_LANE" (lane)
SELECT n.lane FROM (SELECT LEVEL - 1 AS lane FROM DUAL CONNECT BY LEVEL <= 11) n
WHERE NOT EXISTS (SELECT 1 FROM "Odd x"."ORDER_LANE" l WHERE l.lane = n.lane);

COMMIT;

-- inbox: the ids of the messages that each consumer has received or handled, and its notes
-- about them.
CREATE TABLE "Odd x"."ORDER_INBOX" (
    consumer    RAW(255)      NOT NULL,
    message_id  RAW(255)      NOT NULL,
    recorded_at TIMESTAMP(6)  DEFAULT SYS_EXTRACT_UTC(SYSTIMESTAMP) NOT NULL,
    CONSTRAINT "ORDER_INBOX_PK" PRIMARY KEY (consumer, message_id) USING INDEX INITRANS 8
) SEGMENT CREATION IMMEDIATE INITRANS 8;

-- For the purge.
CREATE INDEX "Odd x"."ORDER_INBOX_RECORDED_AT" ON "Odd x"."ORDER_INBOX" (recorded_at) INITRANS 8;

UPDATE "Odd x"."ORDER_META" SET version = 1 WHERE one = 1 AND version = 0;

COMMIT;

-- step 2: revisions --
-- The outbox, version 2: revisions, which count the messages of every key.
--
-- Both tables stay empty unless an outbox or an inbox uses revisions. A key is its hash and
-- its exact bytes; an empty one is NULL, and the hash alone then. Hence unique keys and not
-- primary ones, to which one NULL equals another where the rest is equal. Afterwards, run the
-- output of `outbox schema --grants` again.
--
-- A second run does what is missing.

-- revision: the last revision of a key. A producer's transaction updates the row, and
-- so producers of one key take turns.
CREATE TABLE "Odd x"."ORDER_REVISION" (
    key_hash NUMBER(19) NOT NULL,
    key      RAW(512),
    revision NUMBER(19) NOT NULL,
    CONSTRAINT "ORDER_REVISION_KEY" UNIQUE (key_hash, key) USING INDEX INITRANS 8,
    CONSTRAINT "ORDER_REVISION_COUNTS" CHECK (revision >= 0)
) SEGMENT CREATION IMMEDIATE INITRANS 8;

-- progress: the last revision of a key that a consumer has handled.
CREATE TABLE "Odd x"."ORDER_PROGRESS" (
    consumer RAW(255)   NOT NULL,
    key_hash NUMBER(19) NOT NULL,
    key      RAW(512),
    revision NUMBER(19) NOT NULL,
    CONSTRAINT "ORDER_PROGRESS_KEY" UNIQUE (consumer, key_hash, key) USING INDEX INITRANS 8,
    CONSTRAINT "ORDER_PROGRESS_COUNTS" CHECK (revision >= 0)
) SEGMENT CREATION IMMEDIATE INITRANS 8;

UPDATE "Odd x"."ORDER_META" SET version = 2 WHERE one = 1 AND version = 1;

COMMIT;

-- step 3: the audit --
-- The outbox, version 3: the audit, which keeps what operators did.
--
-- The outbox never changes or deletes these rows, so delete old ones yourself. Afterwards,
-- run the output of `outbox schema --grants` again.
--
-- A second run does what is missing.

-- audit: an action has two rows with one id, that it begins and how it ended.
CREATE TABLE "Odd x"."ORDER_AUDIT" (
    pos        NUMBER(19)    GENERATED ALWAYS AS IDENTITY (CACHE 20 ORDER),
    written_at TIMESTAMP(6)  DEFAULT SYS_EXTRACT_UTC(SYSTIMESTAMP) NOT NULL,
    id         RAW(16)       NOT NULL,
    -- 1: the second row.
    ended      NUMBER(1)     NOT NULL,
    who        RAW(255)      NOT NULL,
    action     RAW(32)       NOT NULL,
    -- Which messages were meant.
    selection  RAW(2000)     NOT NULL,
    -- The reason that was given, NULL without one.
    why        RAW(1000),
    -- How many messages were changed, and what ended the action early; of the second row.
    changed    NUMBER(19),
    failure    RAW(2000),
    CONSTRAINT "ORDER_AUDIT_PK" PRIMARY KEY (pos) USING INDEX INITRANS 8,
    CONSTRAINT "ORDER_AUDIT_ID" UNIQUE (id, ended) USING INDEX INITRANS 8,
    CONSTRAINT "ORDER_AUDIT_ENDS" CHECK ((ended = 0 AND changed IS NULL) OR (ended = 1 AND changed IS NOT NULL))
) SEGMENT CREATION IMMEDIATE INITRANS 8;

UPDATE "Odd x"."ORDER_META" SET version = 3 WHERE one = 1 AND version = 2;

COMMIT;

-- step 4: running relays --
-- The outbox, version 4: the list of running relays.
--
-- Afterwards, apply the output of `outbox schema --grants` again.
--
-- A second run reports ORA-00955 and ORA-01430 for what exists, and does the rest.

-- relay: one row for each running relay. Status lists them, a pause waits for them, and
-- relays read them to find each other.
CREATE TABLE "Odd x"."ORDER_RELAY" (
    owner      RAW(255)     NOT NULL CONSTRAINT "ORDER_RELAY_PK" PRIMARY KEY,
    seen_at    TIMESTAMP(6) NOT NULL,
    expires_at TIMESTAMP(6) NOT NULL
) SEGMENT CREATION IMMEDIATE INITRANS 8;

-- step is the newest step applied. version stays 3: it names the oldest program that
-- this schema serves.
ALTER TABLE "Odd x"."ORDER_META" ADD step NUMBER(10);

UPDATE "Odd x"."ORDER_META" SET step = 4 WHERE one = 1 AND version = 3 AND step IS NULL;

COMMIT;

-- step 5: identity --
-- The outbox, version 5: its identity.
--
-- A second run reports ORA-01430 for the column, and does the rest.

-- outbox_id is unique to this outbox. `outbox migrate --new-identity` gives a copy its own.
ALTER TABLE "Odd x"."ORDER_META" ADD outbox_id RAW(16) DEFAULT SYS_GUID();

UPDATE "Odd x"."ORDER_META" SET step = 5 WHERE one = 1 AND version = 3 AND step = 4;

COMMIT;

-- step 6: receivers --
-- The outbox, version 6: the reports of consumers.
--
-- Afterwards, apply the output of `outbox schema --grants` again.
--
-- A second run reports ORA-00955 for the table, and does the rest.

-- receiver: the last report of each consumer instance, as JSON. Status shows the reports.
-- Consumers read them to count their instances, and to recall where they started and what
-- they have read.
CREATE TABLE "Odd x"."ORDER_RECEIVER" (
    owner   RAW(255)     NOT NULL CONSTRAINT "ORDER_RECEIVER_PK" PRIMARY KEY,
    report  RAW(2000),
    seen_at TIMESTAMP(6) NOT NULL
) SEGMENT CREATION IMMEDIATE INITRANS 8;

UPDATE "Odd x"."ORDER_META" SET step = 6 WHERE one = 1 AND version = 3 AND step = 5;

COMMIT;

-- step 7: controls --
-- The outbox, version 7: pauses, rate limits, TTLs and consumers' positions.
--
-- Afterwards, apply the output of `outbox schema --grants` again.
--
-- A second run reports ORA-00955 for the table, and does the rest.

-- control: pauses, rate limits and TTLs, the relays' confirmations and warnings, and a
-- consumer's name and positions in its broker. NUMBER is a reserved word, so that column
-- needs its quotes.
CREATE TABLE "Odd x"."ORDER_CONTROL" (
    kind     RAW(16)    NOT NULL,
    name     RAW(128)   NOT NULL,
    "NUMBER" NUMBER(19) NOT NULL,
    value    RAW(2000)  NOT NULL,
    CONSTRAINT "ORDER_CONTROL_PK" PRIMARY KEY (kind, name) USING INDEX INITRANS 8
) SEGMENT CREATION IMMEDIATE INITRANS 8;

UPDATE "Odd x"."ORDER_META" SET step = 7 WHERE one = 1 AND version = 3 AND step = 6;

COMMIT;

-- readCommitted --
SET TRANSACTION ISOLATION LEVEL READ COMMITTED

-- serial --
ALTER SESSION DISABLE PARALLEL DML

-- role --
SELECT SYS_CONTEXT('USERENV', 'DATABASE_ROLE') FROM DUAL

-- poll --
SELECT -1, NVL(SUM(e."NUMBER"), 0), 0, 0 FROM "Odd x"."ORDER_CONTROL" e WHERE e.kind = HEXTORAW('72756C65')
UNION ALL (
SELECT c.lane, c.epoch, c.due, c.owned FROM (
  SELECT l.lane, l.epoch, CASE WHEN (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 2 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP)
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 1 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP) THEN 1 ELSE 0 END AS due,
    CASE WHEN l.owner IS NULL THEN 0 ELSE 1 END AS owned
  FROM "Odd x"."ORDER_LANE" l
  WHERE (l.owner IS NULL OR l.lease_until <= SYS_EXTRACT_UTC(SYSTIMESTAMP) OR l.owner = :1)
    AND ((SELECT /*+ NO_UNNEST INDEX(r (lane seq)) */ MAX(r.seq) FROM "Odd x"."ORDER" r
         WHERE r.lane = l.lane) IS NOT NULL
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 2 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP)
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 1 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP))
  ORDER BY CASE WHEN l.served_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP) THEN l.served_at ELSE TIMESTAMP '1970-01-01 00:00:00' END, l.lane
) c
WHERE ROWNUM <= :2)

-- pending --
SELECT NVL(MAX(c.work), 0), NVL(MAX(c.held), 0) FROM (
  SELECT
    CASE WHEN ((SELECT /*+ NO_UNNEST INDEX(r (lane seq)) */ MAX(r.seq) FROM "Odd x"."ORDER" r
         WHERE r.lane = l.lane) IS NOT NULL
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 2 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP)
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 1 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP)) THEN 1 ELSE 0 END AS work,
    CASE WHEN l.lease_until > SYS_EXTRACT_UTC(SYSTIMESTAMP) AND l.owner IS NOT NULL AND l.owner <> :1 THEN 1 ELSE 0 END AS held
  FROM "Odd x"."ORDER_LANE" l
) c

-- claim --
SELECT l.lane FROM "Odd x"."ORDER_LANE" l
WHERE l.lane = :1 AND (l.owner IS NULL OR l.lease_until <= SYS_EXTRACT_UTC(SYSTIMESTAMP) OR l.owner = :2)
FOR UPDATE SKIP LOCKED

-- free --
SELECT l.epoch FROM "Odd x"."ORDER_LANE" l
WHERE l.lane = :1 AND (l.owner IS NULL OR l.lease_until <= SYS_EXTRACT_UTC(SYSTIMESTAMP) OR l.owner = :2)

-- own --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_LANE"
SET owner = :1, epoch = epoch + 1, served_at = SYS_EXTRACT_UTC(SYSTIMESTAMP), lease_until = SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:2 / 1000000, 'SECOND')
WHERE lane = :3

-- fence --
SELECT l.epoch FROM "Odd x"."ORDER_LANE" l
WHERE l.lane = :1 AND l.owner = :2 AND l.epoch = :3
FOR UPDATE WAIT 10

-- extend --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_LANE" SET lease_until = SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:1 / 1000000, 'SECOND') WHERE lane = :2

-- release --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_LANE" SET owner = NULL, lease_until = TIMESTAMP '1970-01-01 00:00:00' WHERE lane = :1

-- insert --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER" (lane, id, topic, key, key_hash, type, content_type, revision, replay, payload_empty, headers, payload)
VALUES (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12)

-- schedule --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_PARKED" (lane, id, topic, key, key_hash, type, content_type, revision, replay, payload_empty, available_at, headers, payload)
VALUES (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10, SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:11 / 1000000, 'SECOND'), :12, :13)

-- cancel --
DELETE /*+ DISABLE_PARALLEL_DML INDEX(p (id)) */ FROM "Odd x"."ORDER_PARKED" p WHERE p.id = :1 AND p.state = 1

-- dueScheduled --
SELECT c.pos, c.id, c.taken FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ p.pos, p.id,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(r (id)) */ 1 FROM "Odd x"."ORDER" r WHERE r.id = p.id) THEN 1 ELSE 0 END AS taken
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.state = 1 AND p.lane = :1 AND p.available_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP)
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= :2

-- surface --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER" (lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT /*+ INDEX(p (pos)) */ p.lane, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.created_at, p.revision, p.replay, p.payload_empty, p.headers, p.payload
FROM "Odd x"."ORDER_PARKED" p
WHERE p.pos = :1

-- surfacedTwice --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(p (pos)) */ "Odd x"."ORDER_PARKED" p SET state = 4, available_at = NULL, reason = :1 WHERE pos = :2

-- deleteParked --
DELETE /*+ DISABLE_PARALLEL_DML INDEX(p (pos)) */ FROM "Odd x"."ORDER_PARKED" p WHERE lane = :1 AND pos = :2 AND id = :3

-- chooseReady --
SELECT c.seq, c.weight FROM (
  SELECT /*+ INDEX(r (lane seq)) */ r.seq,
    NVL(DBMS_LOB.GETLENGTH(r.headers), 2) + NVL(DBMS_LOB.GETLENGTH(r.payload), 0) AS weight
  FROM "Odd x"."ORDER" r
  WHERE r.lane = :1 AND r.seq > :2
  ORDER BY r.seq
) c
WHERE ROWNUM <= :3

-- shelfHeads --
SELECT c.pos, c.seq, c.key_hash, c.weight, c.followed FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(h (lane key_hash state)) */ 1 FROM "Odd x"."ORDER_PARKED" h
      WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 3) THEN 1 ELSE 0 END AS followed
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.state = 2 AND p.lane = :1 AND p.available_at >= TIMESTAMP '1970-01-01 00:00:00' + NUMTODSINTERVAL(:2 / 60000000, 'MINUTE') AND p.available_at < TIMESTAMP '1970-01-01 00:00:00' + NUMTODSINTERVAL(:3 / 60000000, 'MINUTE')
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= :4

-- dueHeld --
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :1 AND p.key_hash = :2 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :3 AND b.key_hash = :4 AND b.seq > :5), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :6
UNION ALL
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :7 AND p.key_hash = :8 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :9 AND b.key_hash = :10 AND b.seq > :11), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :12
UNION ALL
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :13 AND p.key_hash = :14 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :15 AND b.key_hash = :16 AND b.seq > :17), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :18
UNION ALL
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :19 AND p.key_hash = :20 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :21 AND b.key_hash = :22 AND b.seq > :23), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :24
UNION ALL
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :25 AND p.key_hash = :26 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :27 AND b.key_hash = :28 AND b.seq > :29), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :30
UNION ALL
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :31 AND p.key_hash = :32 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :33 AND b.key_hash = :34 AND b.seq > :35), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :36
UNION ALL
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :37 AND p.key_hash = :38 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :39 AND b.key_hash = :40 AND b.seq > :41), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :42
UNION ALL
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :43 AND p.key_hash = :44 AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM "Odd x"."ORDER_PARKED" b
      WHERE b.blocking = 1 AND b.lane = :45 AND b.key_hash = :46 AND b.seq > :47), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= :48

-- settle --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_LANE" SET lease_until = SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:1 / 1000000, 'SECOND'), served_at = SYS_EXTRACT_UTC(SYSTIMESTAMP) WHERE lane = :2

-- archiveReady --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_DONE" (seq, attempts, outcome, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT /*+ INDEX(r (lane seq)) */ r.seq, 1, 'published', r.lane, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type, r.created_at, r.revision, r.replay, r.payload_empty, r.headers, r.payload
FROM "Odd x"."ORDER" r
WHERE r.lane = :1 AND r.seq = :2 AND r.id = :3

-- archiveParked --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_DONE" (seq, attempts, outcome, reason, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT /*+ INDEX(p (pos)) */ p.seq, p.attempts + 1, 'published', p.reason, p.lane, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.created_at, p.revision, p.replay, p.payload_empty, p.headers, p.payload
FROM "Odd x"."ORDER_PARKED" p
WHERE p.lane = :1 AND p.pos = :2 AND p.id = :3

-- fail --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_PARKED" (attempts, reason, state, available_at, blocking, seq, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT /*+ INDEX(r (lane seq)) */ :1, :2, :3, SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:4 / 60000000, 'MINUTE'), CASE WHEN r.key_hash IS NULL THEN 0 ELSE :5 END, r.seq, r.lane, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type, r.created_at, r.revision, r.replay, r.payload_empty, r.headers, r.payload
FROM "Odd x"."ORDER" r
WHERE r.lane = :6 AND r.seq = :7 AND r.id = :8

-- failParked --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(p (pos)) */ "Odd x"."ORDER_PARKED" p
SET attempts = :1, reason = :2, state = :3, parked_at = SYS_EXTRACT_UTC(SYSTIMESTAMP), available_at = SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:4 / 60000000, 'MINUTE'), blocking = CASE WHEN key_hash IS NULL THEN 0 ELSE :5 END
WHERE lane = :6 AND pos = :7 AND id = :8

-- hold --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_PARKED" (state, seq, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT /*+ INDEX(r (lane seq)) */ 3, r.seq, r.lane, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type, r.created_at, r.revision, r.replay, r.payload_empty, r.headers, r.payload
FROM "Odd x"."ORDER" r
WHERE r.lane = :1 AND r.seq = :2 AND r.id = :3

-- expireReady --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_DONE" (seq, attempts, outcome, reason, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT /*+ INDEX(r (lane seq)) */ r.seq, 0, 'discarded', HEXTORAW('69747320646561646c696e6520706173736564'), r.lane, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type, r.created_at, r.revision, r.replay, r.payload_empty, r.headers, r.payload
FROM "Odd x"."ORDER" r
WHERE r.lane = :1 AND r.seq = :2 AND r.id = :3

-- expireParked --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_DONE" (seq, attempts, outcome, reason, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT /*+ INDEX(p (pos)) */ p.seq, p.attempts, 'discarded',
    CASE WHEN p.reason NOT IN (HEXTORAW('697420776169747320666f722061207061757365206f7220612070616365'), HEXTORAW('6974732074656e616e74206861732061206261636b6c6f672c20616e64206f746865722074656e616e74732070617373206974'), HEXTORAW('697473206c616e6520776173206e6f742072656c6561736564'), HEXTORAW('612074727920626567616e20616674657220697473206c616e65207761732074616b656e206f766572'))
    THEN HEXTORAW(RAWTOHEX(HEXTORAW('69747320646561646c696e65207061737365643a20')) || RAWTOHEX(HEXTORAW(SUBSTR(RAWTOHEX(p.reason), 2 * 1 - 1, 2 * CASE
        WHEN HEXTORAW(SUBSTR(RAWTOHEX(p.reason), 2 * 1979 - 1, 2 * 1)) >= HEXTORAW('c2') THEN 1978
        WHEN HEXTORAW(SUBSTR(RAWTOHEX(p.reason), 2 * 1978 - 1, 2 * 1)) >= HEXTORAW('e0') THEN 1977
        WHEN HEXTORAW(SUBSTR(RAWTOHEX(p.reason), 2 * 1977 - 1, 2 * 1)) >= HEXTORAW('f0') THEN 1976 ELSE 1979 END))))
    ELSE HEXTORAW('69747320646561646c696e6520706173736564') END, p.lane, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.created_at, p.revision, p.replay, p.payload_empty, p.headers, p.payload
FROM "Odd x"."ORDER_PARKED" p
WHERE p.lane = :1 AND p.pos = :2 AND p.id = :3

-- deleteReady --
DELETE /*+ DISABLE_PARALLEL_DML INDEX(r (lane seq)) */ FROM "Odd x"."ORDER" r WHERE lane = :1 AND seq = :2 AND id = :3

-- demote --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(b (blocking lane key_hash)) */ "Odd x"."ORDER_PARKED" b
SET b.state = 3, b.blocking = 0, b.available_at = NULL
WHERE b.blocking = 1 AND b.lane = :1 AND b.key_hash = :2 AND b.state = 2
  AND (EXISTS (SELECT /*+ NO_UNNEST INDEX(o (blocking lane key_hash seq)) */ 1 FROM "Odd x"."ORDER_PARKED" o
         WHERE o.blocking = 1 AND o.lane = b.lane AND o.key_hash = b.key_hash AND o.seq < b.seq)
    OR EXISTS (SELECT /*+ NO_UNNEST INDEX(h (lane key_hash state seq)) */ 1 FROM "Odd x"."ORDER_PARKED" h
         WHERE h.state = 3 AND h.lane = b.lane AND h.key_hash = b.key_hash AND h.seq < b.seq))

-- promote --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(h (pos)) */ "Odd x"."ORDER_PARKED" h
SET h.state = 2, h.blocking = 1, h.available_at = SYS_EXTRACT_UTC(SYSTIMESTAMP)
WHERE h.pos = (SELECT /*+ INDEX(o (lane key_hash state seq)) */ MIN(o.pos) FROM "Odd x"."ORDER_PARKED" o
         WHERE o.lane = :1 AND o.key_hash = :2 AND o.state = 3
           AND o.seq = (SELECT /*+ INDEX(f (lane key_hash state seq)) */ MIN(f.seq) FROM "Odd x"."ORDER_PARKED" f
             WHERE f.lane = :3 AND f.key_hash = :4 AND f.state = 3))
  AND NOT EXISTS (SELECT /*+ NO_UNNEST INDEX(b (blocking lane key_hash seq)) */ 1 FROM "Odd x"."ORDER_PARKED" b
         WHERE b.blocking = 1 AND b.lane = h.lane AND b.key_hash = h.key_hash AND b.seq < h.seq)

-- stats --
SELECT
    (SELECT /*+ INDEX(r (lane seq)) */ COUNT(*) FROM "Odd x"."ORDER" r WHERE ROWNUM <= :1),
    (SELECT /*+ INDEX(p (state lane available_at)) */ COUNT(*) FROM "Odd x"."ORDER_PARKED" p WHERE ROWNUM <= :2 AND p.state = 1),
    (SELECT /*+ LEADING(l) USE_NL(p) INDEX(p (state lane available_at)) */ COUNT(*) FROM "Odd x"."ORDER_LANE" l, "Odd x"."ORDER_PARKED" p
     WHERE ROWNUM <= :3 AND p.state = 2 AND p.lane = l.lane AND p.available_at < TIMESTAMP '2110-01-01 00:00:00'),
    (SELECT /*+ INDEX(p (state lane available_at)) */ COUNT(*) FROM "Odd x"."ORDER_PARKED" p WHERE ROWNUM <= :4 AND p.state = 3),
    (SELECT /*+ INDEX(p (state lane available_at)) */ COUNT(*) FROM "Odd x"."ORDER_PARKED" p WHERE ROWNUM <= :5 AND p.state = 4),
    (SELECT COUNT(*) FROM (
        SELECT /*+ INDEX(p (blocking lane key_hash)) */ p.lane, p.key_hash FROM "Odd x"."ORDER_PARKED" p
        WHERE p.blocking = 1 GROUP BY p.lane, p.key_hash) c
     WHERE ROWNUM <= :6),
    (SELECT /*+ LEADING(l) USE_NL(r) INDEX(r (lane seq)) */ MAX((EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 1000000))) FROM "Odd x"."ORDER_LANE" l, "Odd x"."ORDER" r
     WHERE r.lane = l.lane AND r.seq = (SELECT /*+ NO_UNNEST INDEX(f (lane seq)) */ MIN(f.seq) FROM "Odd x"."ORDER" f WHERE f.lane = l.lane)),
    (SELECT MAX((EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - c.due)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - c.due)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - c.due)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - c.due)) * 1000000))) FROM (
        SELECT (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
                WHERE p.state = 2 AND p.lane = l.lane) AS due
        FROM "Odd x"."ORDER_LANE" l) c),
    (SELECT COUNT(*) FROM "Odd x"."ORDER_LANE" l WHERE l.owner IS NOT NULL AND l.lease_until > SYS_EXTRACT_UTC(SYSTIMESTAMP)),
    (SELECT COUNT(*) FROM "Odd x"."ORDER_LANE" l WHERE l.owner IS NOT NULL AND l.lease_until <= SYS_EXTRACT_UTC(SYSTIMESTAMP)),
    (SELECT COUNT(*) FROM "Odd x"."ORDER_LANE"),
    (SELECT /*+ LEADING(l) USE_NL(p) INDEX(p (state lane available_at)) */ COUNT(*) FROM "Odd x"."ORDER_LANE" l, "Odd x"."ORDER_PARKED" p
     WHERE ROWNUM <= :7 AND p.state = 2 AND p.lane = l.lane AND p.available_at >= TIMESTAMP '2110-01-01 00:00:00')
FROM DUAL

-- lockLane --
SELECT l.lane FROM "Odd x"."ORDER_LANE" l WHERE l.lane = :1
FOR UPDATE WAIT 10

-- edit --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_PARKED" SET payload_empty = :1, headers = :2, payload = :3 WHERE pos = :4

-- requeueWaiting --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(p (pos)) */ "Odd x"."ORDER_PARKED" p SET available_at = SYS_EXTRACT_UTC(SYSTIMESTAMP) WHERE pos = :1

-- requeueUnplaced --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_PARKED" SET state = 1, available_at = SYS_EXTRACT_UTC(SYSTIMESTAMP), attempts = 0 WHERE pos = :1

-- requeueKeyless --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_PARKED" SET state = 2, available_at = SYS_EXTRACT_UTC(SYSTIMESTAMP), attempts = 0 WHERE pos = :1

-- requeueKeyed --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_PARKED" SET state = 3, blocking = 0, available_at = NULL, attempts = 0 WHERE pos = :1

-- discard --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_DONE" (seq, attempts, outcome, reason, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT p.seq, p.attempts, 'discarded',
  CASE WHEN p.state = 1 THEN UTL_RAW.CAST_TO_RAW('[outbox due] ' || (EXTRACT(DAY FROM (p.available_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (p.available_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (p.available_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.available_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000))) ELSE p.reason END,
  p.lane, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.created_at, p.revision, p.replay, p.payload_empty, p.headers, p.payload
FROM "Odd x"."ORDER_PARKED" p
WHERE p.pos = :1

-- discardReady --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_DONE" (seq, attempts, outcome, lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT r.seq, 0, 'discarded', r.lane, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type, r.created_at, r.revision, r.replay, r.payload_empty, r.headers, r.payload
FROM "Odd x"."ORDER" r
WHERE r.lane = :1 AND r.seq = :2 AND r.id = :3

-- clock --
SELECT (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)) FROM DUAL

-- replay --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER" (lane, id, topic, key, key_hash, type, content_type, created_at, revision, replay, payload_empty, headers, payload)
SELECT d.lane, d.id, d.topic, d.key, d.key_hash, d.type, d.content_type, d.created_at, d.revision,
    1 + (SELECT MAX(o.replay) FROM "Odd x"."ORDER_DONE" o WHERE o.id = d.id),
    d.payload_empty, d.headers, d.payload
FROM "Odd x"."ORDER_DONE" d
WHERE d.pos = :1

-- choosePurge --
SELECT c.settled, c.pos FROM (
  SELECT /*+ INDEX(d (done_at pos)) */ (EXTRACT(DAY FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)) AS settled, d.pos
  FROM "Odd x"."ORDER_DONE" d
  WHERE d.done_at >= TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((:1 - 946684800000000) / 1000000, 'SECOND') AND (d.done_at > TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((:2 - 946684800000000) / 1000000, 'SECOND') OR d.pos > :3) AND d.done_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP) - NUMTODSINTERVAL(:4 / 1000000, 'SECOND')
  ORDER BY d.done_at, d.pos
) c
WHERE ROWNUM <= :5

-- purge --
DELETE /*+ DISABLE_PARALLEL_DML INDEX(d (pos)) */ FROM "Odd x"."ORDER_DONE" d WHERE pos = :1

-- purgeDue --
SELECT m.one FROM "Odd x"."ORDER_META" m
WHERE m.one = 1 AND (m.purge_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP) - NUMTODSINTERVAL(:1 / 1000000, 'SECOND') OR m.purge_at > SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:2 / 1000000, 'SECOND'))
FOR UPDATE WAIT 10

-- claimPurge --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_META" SET purge_at = SYS_EXTRACT_UTC(SYSTIMESTAMP) WHERE one = 1

-- purgeable --
SELECT COUNT(*) FROM (
  SELECT /*+ INDEX(d (done_at pos)) */ 1 AS old FROM "Odd x"."ORDER_DONE" d WHERE d.done_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP) - NUMTODSINTERVAL(:1 / 1000000, 'SECOND') AND ROWNUM <= :2
) c

-- record --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_INBOX" (consumer, message_id) VALUES (:1, :2)

-- recorded --
SELECT /*+ INDEX(i (consumer message_id)) */ COUNT(*) FROM "Odd x"."ORDER_INBOX" i WHERE i.consumer = :1 AND i.message_id = :2

-- choosePurgeInbox --
SELECT c.consumer, c.message_id FROM (
  SELECT /*+ INDEX(i (recorded_at)) */ i.consumer, i.message_id FROM "Odd x"."ORDER_INBOX" i
  WHERE i.recorded_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP) - NUMTODSINTERVAL(:1 / 1000000, 'SECOND')
  ORDER BY i.recorded_at
) c
WHERE ROWNUM <= :2

-- purgeInbox --
DELETE /*+ DISABLE_PARALLEL_DML INDEX(i (consumer message_id)) */ FROM "Odd x"."ORDER_INBOX" i WHERE consumer = :1 AND message_id = :2

-- beforeRecords --
SAVEPOINT outbox_records

-- undoRecords --
ROLLBACK TO SAVEPOINT outbox_records

-- recordedAll --
SELECT /*+ INDEX(i (consumer message_id)) */ i.message_id FROM "Odd x"."ORDER_INBOX" i WHERE i.consumer = :1 AND i.message_id IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11)

-- verify --
SELECT 1 FROM DUAL WHERE (:1 = 0 OR EXISTS (SELECT 1 FROM "Odd x"."ORDER_LANE" l WHERE l.lane = :2 AND l.owner = :3 AND l.epoch = :4))
  AND :5 = (SELECT /*+ INDEX(i (consumer message_id)) */ COUNT(*) FROM "Odd x"."ORDER_INBOX" i WHERE i.consumer = :6 AND i.message_id IN (:7, :8, :9, :10, :11, :12, :13, :14, :15, :16))

-- recordAfter --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_INBOX" (consumer, message_id) SELECT :1, :2 FROM DUAL WHERE (:3 = 0 OR EXISTS (SELECT 1 FROM "Odd x"."ORDER_LANE" l WHERE l.lane = :4 AND l.owner = :5 AND l.epoch = :6))
  AND :7 = (SELECT /*+ INDEX(i (consumer message_id)) */ COUNT(*) FROM "Odd x"."ORDER_INBOX" i WHERE i.consumer = :8 AND i.message_id IN (:9, :10, :11, :12, :13, :14, :15, :16, :17, :18))

-- revisions --
SELECT /*+ INDEX(k (key_hash key)) */ k.key, k.revision FROM "Odd x"."ORDER_REVISION" k WHERE k.key_hash IN (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10)

-- beginRevision --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_REVISION" (key_hash, key, revision)
SELECT :1, :2, 0 FROM DUAL
WHERE NOT EXISTS (SELECT /*+ INDEX(k (key_hash key)) */ 1 FROM "Odd x"."ORDER_REVISION" k WHERE k.key_hash = :3 AND (k.key = :4 OR k.key IS NULL AND :5 IS NULL))

-- raiseRevision --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(k (key_hash key)) */ "Odd x"."ORDER_REVISION" k SET revision = revision + :1
WHERE key_hash = :2 AND (key = :3 OR key IS NULL AND :4 IS NULL)

-- lastRevision --
SELECT /*+ INDEX(k (key_hash key)) */ k.revision FROM "Odd x"."ORDER_REVISION" k
WHERE k.key_hash = :1 AND (k.key = :2 OR k.key IS NULL AND :3 IS NULL)
FOR UPDATE WAIT 10

-- revise --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER" (lane, id, topic, key, key_hash, type, content_type, revision, replay, payload_empty, headers, payload)
VALUES (:1, :2, :3, :4, :5, :6, :7,
    (SELECT /*+ INDEX(k (key_hash key)) */ k.revision FROM "Odd x"."ORDER_REVISION" k WHERE k.key_hash = :8 AND (k.key = :9 OR k.key IS NULL AND :10 IS NULL)) - :11,
    :12, :13, :14, :15)

-- beginProgress --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_PROGRESS" (consumer, key_hash, key, revision)
SELECT :1, :2, :3, 0 FROM DUAL
WHERE NOT EXISTS (SELECT /*+ INDEX(k (consumer key_hash key)) */ 1 FROM "Odd x"."ORDER_PROGRESS" k WHERE k.consumer = :4 AND k.key_hash = :5 AND (k.key = :6 OR k.key IS NULL AND :7 IS NULL))

-- lastProgress --
SELECT /*+ INDEX(k (consumer key_hash key)) */ k.revision FROM "Odd x"."ORDER_PROGRESS" k
WHERE k.consumer = :1 AND k.key_hash = :2 AND (k.key = :3 OR k.key IS NULL AND :4 IS NULL)
FOR UPDATE WAIT 10

-- setProgress --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(k (consumer key_hash key)) */ "Odd x"."ORDER_PROGRESS" k SET revision = :1
WHERE consumer = :2 AND key_hash = :3 AND (key = :4 OR key IS NULL AND :5 IS NULL)

-- progress --
SELECT /*+ INDEX(k (consumer key_hash key)) */ k.revision FROM "Odd x"."ORDER_PROGRESS" k
WHERE k.consumer = :1 AND k.key_hash = :2 AND (k.key = :3 OR k.key IS NULL AND :4 IS NULL)

-- writeAudit --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_AUDIT" (id, ended, who, action, selection, why, changed, failure) VALUES (:1, :2, :3, :4, :5, :6, :7, :8)

-- audit --
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, b.begun, (EXTRACT(DAY FROM (e.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (e.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (e.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (e.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)), NVL(e.changed, 0), e.failure
FROM (
  SELECT c.pos, c.id, c.who, c.action, c.selection, c.why, c.begun FROM (
    SELECT /*+ INDEX_DESC(a (pos)) */ a.pos, a.id, a.who, a.action, a.selection, a.why, (EXTRACT(DAY FROM (a.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (a.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (a.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (a.written_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)) AS begun
    FROM "Odd x"."ORDER_AUDIT" a
    WHERE a.pos < :1 AND a.ended = 0
    ORDER BY a.pos DESC
  ) c
  WHERE ROWNUM <= :2
) b LEFT JOIN "Odd x"."ORDER_AUDIT" e ON e.id = b.id AND e.ended = 1
ORDER BY b.pos DESC

-- viewLanes --
SELECT l.lane, l.owner, l.epoch, (EXTRACT(DAY FROM (l.lease_until - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 86400000000 + EXTRACT(HOUR FROM (l.lease_until - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 3600000000 + EXTRACT(MINUTE FROM (l.lease_until - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 60000000 + TRUNC(EXTRACT(SECOND FROM (l.lease_until - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 1000000)),
    CASE WHEN l.served_at > TIMESTAMP '1970-01-01 00:00:00' THEN (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - l.served_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - l.served_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - l.served_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - l.served_at)) * 1000000)) END
FROM "Odd x"."ORDER_LANE" l
ORDER BY l.lane

-- viewDone --
SELECT c.pos, c.ago, c.took, c.first_time FROM (
  SELECT /*+ INDEX_DESC(d (done_at pos)) */ d.pos, (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 1000000)) AS ago, (EXTRACT(DAY FROM (d.done_at - d.created_at)) * 86400000000 + EXTRACT(HOUR FROM (d.done_at - d.created_at)) * 3600000000 + EXTRACT(MINUTE FROM (d.done_at - d.created_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (d.done_at - d.created_at)) * 1000000)) AS took,
    CASE WHEN d.outcome = 'published' AND d.replay = 0 THEN 1 ELSE 0 END AS first_time
  FROM "Odd x"."ORDER_DONE" d
  ORDER BY d.done_at DESC, d.pos DESC
) c
WHERE ROWNUM <= :1

-- viewReasons --
SELECT c.state, c.topic, c.type, c.reason FROM (
  SELECT /*+ INDEX_DESC(p (pos)) */ p.state, p.topic, p.type, p.reason
  FROM "Odd x"."ORDER_PARKED" p
  ORDER BY p.pos DESC
) c
WHERE ROWNUM <= :1

-- viewMessage --
SELECT 'ready', r.lane, r.seq, r.topic, r.key, CASE WHEN r.key_hash IS NULL THEN 0 ELSE 1 END, r.type, 0, r.replay, CAST(NULL AS RAW(2000)),
  (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.created_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.created_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.created_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.created_at)) * 1000000)), (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 1000000)), CAST(NULL AS NUMBER),
  (EXTRACT(DAY FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000))
FROM "Odd x"."ORDER" r WHERE r.id = :1
UNION ALL
SELECT CASE p.state WHEN 1 THEN 'scheduled' WHEN 2 THEN 'retry' WHEN 3 THEN 'held' ELSE 'dead' END,
  p.lane, NVL(p.seq, 0), p.topic, p.key, CASE WHEN p.key_hash IS NULL THEN 0 ELSE 1 END, p.type, p.attempts, p.replay, p.reason,
  (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 1000000)), (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.parked_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.parked_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.parked_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.parked_at)) * 1000000)), (EXTRACT(DAY FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 86400000000 + EXTRACT(HOUR FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 3600000000 + EXTRACT(MINUTE FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 1000000)),
  (EXTRACT(DAY FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000))
FROM "Odd x"."ORDER_PARKED" p WHERE p.id = :2
UNION ALL
SELECT d.outcome, d.lane, NVL(d.seq, 0), d.topic, d.key, CASE WHEN d.key_hash IS NULL THEN 0 ELSE 1 END, d.type, d.attempts, d.replay, d.reason,
  (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.created_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.created_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.created_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.created_at)) * 1000000)), (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - d.done_at)) * 1000000)), CAST(NULL AS NUMBER),
  (EXTRACT(DAY FROM (d.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (d.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (d.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (d.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000))
FROM "Odd x"."ORDER_DONE" d WHERE d.id = :3

-- waitingLanes --
SELECT l.lane FROM "Odd x"."ORDER_LANE" l
WHERE ((SELECT /*+ NO_UNNEST INDEX(r (lane seq)) */ MAX(r.seq) FROM "Odd x"."ORDER" r
         WHERE r.lane = l.lane) IS NOT NULL
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 2 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP)
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
         WHERE p.state = 1 AND p.lane = l.lane) <= SYS_EXTRACT_UTC(SYSTIMESTAMP))
   OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
       WHERE p.state = 2 AND p.lane = l.lane) < TIMESTAMP '2110-01-01 00:00:00'

-- laneWaits --
SELECT w.topic, w.state, (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 1000000)) FROM (
  SELECT u.topic, u.state, MIN(u.since) AS since FROM (
    (SELECT c.topic, 'ready' AS state, c.since FROM (
      SELECT /*+ INDEX(r (lane seq)) */ r.topic, r.ready_at AS since FROM "Odd x"."ORDER" r
      WHERE r.lane = :1 ORDER BY r.seq
    ) c WHERE ROWNUM <= 100)
    UNION ALL
    (SELECT c.topic, 'ready', c.since FROM (
      SELECT /*+ INDEX(p (state lane available_at)) */ p.topic, p.available_at AS since FROM "Odd x"."ORDER_PARKED" p
      WHERE p.state = 1 AND p.lane = :2 AND p.available_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP) ORDER BY p.available_at
    ) c WHERE ROWNUM <= 100)
    UNION ALL
    (SELECT c.topic, 'retry', c.since FROM (
      SELECT /*+ INDEX(p (state lane available_at)) */ p.topic, CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END AS since FROM "Odd x"."ORDER_PARKED" p
      WHERE p.state = 2 AND p.lane = :3 AND p.available_at < TIMESTAMP '2110-01-01 00:00:00' ORDER BY p.available_at
    ) c WHERE ROWNUM <= 100)
    UNION ALL
    (SELECT c.topic, 'retry', c.since FROM (
      SELECT /*+ INDEX_DESC(p (state lane available_at)) */ p.topic, CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END AS since FROM "Odd x"."ORDER_PARKED" p
      WHERE p.state = 2 AND p.lane = :4 AND p.available_at < TIMESTAMP '2110-01-01 00:00:00' ORDER BY p.available_at DESC
    ) c WHERE ROWNUM <= 100)
  ) u
  GROUP BY u.topic, u.state
) w

-- firstWaits --
SELECT w.topic, 'retry', (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - w.since)) * 1000000)) FROM (
  SELECT f.topic, MIN(f.since) AS since FROM (
    SELECT c.topic, c.state, c.available_at, c.since FROM (
      SELECT /*+ INDEX(p (pos)) */ p.topic, p.state, p.available_at, CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END AS since FROM "Odd x"."ORDER_PARKED" p ORDER BY p.pos
    ) c WHERE ROWNUM <= 1000
  ) f
  WHERE f.state = 2 AND f.available_at < TIMESTAMP '2110-01-01 00:00:00'
  GROUP BY f.topic
) w

-- readyHeaders --
SELECT m.content_type, NVL(DBMS_LOB.GETLENGTH(m.payload), 0), m.headers
FROM "Odd x"."ORDER" m WHERE m.id = :1

-- parkedHeaders --
SELECT m.content_type, NVL(DBMS_LOB.GETLENGTH(m.payload), 0), m.headers
FROM "Odd x"."ORDER_PARKED" m WHERE m.pos = (SELECT /*+ INDEX(n (id)) */ MAX(n.pos) FROM "Odd x"."ORDER_PARKED" n WHERE n.id = :1)

-- doneHeaders --
SELECT m.content_type, NVL(DBMS_LOB.GETLENGTH(m.payload), 0), m.headers
FROM "Odd x"."ORDER_DONE" m WHERE m.pos = (SELECT /*+ INDEX(n (id)) */ MAX(n.pos) FROM "Odd x"."ORDER_DONE" n WHERE n.id = :1)

-- readyPayload --
SELECT m.content_type, NVL(DBMS_LOB.GETLENGTH(m.payload), 0), m.headers,
    CASE WHEN m.payload_empty = 1 OR DBMS_LOB.GETLENGTH(m.payload) = 0 THEN 1 ELSE 0 END, m.payload
FROM "Odd x"."ORDER" m WHERE m.id = :1

-- parkedPayload --
SELECT m.content_type, NVL(DBMS_LOB.GETLENGTH(m.payload), 0), m.headers,
    CASE WHEN m.payload_empty = 1 OR DBMS_LOB.GETLENGTH(m.payload) = 0 THEN 1 ELSE 0 END, m.payload
FROM "Odd x"."ORDER_PARKED" m WHERE m.pos = (SELECT /*+ INDEX(n (id)) */ MAX(n.pos) FROM "Odd x"."ORDER_PARKED" n WHERE n.id = :1)

-- donePayload --
SELECT m.content_type, NVL(DBMS_LOB.GETLENGTH(m.payload), 0), m.headers,
    CASE WHEN m.payload_empty = 1 OR DBMS_LOB.GETLENGTH(m.payload) = 0 THEN 1 ELSE 0 END, m.payload
FROM "Odd x"."ORDER_DONE" m WHERE m.pos = (SELECT /*+ INDEX(n (id)) */ MAX(n.pos) FROM "Odd x"."ORDER_DONE" n WHERE n.id = :1)

-- announce --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_RELAY" (owner, seen_at, expires_at) VALUES (:1, SYS_EXTRACT_UTC(SYSTIMESTAMP), SYS_EXTRACT_UTC(SYSTIMESTAMP) + NUMTODSINTERVAL(:2 / 1000000, 'SECOND'))

-- withdraw --
DELETE /*+ DISABLE_PARALLEL_DML */ FROM "Odd x"."ORDER_RELAY" WHERE owner = :1

-- lockExpired --
SELECT r.owner FROM "Odd x"."ORDER_RELAY" r WHERE r.expires_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP)
FOR UPDATE SKIP LOCKED

-- relays --
SELECT r.owner, (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 1000000)) FROM "Odd x"."ORDER_RELAY" r WHERE r.expires_at > SYS_EXTRACT_UTC(SYSTIMESTAMP)

-- report --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_RECEIVER" (owner, report, seen_at) VALUES (:1, :2, SYS_EXTRACT_UTC(SYSTIMESTAMP))

-- deleteReport --
DELETE /*+ DISABLE_PARALLEL_DML */ FROM "Odd x"."ORDER_RECEIVER" WHERE owner = :1

-- oldReports --
SELECT r.owner FROM "Odd x"."ORDER_RECEIVER" r WHERE r.seen_at < SYS_EXTRACT_UTC(SYSTIMESTAMP) - NUMTODSINTERVAL(:1 / 1000000, 'SECOND')
FOR UPDATE SKIP LOCKED

-- reports --
SELECT r.owner, r.report, (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.seen_at)) * 1000000)) FROM "Odd x"."ORDER_RECEIVER" r

-- entries --
SELECT e.name, e."NUMBER", e.value FROM "Odd x"."ORDER_CONTROL" e WHERE e.kind = :1

-- addEntry --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_CONTROL" ("NUMBER", value, kind, name) VALUES (:1, :2, :3, :4)

-- lockEntry --
SELECT e."NUMBER" FROM "Odd x"."ORDER_CONTROL" e
WHERE e.kind = :1 AND e.name = :2 AND e."NUMBER" = :3
FOR UPDATE WAIT 10

-- setEntry --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_CONTROL" SET "NUMBER" = :1, value = :2 WHERE kind = :3 AND name = :4

-- deleteEntry --
DELETE /*+ DISABLE_PARALLEL_DML */ FROM "Odd x"."ORDER_CONTROL" WHERE kind = :1 AND name = :2

-- swapAll --
UPDATE /*+ DISABLE_PARALLEL_DML INDEX(e (kind name)) */ "Odd x"."ORDER_CONTROL" e SET "NUMBER" = :1, value = :2 WHERE e.kind = :3 AND e.name = :4 AND e."NUMBER" = :5

-- shelves --
SELECT c.lane, c.epoch, c.owned, c.claimable, (EXTRACT(DAY FROM (c.first_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (c.first_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (c.first_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (c.first_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)) FROM (
  SELECT /*+ NO_MERGE */ l.lane, l.epoch, CASE WHEN l.owner IS NULL THEN 0 ELSE 1 END AS owned,
    CASE WHEN (l.owner IS NULL OR l.lease_until <= SYS_EXTRACT_UTC(SYSTIMESTAMP) OR l.owner = :1) THEN 1 ELSE 0 END AS claimable,
    (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM "Odd x"."ORDER_PARKED" p
     WHERE p.state = 2 AND p.lane = l.lane AND p.available_at >= TIMESTAMP '1970-01-01 00:00:00' + NUMTODSINTERVAL(:2 / 60000000, 'MINUTE')) AS first_at
  FROM "Odd x"."ORDER_LANE" l
) c
WHERE c.first_at IS NOT NULL
ORDER BY c.lane

-- shelved --
SELECT c.pos FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ p.pos
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.state = 2 AND p.lane = :1 AND p.available_at >= TIMESTAMP '1970-01-01 00:00:00' + NUMTODSINTERVAL(:2 / 60000000, 'MINUTE') AND p.available_at < TIMESTAMP '1970-01-01 00:00:00' + NUMTODSINTERVAL(:3 / 60000000, 'MINUTE')
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= :4

-- highestSeq --
SELECT NVL(MAX(h.seq), 0) FROM (
  SELECT (SELECT /*+ NO_UNNEST INDEX(r (lane seq)) */ MAX(r.seq) FROM "Odd x"."ORDER" r WHERE r.lane = l.lane) AS seq FROM "Odd x"."ORDER_LANE" l
  UNION ALL
  SELECT n.seq FROM (
    SELECT c.seq FROM (SELECT /*+ INDEX_DESC(p (pos)) */ p.seq FROM "Odd x"."ORDER_PARKED" p ORDER BY p.pos DESC) c
    WHERE ROWNUM <= :1
  ) n
) h

-- highestParked --
SELECT NVL(MAX(pos), 0) FROM "Odd x"."ORDER_PARKED"

-- highestDone --
SELECT NVL(MAX(pos), 0) FROM "Odd x"."ORDER_DONE"

-- highestAudit --
SELECT NVL(MAX(pos), 0) FROM "Odd x"."ORDER_AUDIT"

-- identities --
SELECT c.table_name, c.sequence_name, c.identity_options,
    (SELECT NVL(MAX(q.last_number), 0) FROM all_sequences q WHERE q.sequence_owner = c.owner AND q.sequence_name = c.sequence_name)
FROM all_tab_identity_cols c
WHERE c.owner = :1 AND c.table_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)

-- policies --
SELECT DISTINCT p.policy_name, p.object_name FROM all_policies p
WHERE p.object_owner = :1 AND p.object_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)
  AND p.enable = 'YES' AND 'YES' IN (p.sel, p.upd, p.del)
  AND NOT EXISTS (SELECT 1 FROM session_privs s WHERE s.privilege = 'EXEMPT ACCESS POLICY')

-- foreignKeys --
SELECT f.constraint_name, f.table_name, k.table_name FROM all_constraints k, all_constraints f
WHERE k.owner = :1 AND k.table_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)
  AND f.r_owner = k.owner AND f.r_constraint_name = k.constraint_name AND f.status = 'ENABLED'

-- neighbors --
SELECT t.table_name FROM all_tables t
WHERE t.owner = NVL(:1, SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA'))
  AND (UPPER(t.table_name) LIKE '%META' OR UPPER(t.table_name) LIKE '%PARKED')

-- condition --
SELECT k.search_condition_vc FROM all_constraints k WHERE k.owner = :1 AND k.constraint_name = :2

-- step --
SELECT NVL(m.step, 0) FROM "Odd x"."ORDER_META" m

-- restoreLanes --
INSERT /*+ DISABLE_PARALLEL_DML */ INTO "Odd x"."ORDER_LANE" (lane, epoch)
SELECT n.lane, TRUNC((EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)) / 1000)
FROM (SELECT LEVEL - 1 AS lane FROM DUAL CONNECT BY LEVEL <= 11) n
WHERE NOT EXISTS (SELECT 1 FROM "Odd x"."ORDER_LANE" l WHERE l.lane = n.lane)

-- schema --
SELECT SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA') FROM DUAL

-- columns --
SELECT c.table_name, c.column_name, CASE WHEN NVL(c.default_length, 0) IN (0, 4) THEN 0 ELSE 1 END,
    CASE WHEN c.identity_column = 'YES' THEN 1 ELSE 0 END
FROM all_tab_columns c
WHERE c.owner = :1 AND c.table_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)

-- synonyms --
SELECT y.synonym_name FROM all_synonyms y
WHERE y.owner = :1 AND y.synonym_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)

-- ownSynonyms --
SELECT y.synonym_name FROM user_synonyms y
WHERE y.synonym_name IN (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12)

-- unlogged --
SELECT DISTINCT u.table_name, u.column_name FROM (
  SELECT b.owner, b.table_name, b.column_name, b.logging FROM all_lobs b
  UNION ALL
  SELECT p.table_owner, p.table_name, p.column_name, p.logging FROM all_lob_partitions p
) u
WHERE u.logging = 'NO' AND u.owner = :1 AND u.table_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)
ORDER BY 1, 2

-- forced --
SELECT d.force_logging FROM v$database d

-- id --
SELECT m.outbox_id FROM "Odd x"."ORDER_META" m

-- setID --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_META" SET outbox_id = :1 WHERE one = 1

-- restoreID --
UPDATE /*+ DISABLE_PARALLEL_DML */ "Odd x"."ORDER_META" SET outbox_id = SYS_GUID() WHERE one = 1 AND outbox_id IS NULL

-- session --
SELECT v.product, v.version, SYS_CONTEXT('USERENV', 'DATABASE_ROLE'), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA'),
    SYS_CONTEXT('USERENV', 'SESSION_USER'), (SELECT COUNT(*) FROM session_privs p WHERE p.privilege = 'SELECT ANY TABLE'),
    SYS_CONTEXT('USERENV', 'DB_NAME') || '/' || SYS_CONTEXT('USERENV', 'CON_NAME'), SYS_CONTEXT('USERENV', 'INSTANCE')
FROM product_component_version v
WHERE v.product LIKE 'Oracle%'

-- tables --
SELECT t.table_name, t.segment_created, t.temporary FROM all_tables t
WHERE t.owner = :1 AND t.table_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)

-- indexes --
SELECT i.table_name, i.owner, i.index_name, i.uniqueness, i.status, i.visibility, c.column_name FROM all_indexes i, all_ind_columns c
WHERE i.table_owner = :1 AND i.table_name IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12, :13)
  AND c.index_owner = i.owner AND c.index_name = i.index_name AND c.table_owner = i.table_owner AND c.table_name = i.table_name
ORDER BY c.column_position

-- meta --
SELECT m.version, m.lanes FROM "Odd x"."ORDER_META" m

-- lanes --
SELECT NVL(SUM(CASE WHEN l.lane BETWEEN 0 AND :1 - 1 THEN 1 ELSE 0 END), 0), NVL(SUM(CASE WHEN l.lane BETWEEN 0 AND :2 - 1 THEN 0 ELSE 1 END), 0)
FROM "Odd x"."ORDER_LANE" l

-- chooseExcept --
SELECT c.seq, c.weight FROM (
  SELECT /*+ INDEX(r (lane seq)) */ r.seq,
    NVL(DBMS_LOB.GETLENGTH(r.headers), 2) + NVL(DBMS_LOB.GETLENGTH(r.payload), 0) AS weight
  FROM "Odd x"."ORDER" r
  WHERE r.seq <= (SELECT MAX(b.seq) FROM (
      SELECT /*+ INDEX(f (lane seq)) */ f.seq FROM "Odd x"."ORDER" f WHERE f.lane = :1 AND f.seq > :2 ORDER BY f.seq
    ) b WHERE ROWNUM <= :3)
    AND r.lane = :4 AND r.seq > :5
    AND (r.key_hash IS NULL OR r.key_hash NOT IN (:6))
  ORDER BY r.seq
) c
WHERE ROWNUM <= :7

-- ready --
SELECT /*+ INDEX(r (lane seq)) */ r.seq, 0, 0, r.lane, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type,
    (EXTRACT(DAY FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (r.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)),
    NVL(r.revision, 0), r.replay,
    (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - r.ready_at)) * 1000000)),
    r.headers,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(p (blocking lane key_hash)) */ 1 FROM "Odd x"."ORDER_PARKED" p
      WHERE p.blocking = 1 AND p.lane = r.lane AND p.key_hash = r.key_hash) THEN 1 ELSE 0 END,
    CASE WHEN r.payload_empty = 1 OR DBMS_LOB.GETLENGTH(r.payload) = 0 THEN 1 ELSE 0 END, r.payload
FROM "Odd x"."ORDER" r
WHERE r.lane = :1 AND r.seq > :2 AND r.seq <= :3
    AND (r.key_hash IS NULL OR r.key_hash NOT IN (:4))
ORDER BY r.seq

-- dueHeads --
SELECT c.pos, c.seq, c.key_hash, c.weight, c.followed FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(h (lane key_hash state)) */ 1 FROM "Odd x"."ORDER_PARKED" h
      WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 3) THEN 1 ELSE 0 END AS followed
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.state = 2 AND p.lane = :1 AND p.available_at <= SYS_EXTRACT_UTC(SYSTIMESTAMP)
    AND p.topic NOT IN (:2)
    AND (p.topic, p.type) NOT IN ((:3, :4))
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= :5

-- parked --
SELECT NVL(p.seq, 0), p.pos, p.attempts, p.lane, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type,
    (EXTRACT(DAY FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)),
    NVL(p.revision, 0), p.replay,
    (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 1000000)),
    p.headers,
    p.state, p.blocking, p.reason,
    (EXTRACT(DAY FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 86400000000 + EXTRACT(HOUR FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 3600000000 + EXTRACT(MINUTE FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 1000000)),
    (EXTRACT(DAY FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)),
    CASE WHEN p.payload_empty = 1 OR DBMS_LOB.GETLENGTH(p.payload) = 0 THEN 1 ELSE 0 END, p.payload
FROM (
  SELECT c.pos FROM (
    SELECT /*+ INDEX(p (id)) */ p.pos FROM "Odd x"."ORDER_PARKED" p
    WHERE p.pos > :1
    AND (p.id IN (:2))
    AND p.lane = :3
    AND p.key_hash = :4
    AND p.key = :5
    AND p.topic = :6
    AND p.type = :7
    AND p.state IN (:8)
    AND (p.state <> 2 OR p.available_at < TIMESTAMP '2110-01-01 00:00:00')
    ORDER BY p.pos
  ) c
  WHERE ROWNUM <= :9
) n, "Odd x"."ORDER_PARKED" p
WHERE p.pos = n.pos
ORDER BY p.pos

-- requeueLanes --
SELECT /*+ INDEX(p (id)) */ DISTINCT p.lane FROM "Odd x"."ORDER_PARKED" p
WHERE 1 = 1
    AND (p.state = 4 OR (p.state IN (1, 2) AND p.available_at > SYS_EXTRACT_UTC(SYSTIMESTAMP)))
    AND (p.seq IS NOT NULL OR p.state = 1 OR NOT EXISTS (
      SELECT /*+ NO_UNNEST INDEX(o (id)) */ 1 FROM "Odd x"."ORDER_PARKED" o
      WHERE o.id = p.id AND o.seq IS NULL AND (o.state = 1 OR o.pos < p.pos)))
    AND (p.id IN (:1))
    AND p.lane = :2
    AND p.key_hash = :3
    AND p.key = :4
    AND p.topic = :5
    AND p.type = :6
    AND p.state IN (:7)
    AND (p.state <> 2 OR p.available_at < TIMESTAMP '2110-01-01 00:00:00')
    AND (headers IS NULL OR DBMS_LOB.GETLENGTH(headers) <> 6 OR DBMS_LOB.SUBSTR(headers, 6, 1) <> HEXTORAW('657261736564'))
ORDER BY p.lane

-- discardLanes --
SELECT /*+ INDEX(p (id)) */ DISTINCT p.lane FROM "Odd x"."ORDER_PARKED" p
WHERE 1 = 1
    AND (p.id IN (:1))
    AND p.lane = :2
    AND p.key_hash = :3
    AND p.key = :4
    AND p.topic = :5
    AND p.type = :6
    AND p.state IN (:7)
    AND (p.state <> 2 OR p.available_at < TIMESTAMP '2110-01-01 00:00:00')
ORDER BY p.lane

-- findReady --
SELECT c.seq, c.id FROM (
  SELECT r.seq, r.id FROM "Odd x"."ORDER" r
  WHERE r.lane = :1 AND r.seq > :2
    AND (r.id IN (:3))
    AND r.lane = :4
    AND r.key_hash = :5
    AND r.key = :6
    AND r.topic = :7
    AND r.type = :8
  ORDER BY r.seq
) c
WHERE ROWNUM <= :9

-- chooseRequeue --
SELECT c.pos, c.id, c.key_hash, c.placed, c.dead FROM (
  SELECT /*+ INDEX(p (id)) */ p.pos, p.id, p.key_hash, CASE WHEN p.seq IS NULL THEN 0 ELSE 1 END AS placed, CASE WHEN p.state = 4 THEN 1 ELSE 0 END AS dead
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :1
    AND (p.state = 4 OR (p.state IN (1, 2) AND p.available_at > SYS_EXTRACT_UTC(SYSTIMESTAMP)))
    AND (p.seq IS NOT NULL OR p.state = 1 OR NOT EXISTS (
      SELECT /*+ NO_UNNEST INDEX(o (id)) */ 1 FROM "Odd x"."ORDER_PARKED" o
      WHERE o.id = p.id AND o.seq IS NULL AND (o.state = 1 OR o.pos < p.pos)))
    AND (p.id IN (:2))
    AND p.lane = :3
    AND p.key_hash = :4
    AND p.key = :5
    AND p.topic = :6
    AND p.type = :7
    AND p.state IN (:8)
    AND (p.state <> 2 OR p.available_at < TIMESTAMP '2110-01-01 00:00:00')
    AND (headers IS NULL OR DBMS_LOB.GETLENGTH(headers) <> 6 OR DBMS_LOB.SUBSTR(headers, 6, 1) <> HEXTORAW('657261736564'))
  ORDER BY p.seq NULLS LAST, p.pos
) c
WHERE ROWNUM <= :9

-- chooseDiscard --
SELECT c.pos, c.id, c.key_hash, c.placed, c.dead FROM (
  SELECT /*+ INDEX(p (id)) */ p.pos, p.id, p.key_hash, CASE WHEN p.seq IS NULL THEN 0 ELSE 1 END AS placed, CASE WHEN p.state = 4 THEN 1 ELSE 0 END AS dead
  FROM "Odd x"."ORDER_PARKED" p
  WHERE p.lane = :1
    AND (p.id IN (:2))
    AND p.lane = :3
    AND p.key_hash = :4
    AND p.key = :5
    AND p.topic = :6
    AND p.type = :7
    AND p.state IN (:8)
    AND (p.state <> 2 OR p.available_at < TIMESTAMP '2110-01-01 00:00:00')
  ORDER BY p.seq NULLS LAST, p.pos
) c
WHERE ROWNUM <= :9

-- chooseReplay --
SELECT c.settled, c.pos, c.taken FROM (
  SELECT /*+ INDEX(d (id)) */ (EXTRACT(DAY FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (d.done_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)) AS settled, d.pos,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(r (id)) */ 1 FROM "Odd x"."ORDER" r WHERE r.id = d.id)
      OR EXISTS (SELECT /*+ NO_UNNEST INDEX(p (id)) */ 1 FROM "Odd x"."ORDER_PARKED" p WHERE p.id = d.id) THEN 1 ELSE 0 END AS taken
  FROM "Odd x"."ORDER_DONE" d
  WHERE d.done_at >= TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((:1 - 946684800000000) / 1000000, 'SECOND') AND (d.done_at > TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((:2 - 946684800000000) / 1000000, 'SECOND') OR d.pos > :3) AND d.done_at < TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((:4 - 946684800000000) / 1000000, 'SECOND')
    AND (d.id IN (:5))
    AND d.lane = :6
    AND d.key_hash = :7
    AND d.key = :8
    AND d.topic = :9
    AND d.type = :10
    AND d.outcome = :11
    AND (headers IS NULL OR DBMS_LOB.GETLENGTH(headers) <> 6 OR DBMS_LOB.SUBSTR(headers, 6, 1) <> HEXTORAW('657261736564'))
    AND NOT EXISTS (SELECT /*+ NO_UNNEST INDEX(n (id)) */ 1 FROM "Odd x"."ORDER_DONE" n
      WHERE n.id = d.id AND (n.done_at > d.done_at OR (n.done_at = d.done_at AND n.pos > d.pos))
        AND (n.done_at < TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((:12 - 946684800000000) / 1000000, 'SECOND') OR n.done_at >= TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((:13 - 946684800000000) / 1000000, 'SECOND')))
  ORDER BY d.done_at, d.pos
) c
WHERE ROWNUM <= :14

-- readParked --
SELECT /*+ INDEX(p (pos)) */ NVL(p.seq, 0), p.pos, p.attempts, p.lane, p.id, p.topic, p.key, p.key_hash, p.type, p.content_type,
    (EXTRACT(DAY FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.created_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)),
    NVL(p.revision, 0), p.replay,
    (EXTRACT(DAY FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 86400000000 + EXTRACT(HOUR FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 3600000000 + EXTRACT(MINUTE FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 60000000 + TRUNC(EXTRACT(SECOND FROM (SYS_EXTRACT_UTC(SYSTIMESTAMP) - p.created_at)) * 1000000)),
    p.headers,
    p.state, p.blocking, p.reason,
    (EXTRACT(DAY FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 86400000000 + EXTRACT(HOUR FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 3600000000 + EXTRACT(MINUTE FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.available_at - SYS_EXTRACT_UTC(SYSTIMESTAMP))) * 1000000)),
    (EXTRACT(DAY FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 86400000000 + EXTRACT(HOUR FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 3600000000 + EXTRACT(MINUTE FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 60000000 + TRUNC(EXTRACT(SECOND FROM (p.parked_at - TIMESTAMP '1970-01-01 00:00:00')) * 1000000)),
    CASE WHEN p.payload_empty = 1 OR DBMS_LOB.GETLENGTH(p.payload) = 0 THEN 1 ELSE 0 END, p.payload
FROM "Odd x"."ORDER_PARKED" p
WHERE p.pos IN (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10)

-- keysOfReady --
SELECT /*+ INDEX(r (lane seq)) */ r.seq, r.id, r.key_hash FROM "Odd x"."ORDER" r
WHERE r.lane = :1 AND r.seq IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11)

-- keysOfParked --
SELECT /*+ INDEX(p (pos)) */ p.pos, p.id, p.key_hash FROM "Odd x"."ORDER_PARKED" p
WHERE p.lane = :1 AND p.pos IN (:2, :3, :4, :5, :6, :7, :8, :9, :10, :11)

-- lockScheduled --
SELECT /*+ INDEX(p (pos)) */ p.pos FROM "Odd x"."ORDER_PARKED" p
WHERE p.pos IN (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10)
FOR UPDATE SKIP LOCKED

-- lockPurge --
SELECT /*+ INDEX(d (pos)) */ d.pos FROM "Odd x"."ORDER_DONE" d
WHERE d.pos IN (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10)
FOR UPDATE SKIP LOCKED

-- lockPurgeInbox --
SELECT /*+ INDEX(i (consumer message_id)) */ i.consumer, i.message_id FROM "Odd x"."ORDER_INBOX" i
WHERE (i.consumer, i.message_id) IN ((:1, :2), (:3, :4), (:5, :6), (:7, :8), (:9, :10), (:11, :12), (:13, :14), (:15, :16), (:17, :18), (:19, :20))
FOR UPDATE SKIP LOCKED

