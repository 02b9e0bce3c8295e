-- schema version 1: the outbox

-- Version 1: the tables of the outbox.
--
-- Times are Unix microseconds in UTC, set by SQLite's clock, which counts
-- milliseconds. A key's lane is its hash, without a sign, modulo the number of lanes:
-- where that is no power of two, 2^64 modulo it is added to a negative one. Run it in
-- one transaction.
--
-- All tables are STRICT: a value of the wrong type is refused instead of kept.
-- The payload is the last column, so that reading the others of a row never
-- walks through the pages of a large one.
--
-- SQLite stores the text of each CREATE TABLE, and programs parse it. The outbox reads the
-- number of lanes from the first table's check. xorm panics unless a word follows DEFAULT, so
-- an expression has the comment "now" before it. There the keyword is in lower case, which
-- xorm skips, in case a migration tool strips comments. Put no other comment in a statement.

-- Messages that are ready to go, and nothing else. Producers insert rows and relays delete
-- them. Relays also insert delayed messages that are due, and operators replay and discard.
-- AUTOINCREMENT, because without it SQLite gives the number of a deleted row to the next one,
-- and seq is what order is kept by.
CREATE TABLE "order ""x""" (
    seq          INTEGER PRIMARY KEY AUTOINCREMENT,
    lane         INTEGER NOT NULL,
    id           BLOB    NOT NULL,
    topic        TEXT    NOT NULL,
    key          TEXT,
    key_hash     INTEGER,
    type         TEXT    NOT NULL,
    content_type TEXT    NOT NULL DEFAULT 'application/json',
    headers      TEXT    NOT NULL DEFAULT '{}',
    created_at   INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    revision     INTEGER,
    replay       INTEGER NOT NULL DEFAULT 0,
    ready_at     INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    payload      BLOB,
    CONSTRAINT "order ""x""_ready_id_has_sixteen_bytes" CHECK (length(id) = 16),
    CONSTRAINT "order ""x""_ready_lane_exists" CHECK (lane BETWEEN 0 AND 11 - 1),
    CONSTRAINT "order ""x""_ready_key_has_hash" CHECK ((key IS NULL) = (key_hash IS NULL)),
    CONSTRAINT "order ""x""_ready_lane_fits_key" CHECK (key_hash IS NULL OR
        lane = ((key_hash % 11) + 11 + (CASE WHEN key_hash < 0 THEN 5 ELSE 0 END)) % 11)
) STRICT;

-- The order within a lane: seq is the rowid, which ends every index entry.
CREATE INDEX "order ""x""_ready_lane" ON "order ""x""" (lane);

-- An id waits once.
CREATE UNIQUE INDEX "order ""x""_ready_id" ON "order ""x""" (id);

-- Messages that must wait or need a person. Producers insert delayed ones (state
-- scheduled, the default), the relay and operators do the rest. pos names a row;
-- seq is its place in the order, which a scheduled message has not got yet.
CREATE TABLE "order ""x""_parked" (
    pos          INTEGER PRIMARY KEY AUTOINCREMENT,
    lane         INTEGER NOT NULL,
    seq          INTEGER,
    id           BLOB    NOT NULL,
    topic        TEXT    NOT NULL,
    key          TEXT,
    key_hash     INTEGER,
    type         TEXT    NOT NULL,
    content_type TEXT    NOT NULL DEFAULT 'application/json',
    headers      TEXT    NOT NULL DEFAULT '{}',
    created_at   INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    revision     INTEGER,
    replay       INTEGER NOT NULL DEFAULT 0,
    state        TEXT    NOT NULL DEFAULT 'scheduled',
    blocking     INTEGER NOT NULL DEFAULT 0,
    attempts     INTEGER NOT NULL DEFAULT 0,
    available_at INTEGER,
    reason       TEXT,
    parked_at    INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    payload      BLOB,
    CONSTRAINT "order ""x""_parked_id_has_sixteen_bytes" CHECK (length(id) = 16),
    CONSTRAINT "order ""x""_parked_lane_exists" CHECK (lane BETWEEN 0 AND 11 - 1),
    CONSTRAINT "order ""x""_parked_key_has_hash" CHECK ((key IS NULL) = (key_hash IS NULL)),
    CONSTRAINT "order ""x""_parked_lane_fits_key" CHECK (key_hash IS NULL OR
        lane = ((key_hash % 11) + 11 + (CASE WHEN key_hash < 0 THEN 5 ELSE 0 END)) % 11),
    CONSTRAINT "order ""x""_parked_state" CHECK (state IN ('scheduled', 'retry', 'held', 'dead')),
    CONSTRAINT "order ""x""_parked_due_has_time" CHECK ((state IN ('scheduled', 'retry')) = (available_at IS NOT NULL)),
    CONSTRAINT "order ""x""_parked_has_place" CHECK (seq IS NOT NULL OR state IN ('scheduled', 'dead')),
    CONSTRAINT "order ""x""_parked_head" CHECK (blocking = 0 OR
        (blocking = 1 AND key_hash IS NOT NULL AND seq IS NOT NULL AND state IN ('retry', 'dead')))
) STRICT;

-- What is due, and how many there are of a state. Held and dead rows have no time.
CREATE INDEX "order ""x""_parked_due" ON "order ""x""_parked" (lane, state, available_at);

-- The rows that hold a key back: one entry a blocked key.
CREATE INDEX "order ""x""_parked_blocked" ON "order ""x""_parked" (lane, key_hash, seq) WHERE blocking = 1;

-- The held rows of a key in order, and the messages of a key for operators.
CREATE INDEX "order ""x""_parked_key" ON "order ""x""_parked" (lane, key_hash, state, seq) WHERE key_hash IS NOT NULL;

-- A message by its id. Not unique: one that was sent again may be parked twice.
CREATE INDEX "order ""x""_parked_id" ON "order ""x""_parked" (id);

-- A delayed id waits once.
CREATE UNIQUE INDEX "order ""x""_parked_scheduled_id" ON "order ""x""_parked" (id) WHERE state = 'scheduled';

-- Published, discarded and expired messages, kept for the retention period. An expired
-- message has the outcome discarded.
CREATE TABLE "order ""x""_done" (
    pos          INTEGER PRIMARY KEY AUTOINCREMENT,
    lane         INTEGER NOT NULL,
    seq          INTEGER,
    id           BLOB    NOT NULL,
    topic        TEXT    NOT NULL,
    key          TEXT,
    key_hash     INTEGER,
    type         TEXT    NOT NULL,
    content_type TEXT    NOT NULL,
    headers      TEXT    NOT NULL,
    created_at   INTEGER NOT NULL,
    revision     INTEGER,
    replay       INTEGER NOT NULL,
    attempts     INTEGER NOT NULL,
    outcome      TEXT    NOT NULL CHECK (outcome IN ('published', 'discarded')),
    reason       TEXT,
    done_at      INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    payload      BLOB
) STRICT;

-- The age of done messages: pos is the rowid, which ends every index entry.
CREATE INDEX "order ""x""_done_at" ON "order ""x""_done" (done_at);

-- A message by its id.
CREATE INDEX "order ""x""_done_id" ON "order ""x""_done" (id);

-- One row a lane: who owns it, until when, and the epoch, which is the fence.
CREATE TABLE "order ""x""_lane" (
    lane        INTEGER PRIMARY KEY,
    epoch       INTEGER NOT NULL DEFAULT 0,
    owner       TEXT    NOT NULL DEFAULT '',
    lease_until INTEGER NOT NULL DEFAULT 0,
    served_at   INTEGER NOT NULL DEFAULT 0
) STRICT;

INSERT INTO "order ""x""_lane" (lane)
WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n + 1 < 11)
SELECT n FROM numbers;

-- The ids of the messages that each consumer has received or handled, and its notes about
-- them.
CREATE TABLE "order ""x""_inbox" (
    consumer    TEXT    NOT NULL,
    message_id  TEXT    NOT NULL,
    recorded_at INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    PRIMARY KEY (consumer, message_id)
) STRICT, WITHOUT ROWID;

-- The age of inbox entries.
CREATE INDEX "order ""x""_inbox_recorded_at" ON "order ""x""_inbox" (recorded_at);

-- One row about the schema itself.
CREATE TABLE "order ""x""_meta" (
    id       INTEGER PRIMARY KEY CHECK (id = 1),
    version  INTEGER NOT NULL,
    lanes    INTEGER NOT NULL,
    purge_at INTEGER NOT NULL DEFAULT 0
) STRICT;

INSERT INTO "order ""x""_meta" (id, version, lanes) VALUES (1, 1, 11);

-- schema version 2: revisions

-- Version 2: revisions, which count the messages of every key.
--
-- Both tables stay empty unless an outbox or an inbox uses revisions. A key is its
-- hash and its exact bytes. Run it in one transaction.

-- The last revision of a key. A producer's transaction updates the row, and so
-- producers of one key take turns.
CREATE TABLE "order ""x""_revision" (
    key_hash INTEGER NOT NULL,
    key      TEXT    NOT NULL,
    revision INTEGER NOT NULL,
    PRIMARY KEY (key_hash, key),
    CONSTRAINT "order ""x""_revision_counts" CHECK (revision >= 0)
) STRICT, WITHOUT ROWID;

-- The last revision of a key that a consumer has handled.
CREATE TABLE "order ""x""_progress" (
    consumer TEXT    NOT NULL,
    key_hash INTEGER NOT NULL,
    key      TEXT    NOT NULL,
    revision INTEGER NOT NULL,
    PRIMARY KEY (consumer, key_hash, key),
    CONSTRAINT "order ""x""_progress_counts" CHECK (revision >= 0)
) STRICT, WITHOUT ROWID;

UPDATE "order ""x""_meta" SET version = 2;

-- schema version 3: the audit

-- Version 3: the audit, which keeps what operators did.
--
-- The outbox never changes or deletes these rows, so delete old ones yourself. Run it in one
-- transaction.

-- An action has two rows with one id: that it begins, and how it ended. ended is 1 in the
-- second row. selection says which messages were meant, and why is the reason that was given.
-- In the second row, changed counts the changed messages, and failure says what ended the
-- action early.
CREATE TABLE "order ""x""_audit" (
    pos        INTEGER PRIMARY KEY AUTOINCREMENT,
    written_at INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    id         BLOB    NOT NULL,
    ended      INTEGER NOT NULL,
    who        TEXT    NOT NULL,
    action     TEXT    NOT NULL,
    selection  TEXT    NOT NULL,
    why        TEXT    NOT NULL,
    changed    INTEGER,
    failure    TEXT,
    CONSTRAINT "order ""x""_audit_ends" CHECK (ended = 0 AND changed IS NULL OR ended = 1 AND changed IS NOT NULL)
) STRICT;

CREATE UNIQUE INDEX "order ""x""_audit_id" ON "order ""x""_audit" (id, ended);

UPDATE "order ""x""_meta" SET version = 3;

-- schema version 4: running relays

-- Version 4: running relays. Status lists them, a pause waits for them, and relays read them
-- to find each other.
--
-- Run this step in one transaction.

CREATE TABLE "order ""x""_relay" (
    owner      TEXT    NOT NULL PRIMARY KEY,
    seen_at    INTEGER NOT NULL,
    expires_at INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- From here on, step is the last step applied, and version is the oldest version that
-- a program may know and still run on this schema.
ALTER TABLE "order ""x""_meta" ADD COLUMN step INTEGER;

UPDATE "order ""x""_meta" SET step = 4;

-- schema version 5: identity

-- Version 5: the identity, which tells this outbox from all others.
--
-- Run this step in one transaction.

ALTER TABLE "order ""x""_meta" ADD COLUMN outbox_id BLOB;

UPDATE "order ""x""_meta" SET outbox_id = randomblob(16), step = 5;

-- schema version 6: receivers

-- Version 6: the last report of each consumer instance, as JSON. Status shows the reports.
-- Consumers read them to count their instances, and to recall where they started and what
-- they have read.
--
-- Run this step in one transaction.

CREATE TABLE IF NOT EXISTS "order ""x""_receiver" (
    owner   TEXT    NOT NULL PRIMARY KEY,
    report  TEXT    NOT NULL,
    seen_at INTEGER NOT NULL
) STRICT;

UPDATE "order ""x""_meta" SET step = 6;

-- schema version 7: controls

-- Version 7: pauses, rate limits and TTLs, the relays' confirmations and warnings, and a
-- consumer's name and positions in its broker.
--
-- Run this step in one transaction.

CREATE TABLE IF NOT EXISTS "order ""x""_control" (
    kind   TEXT    NOT NULL,
    name   TEXT    NOT NULL,
    number INTEGER NOT NULL,
    value  TEXT    NOT NULL,
    PRIMARY KEY (kind, name)
) STRICT, WITHOUT ROWID;

UPDATE "order ""x""_meta" SET step = 7;

-- catalogColumns
SELECT o.name, c.name, c.dflt_value IS NOT NULL, c.pk > 0, c.pk > 0 AND o.sql LIKE '%AUTOINCREMENT%'
FROM main.sqlite_schema AS o, pragma_table_info(o.name, 'main') AS c
WHERE o.type = 'table' AND o.rootpage > 0 AND lower(o.name) IN (SELECT value FROM json_each(?1))
ORDER BY c.pk, c.cid;

-- catalogIndexes
SELECT o.tbl_name, o.name, i."unique", CASE WHEN i.partial THEN o.sql ELSE '' END, ifnull(c.name, '')
FROM main.sqlite_schema AS o, pragma_index_list(o.tbl_name, 'main') AS i, pragma_index_info(o.name, 'main') AS c
WHERE o.type = 'index' AND lower(o.tbl_name) IN (SELECT value FROM json_each(?1)) AND i.name = o.name AND i.origin <> 'pk'
ORDER BY c.seqno;

-- lockSchema
CREATE TABLE "order ""x""_migration" (lock INTEGER);

-- unlockSchema
DROP TABLE "order ""x""_migration";

-- findObjects
SELECT lower(o.name), o.type, lower(o.tbl_name), CASE WHEN o.type = 'table' AND o.rootpage > 0
    THEN (SELECT group_concat(c.name) FROM pragma_table_xinfo(o.name, 'main') AS c) ELSE '' END
FROM main.sqlite_schema AS o
WHERE o.type <> 'trigger' AND lower(o.name) IN (SELECT value FROM json_each(?1))
UNION ALL
SELECT lower(name), 'temporary', '', '' FROM temp.sqlite_schema
WHERE type IN ('table', 'view') AND lower(name) IN (SELECT value FROM json_each(?1));

-- meta
SELECT * FROM "main"."order ""x""_meta";

-- countLanes
SELECT (SELECT count(*) FROM "order ""x""_lane" WHERE lane BETWEEN 0 AND ?1 - 1),
  (SELECT count(*) FROM "order ""x""_lane" WHERE lane < 0) + (SELECT count(*) FROM "order ""x""_lane" WHERE lane >= ?1);

-- probeWrite
UPDATE "order ""x""_meta" SET version = version;

-- definition
SELECT sql FROM sqlite_schema WHERE type = 'table' AND lower(name) = lower(?1);

-- foreignKeys
SELECT DISTINCT t.name, f."table" FROM sqlite_schema AS t, pragma_foreign_key_list(t.name) AS f
WHERE t.type = 'table' AND lower(f."table") IN (SELECT value FROM json_each(?1))
ORDER BY 1, 2;

-- restoreMeta
INSERT INTO "order ""x""_meta" (id, version, lanes) VALUES (1, ?1, 11);

-- restoreStep
UPDATE "order ""x""_meta" SET step = ?1;

-- restoreLanes
INSERT OR IGNORE INTO "order ""x""_lane" (lane, epoch)
WITH RECURSIVE l (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM l WHERE n + 1 < 11)
SELECT n, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) / 1000 FROM l;

-- counter
SELECT
  max(ifnull((SELECT seq FROM sqlite_sequence WHERE lower(name) = lower(?1)), 0),
      ifnull((SELECT max(seq) FROM "order ""x"""), 0)),
  ifnull((SELECT max(seq) FROM (SELECT seq FROM "order ""x""_parked" ORDER BY pos DESC LIMIT ?2) AS m), 0),
  ifnull((SELECT max(seq) FROM (SELECT seq FROM "order ""x""_done" ORDER BY pos DESC LIMIT ?3) AS m), 0);

-- renumber
UPDATE "order ""x""" SET seq = seq + ?1;

-- dropCounter
DELETE FROM sqlite_sequence WHERE lower(name) = lower(?2);

-- setCounter
INSERT INTO sqlite_sequence (name, seq)
SELECT name, max(ifnull((SELECT max(seq) FROM "order ""x"""), 0), ?1)
FROM sqlite_schema WHERE type = 'table' AND lower(name) = lower(?2);

-- lastPos
SELECT ifnull(max(pos), 0) FROM "order ""x""_done";

-- columns
SELECT name FROM pragma_table_xinfo(?1, 'main') ORDER BY cid;

-- setID
UPDATE "order ""x""_meta" SET outbox_id = ?1;

-- restoreID
UPDATE "order ""x""_meta" SET outbox_id = coalesce(nullif(outbox_id, x''), randomblob(16));

-- recordID
UPDATE "order ""x""_meta" SET step = 5;

-- insertReady
INSERT INTO "order ""x""" (lane, id, topic, key, key_hash, type, content_type, headers, revision, replay, payload)
VALUES;

-- insertScheduled
INSERT INTO "order ""x""_parked" (lane, id, topic, key, key_hash, type, content_type, headers, revision, replay, payload, available_at)
VALUES;

-- cancel
DELETE FROM "order ""x""_parked" WHERE id = ?1 AND state = 'scheduled';

-- poll
SELECT -1, ifnull(sum(number), 0), 0, 0 FROM "main"."order ""x""_control" WHERE kind = 'rule'
UNION ALL
SELECT m.* FROM (
SELECT l.lane, l.epoch, EXISTS (SELECT 1 FROM "main"."order ""x""_parked" AS p
               WHERE p.lane = l.lane AND p.state IN ('scheduled', 'retry') AND p.available_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)), l.owner <> '' FROM "main"."order ""x""_lane" AS l
WHERE (l.owner = '' OR l.lease_until <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) OR l.owner = ?1)
  AND (EXISTS (SELECT 1 FROM "main"."order ""x""" AS r WHERE r.lane = l.lane)
    OR EXISTS (SELECT 1 FROM "main"."order ""x""_parked" AS p
               WHERE p.lane = l.lane AND p.state IN ('scheduled', 'retry') AND p.available_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)))
ORDER BY iif(l.served_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000), l.served_at, 0), l.lane
LIMIT ?2 + 0) AS m;

-- pending
SELECT
  EXISTS (SELECT 1 FROM "order ""x""_lane" AS l
          WHERE EXISTS (SELECT 1 FROM "order ""x""" AS r WHERE r.lane = l.lane)
             OR EXISTS (SELECT 1 FROM "order ""x""_parked" AS p
               WHERE p.lane = l.lane AND p.state IN ('scheduled', 'retry') AND p.available_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000))),
  EXISTS (SELECT 1 FROM "order ""x""_lane" AS l WHERE l.owner <> '' AND l.lease_until > (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) AND l.owner <> ?1);

-- claim
UPDATE "order ""x""_lane" SET epoch = epoch + 1, owner = ?2, lease_until = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?3, served_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)
WHERE lane = ?1 AND (owner = '' OR lease_until <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) OR owner = ?2)
RETURNING epoch;

-- extend
UPDATE "order ""x""_lane" SET lease_until = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?4
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3;

-- release
UPDATE "order ""x""_lane" SET owner = '', lease_until = 0
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3;

-- surfaceNeeded
SELECT
  EXISTS (SELECT 1 FROM "order ""x""_lane" WHERE lane = ?1 AND owner = ?2 AND epoch = ?3),
  EXISTS (SELECT 1 FROM "order ""x""_parked" WHERE lane = ?1 AND state = 'scheduled' AND available_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000));

-- fence
UPDATE "order ""x""_lane" SET epoch = epoch
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3;

-- dueScheduled
SELECT p.pos, EXISTS (SELECT 1 FROM "order ""x""" AS r WHERE r.id = p.id)
FROM "order ""x""_parked" AS p
WHERE p.lane = ?1 AND p.state = 'scheduled' AND p.available_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)
ORDER BY p.available_at, p.pos
LIMIT ?2;

-- surface
INSERT INTO "order ""x""" (lane, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload)
SELECT lane, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload
FROM "order ""x""_parked"
WHERE pos IN (SELECT value FROM json_each(?1))
ORDER BY available_at, pos;

-- scheduledIsReady
UPDATE "order ""x""_parked" SET state = 'dead', available_at = NULL,
  reason = 'when it became due, a message of the same id was already ready'
WHERE pos IN (SELECT value FROM json_each(?1));

-- dueHeads
SELECT p.pos, p.seq, p.key_hash, octet_length(p.headers) + ifnull(octet_length(p.payload), 0),
  EXISTS (SELECT 1 FROM "order ""x""_parked" AS h WHERE h.lane = ?1 AND h.key_hash = p.key_hash AND h.state = 'held')
FROM "order ""x""_parked" AS p
WHERE p.lane = ?1 AND p.state = 'retry' AND p.available_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)
  AND (p.key_hash IN (SELECT value FROM json_each(?3))) IS NOT TRUE
  AND (p.topic IN (SELECT value FROM json_each(?4))) IS NOT TRUE
  AND ((p.topic, p.type) IN (SELECT value ->> 'Topic', value ->> 'Type' FROM json_each(?5))) IS NOT TRUE
ORDER BY p.available_at, p.pos
LIMIT ?2;

-- shelfHeads
SELECT p.pos, p.seq, p.key_hash, octet_length(p.headers) + ifnull(octet_length(p.payload), 0),
  EXISTS (SELECT 1 FROM "order ""x""_parked" AS h WHERE h.lane = ?1 AND h.key_hash = p.key_hash AND h.state = 'held')
FROM "order ""x""_parked" AS p
WHERE p.lane = ?1 AND p.state = 'retry' AND p.available_at >= ?2 AND p.available_at < ?3
ORDER BY p.available_at, p.pos
LIMIT ?4 + 0;

-- dueHeld
SELECT p.pos, p.seq, p.key_hash, octet_length(p.headers) + ifnull(octet_length(p.payload), 0), 0
FROM json_each(?2) AS k CROSS JOIN "order ""x""_parked" AS head CROSS JOIN "order ""x""_parked" AS p
WHERE head.pos = k.value AND p.pos IN (
  SELECT h.pos FROM "order ""x""_parked" AS h
  WHERE h.lane = ?1 AND h.key_hash = head.key_hash AND h.state = 'held'
    AND h.seq < ifnull((SELECT min(b.seq) FROM "order ""x""_parked" AS b
                        WHERE b.lane = ?1 AND b.key_hash = head.key_hash AND b.blocking = 1 AND b.seq > head.seq), 9223372036854775807)
  ORDER BY h.seq
  LIMIT ?3 + 0);

-- readParked
SELECT
  ifnull(p.seq, 0), p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.headers,
  p.created_at, ifnull(p.revision, 0), max(0, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - p.created_at),
  4 * p.replay + (p.payload IS NULL), p.payload,
  p.lane, p.pos, p.attempts, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - p.available_at, ifnull(p.reason, '')
FROM json_each(?1) AS k CROSS JOIN "order ""x""_parked" AS p WHERE p.pos = k.value;

-- packed
SELECT count(*) = count(m.fields) AND octet_length(' ') = 1, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000), group_concat(m.fields, char(0)),
  CAST(group_concat(m.id, '') AS BLOB), CAST(group_concat(m.payload, '') AS BLOB)
FROM (
  SELECT r.id, CASE WHEN octet_length(r.payload) <= ?6 AND NOT (EXISTS (SELECT 1 FROM "order ""x""_parked" AS p WHERE p.lane = ?1 AND p.blocking = 1)
    AND EXISTS (SELECT 1 FROM "order ""x""_parked" AS p
                WHERE p.lane = ?1 AND p.key_hash = r.key_hash AND p.blocking = 1)) THEN r.payload END AS payload,
    CASE WHEN octet_length(r.headers) + ifnull(octet_length(r.payload), 0) <= ?6 THEN concat_ws(char(0),
      r.seq, r.created_at, r.ready_at, ifnull(r.revision, 0), 4 * r.replay + 2 * (EXISTS (SELECT 1 FROM "order ""x""_parked" AS p WHERE p.lane = ?1 AND p.blocking = 1)
    AND EXISTS (SELECT 1 FROM "order ""x""_parked" AS p
                WHERE p.lane = ?1 AND p.key_hash = r.key_hash AND p.blocking = 1)) + (r.payload IS NULL),
      ifnull(octet_length(r.payload), 0), ifnull(r.key_hash, ''), ifnull(r.key, ''),
      r.topic, r.type, r.content_type, r.headers) END AS fields
  FROM "order ""x""" AS r
WHERE r.lane = ?1 AND r.seq > ?2
  AND r.seq <= ifnull(CASE WHEN ?4 IS NOT NULL THEN (
    SELECT seq FROM "order ""x""" WHERE lane = ?1 AND seq > ?2 ORDER BY seq LIMIT 1 OFFSET ?5 - 1) END, 9223372036854775807)
  AND (?4 IS NULL OR (r.key_hash IN (SELECT value FROM json_each(?4))) IS NOT TRUE)
ORDER BY r.seq
LIMIT ?3 + 0) AS m;

-- ready
SELECT
  r.seq, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type, r.headers,
  r.created_at, ifnull(r.revision, 0), max(0, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - r.ready_at),
  4 * r.replay + 2 * (EXISTS (SELECT 1 FROM "order ""x""_parked" AS p WHERE p.lane = ?1 AND p.blocking = 1)
    AND EXISTS (SELECT 1 FROM "order ""x""_parked" AS p
                WHERE p.lane = ?1 AND p.key_hash = r.key_hash AND p.blocking = 1)) + (r.payload IS NULL),
  CASE WHEN (EXISTS (SELECT 1 FROM "order ""x""_parked" AS p WHERE p.lane = ?1 AND p.blocking = 1)
    AND EXISTS (SELECT 1 FROM "order ""x""_parked" AS p
                WHERE p.lane = ?1 AND p.key_hash = r.key_hash AND p.blocking = 1)) THEN NULL ELSE r.payload END
FROM "order ""x""" AS r
WHERE r.lane = ?1 AND r.seq > ?2
  AND r.seq <= ifnull(CASE WHEN ?4 IS NOT NULL THEN (
    SELECT seq FROM "order ""x""" WHERE lane = ?1 AND seq > ?2 ORDER BY seq LIMIT 1 OFFSET ?5 - 1) END, 9223372036854775807)
  AND (?4 IS NULL OR (r.key_hash IN (SELECT value FROM json_each(?4))) IS NOT TRUE)
ORDER BY r.seq
LIMIT ?3 + 0;

-- settle
UPDATE "order ""x""_lane" SET lease_until = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?4, served_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3;

-- takenReady
SELECT k.value FROM json_each(?1) AS k CROSS JOIN "order ""x""" AS r
WHERE r.seq = k.value AND +r.id <> substr(?2, 1 + 16 * k.key, 16);

-- takenParked
SELECT k.value FROM json_each(?1) AS k CROSS JOIN "order ""x""_parked" AS p
WHERE p.pos = k.value AND +p.id <> substr(?2, 1 + 16 * k.key, 16);

-- archiveReady
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, 1, 'published'
FROM "order ""x"""
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq;

-- archiveParked
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome, reason)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts + 1, 'published', reason
FROM "order ""x""_parked"
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq;

-- deleteReady
DELETE FROM "order ""x""" WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2));

-- deleteParked
DELETE FROM "order ""x""_parked" WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
RETURNING key_hash;

-- expireReady
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome, reason)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, 0, 'discarded', 'its deadline passed'
FROM "order ""x"""
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq;

-- expireParked
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome, reason)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, 'discarded',
    CASE WHEN reason NOT IN ('it waits for a pause or a pace', 'its tenant has a backlog, and other tenants pass it', 'its lane was not released', 'a try began after its lane was taken over')
    THEN 'its deadline passed: ' || substr(reason, 1, length(reason) - CASE WHEN length(CAST(reason AS BLOB)) > 1979 THEN 21 ELSE 0 END)
    ELSE 'its deadline passed' END
FROM "order ""x""_parked"
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq;

-- intact
SELECT created_at FROM "order ""x""" WHERE seq = ?3 AND +id = ?5
  AND (SELECT count(*) FROM "order ""x""" WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3) = ?4;

-- archiveRange
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, 1, 'published'
FROM "order ""x"""
WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3
ORDER BY seq;

-- deleteRange
DELETE FROM "order ""x""" WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3;

-- parkFailed
INSERT INTO "order ""x""_parked" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, state, blocking, attempts, available_at, reason)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload,
  f.state, CASE WHEN key_hash IS NULL THEN 0 ELSE f.blocking END, f.attempts, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + f.delay, f.reason
FROM (
  SELECT value ->> 'row' AS row, value ->> 'state' AS state, value ->> 'blocking' AS blocking,
    value ->> 'attempts' AS attempts, value ->> 'delay' AS delay, value ->> 'reason' AS reason
  FROM json_each(?2)) AS f CROSS JOIN "order ""x""" ON seq = f.row
WHERE +lane = ?1
ORDER BY seq
RETURNING key_hash;

-- failParked
UPDATE "order ""x""_parked" SET
  state = f.state, blocking = CASE WHEN key_hash IS NULL THEN 0 ELSE f.blocking END, attempts = f.attempts,
  available_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + f.delay, parked_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000), reason = f.reason
FROM (
  SELECT value ->> 'row' AS row, value ->> 'state' AS state, value ->> 'blocking' AS blocking,
    value ->> 'attempts' AS attempts, value ->> 'delay' AS delay, value ->> 'reason' AS reason
  FROM json_each(?2)) AS f
WHERE pos = f.row AND +lane = ?1
RETURNING key_hash;

-- hold
INSERT INTO "order ""x""_parked" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, state)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, 'held'
FROM "order ""x"""
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq
RETURNING key_hash;

-- demote
UPDATE "order ""x""_parked" SET state = 'held', blocking = 0, available_at = NULL
WHERE pos IN (
  SELECT b.pos FROM json_each(?2) AS k CROSS JOIN "order ""x""_parked" AS b
  WHERE b.lane = ?1 AND b.key_hash = k.value AND b.blocking = 1 AND +b.state = 'retry'
    AND (EXISTS (SELECT 1 FROM "order ""x""_parked" AS o
                 WHERE o.lane = ?1 AND o.key_hash = k.value AND o.blocking = 1 AND o.seq < b.seq)
      OR EXISTS (SELECT 1 FROM "order ""x""_parked" AS o
                 WHERE o.lane = ?1 AND o.key_hash = k.value AND o.state = 'held' AND o.seq < b.seq)));

-- promote
UPDATE "order ""x""_parked" SET state = 'retry', blocking = 1, available_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)
WHERE pos IN (
  SELECT h.pos FROM json_each(?2) AS k CROSS JOIN "order ""x""_parked" AS h
  WHERE h.pos = (SELECT f.pos FROM "order ""x""_parked" AS f
                 WHERE f.lane = ?1 AND f.key_hash = k.value AND f.state = 'held' ORDER BY f.seq LIMIT 1)
    AND NOT EXISTS (SELECT 1 FROM "order ""x""_parked" AS b
                    WHERE b.lane = ?1 AND b.key_hash = k.value AND b.blocking = 1 AND b.seq < h.seq));

-- readRound
SELECT
  r.seq, r.id, r.topic, r.key, r.key_hash, r.type, r.content_type, r.headers,
  r.created_at, ifnull(r.revision, 0), max(0, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - r.ready_at),
  4 * r.replay + (r.payload IS NULL)
    + 2 * EXISTS (SELECT 1 FROM "order ""x""_parked" AS p WHERE p.lane = r.lane AND p.key_hash = r.key_hash AND p.blocking = 1),
  r.payload, r.lane, (SELECT read_uncommitted FROM pragma_read_uncommitted)
FROM "order ""x""" AS r INDEXED BY "order ""x""_ready_lane"
WHERE r.lane IN (SELECT value FROM json_each(?1)) AND hex(r.id) || r.seq NOT IN (SELECT value FROM json_each(?2))
ORDER BY r.lane, r.seq;

-- archiveRound
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, 1, 'published'
FROM "order ""x""" WHERE seq IN (
  SELECT r.seq FROM json_each(?1) AS k CROSS JOIN "order ""x""" AS r
  WHERE r.seq = k.value ->> 1 AND +r.lane = k.value ->> 0 AND +r.id = substr(?2, 1 + 16 * k.key, 16))
ORDER BY seq;

-- deleteRound
DELETE FROM "order ""x""" WHERE seq IN (
  SELECT r.seq FROM json_each(?1) AS k CROSS JOIN "order ""x""" AS r
  WHERE r.seq = k.value ->> 1 AND +r.lane = k.value ->> 0 AND +r.id = substr(?2, 1 + 16 * k.key, 16));

-- stats
SELECT
  (SELECT count(*) FROM (SELECT 1 FROM "order ""x""" LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
                         WHERE p.lane = l.lane AND p.state = 'scheduled' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
                         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < 4417977600000000 LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
                         WHERE p.lane = l.lane AND p.state = 'held' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
                         WHERE p.lane = l.lane AND p.state = 'dead' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT DISTINCT lane, key_hash FROM "order ""x""_parked" WHERE blocking = 1 LIMIT ?1)),
  max(0, ifnull(max((CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - (SELECT r.ready_at FROM "order ""x""" AS r
                                   WHERE r.lane = l.lane ORDER BY r.seq LIMIT 1)), 0),
         ifnull(max((CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - (SELECT min(p.available_at) FROM "order ""x""_parked" AS p
                                   WHERE p.lane = l.lane AND p.state = 'retry')), 0),
         ifnull(max((CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - (SELECT min(p.available_at) FROM "order ""x""_parked" AS p
                                   WHERE p.lane = l.lane AND p.state = 'scheduled')), 0)),
  ifnull(sum(l.lease_until > (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) AND l.owner <> ''), 0),
  ifnull(sum(l.lease_until <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) AND l.owner <> ''), 0),
  count(*),
  (SELECT count(*) FROM (SELECT 1 FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
                         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at >= 4417977600000000 LIMIT ?1))
FROM "order ""x""_lane" AS l;

-- parked
SELECT
  ifnull(p.seq, 0), p.id, p.topic, p.key, p.key_hash, p.type, p.content_type, p.headers,
  p.created_at, ifnull(p.revision, 0), max(0, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - p.created_at),
  4 * p.replay + (p.payload IS NULL), p.payload,
  p.lane, p.pos, p.attempts,
  p.state, p.blocking, ifnull(p.reason, ''), p.available_at - (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000), p.parked_at
FROM "order ""x""_parked" AS p
WHERE p.pos > ?;

-- lanesOfIDs
SELECT DISTINCT lane FROM "order ""x""_parked" WHERE true;

-- lanesOf
SELECT l.lane FROM "order ""x""_lane" AS l
WHERE EXISTS (SELECT 1 FROM "order ""x""_parked" AS p WHERE p.lane = l.lane;

-- lockLane
UPDATE "order ""x""_lane" SET epoch = epoch WHERE lane = ?1;

-- selectParkedOfIDs
SELECT pos FROM "order ""x""_parked" WHERE +lane = ?;

-- selectParked
SELECT pos FROM "order ""x""_parked" WHERE lane = ?;

-- edit
UPDATE "order ""x""_parked" SET headers = ?1, payload = ?2 WHERE pos = ?3;

-- requeueUnplaced
UPDATE OR IGNORE "order ""x""_parked" SET state = 'scheduled', available_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000), attempts = 0
WHERE pos IN (SELECT value FROM json_each(?1)) AND seq IS NULL;

-- requeueKeyless
UPDATE "order ""x""_parked" SET
  state = 'retry', available_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000), attempts = CASE state WHEN 'dead' THEN 0 ELSE attempts END
WHERE pos IN (SELECT value FROM json_each(?1)) AND seq IS NOT NULL AND key_hash IS NULL;

-- requeueKeyed
UPDATE "order ""x""_parked" SET
  state = 'held', blocking = 0, available_at = NULL, attempts = CASE state WHEN 'dead' THEN 0 ELSE attempts END
WHERE pos IN (SELECT value FROM json_each(?1)) AND seq IS NOT NULL AND key_hash IS NOT NULL
RETURNING key_hash;

-- discard
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome, reason)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, 'discarded',
  iif(state = 'scheduled', '[outbox due] ' || available_at, reason)
FROM "order ""x""_parked"
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq, pos;

-- findReadyOfIDs
SELECT seq, id FROM "order ""x""" WHERE +lane = ? AND +seq > ?;

-- findReady
SELECT seq, id FROM "order ""x""" WHERE lane = ? AND seq > ?;

-- discardReady
INSERT INTO "order ""x""_done" (lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, attempts, outcome)
SELECT lane, seq, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload, 0, 'discarded'
FROM "order ""x"""
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq;

-- now
SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000);

-- selectDoneOfIDs
SELECT done_at, pos, EXISTS (SELECT 1 FROM "order ""x""" AS r INDEXED BY "order ""x""_ready_id" WHERE r.id = d.id)
  OR EXISTS (SELECT 1 FROM "order ""x""_parked" AS p INDEXED BY "order ""x""_parked_id" WHERE p.id = d.id) FROM "order ""x""_done" AS d INDEXED BY "order ""x""_done_id"
WHERE (+done_at, +pos) > (?1, ?2) AND +done_at < ?5 AND NOT EXISTS (
  SELECT 1 FROM "order ""x""_done" AS n INDEXED BY "order ""x""_done_id"
  WHERE n.id = d.id AND (+n.done_at, +n.pos) > (d.done_at, d.pos) AND (+n.done_at < ?3 OR +n.done_at >= ?4));

-- selectDone
SELECT done_at, pos, EXISTS (SELECT 1 FROM "order ""x""" AS r INDEXED BY "order ""x""_ready_id" WHERE r.id = d.id)
  OR EXISTS (SELECT 1 FROM "order ""x""_parked" AS p INDEXED BY "order ""x""_parked_id" WHERE p.id = d.id) FROM "order ""x""_done" AS d INDEXED BY "order ""x""_done_at"
WHERE (done_at, pos) > (?1, ?2) AND done_at < ?5 AND NOT EXISTS (
  SELECT 1 FROM "order ""x""_done" AS n INDEXED BY "order ""x""_done_id"
  WHERE n.id = d.id AND (+n.done_at, +n.pos) > (d.done_at, d.pos) AND (+n.done_at < ?3 OR +n.done_at >= ?4));

-- replay
INSERT INTO "order ""x""" (lane, id, topic, key, key_hash, type, content_type, headers, created_at, revision, replay, payload)
SELECT lane, id, topic, key, key_hash, type, content_type, headers, created_at, revision,
  1 + (SELECT max(o.replay) FROM "order ""x""_done" AS o WHERE o.id = d.id), payload
FROM "order ""x""_done" AS d
WHERE pos IN (SELECT value FROM json_each(?1))
  AND NOT EXISTS (SELECT 1 FROM "order ""x""_parked" AS p WHERE p.id = d.id)
ORDER BY done_at, pos
ON CONFLICT (id) DO NOTHING;

-- purgeNeeded
SELECT EXISTS (SELECT 1 FROM "order ""x""_done" WHERE done_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - ?1);

-- purgeDone
DELETE FROM "order ""x""_done" WHERE pos IN (
  SELECT pos FROM "order ""x""_done" WHERE done_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - ?1 ORDER BY done_at, pos LIMIT ?2);

-- purgeable
SELECT count(*) FROM (SELECT 1 FROM "order ""x""_done" WHERE done_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - ?1 LIMIT ?2);

-- claimPurgeNeeded
SELECT EXISTS (SELECT 1 FROM "order ""x""_meta" WHERE (purge_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) OR purge_at > (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?1));

-- claimPurge
UPDATE "order ""x""_meta" SET purge_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?1 WHERE (purge_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) OR purge_at > (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?1);

-- record
INSERT INTO "order ""x""_inbox" (consumer, message_id) VALUES (?1, ?2)
ON CONFLICT (consumer, message_id) DO NOTHING;

-- recordAll
INSERT INTO "order ""x""_inbox" (consumer, message_id) SELECT ?1, value FROM json_each(?2) WHERE true
ON CONFLICT (consumer, message_id) DO NOTHING
RETURNING message_id;

-- recorded
SELECT EXISTS (SELECT 1 FROM "order ""x""_inbox" WHERE consumer = ?1 AND message_id = ?2);

-- purgeInboxNeeded
SELECT EXISTS (SELECT 1 FROM "order ""x""_inbox" WHERE recorded_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - ?1);

-- purgeInbox
DELETE FROM "order ""x""_inbox" WHERE (consumer, message_id) IN (
  SELECT consumer, message_id FROM "order ""x""_inbox" WHERE recorded_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - ?1
  ORDER BY recorded_at LIMIT ?2);

-- verify
SELECT (?3 = 0 OR EXISTS (SELECT 1 FROM "order ""x""_lane" WHERE lane = ?1 AND owner = ?2 AND epoch = ?3))
  AND ?6 = (SELECT count(*) FROM json_each(?5) CROSS JOIN "order ""x""_inbox" AS i WHERE i.consumer = ?4 AND i.message_id = json_each.value);

-- recordAfter
INSERT OR IGNORE INTO "order ""x""_inbox" (consumer, message_id) VALUES (
  (SELECT ?4 FROM "order ""x""_lane" WHERE lane = ?1 AND owner = ?2 AND epoch = ?3),
  (SELECT ?6 FROM "order ""x""_inbox" WHERE consumer = ?4 AND message_id = ?5));

-- recordedAll
SELECT message_id FROM "order ""x""_inbox" WHERE consumer = ?1 AND message_id IN (SELECT value FROM json_each(?2));

-- forget
DELETE FROM "order ""x""_inbox" WHERE consumer = ?1 AND message_id IN (SELECT value FROM json_each(?2));

-- take
INSERT INTO "order ""x""_revision" (key_hash, key, revision)
WITH k (key_hash, key, messages, given) AS (VALUES;

-- takeEnd
)
SELECT k.key_hash, k.key, k.messages FROM k
WHERE NOT EXISTS (
  SELECT 1 FROM k WHERE k.given <> 0
  AND k.given <> 1 + ifnull((SELECT r.revision FROM "order ""x""_revision" AS r WHERE r.key_hash = k.key_hash AND r.key = k.key), 0))
ON CONFLICT (key_hash, key) DO UPDATE SET revision = revision + excluded.revision;

-- giveBack
UPDATE "order ""x""_revision" SET revision = revision - ?3 WHERE key_hash = ?1 AND key = ?2;

-- lastRevision
SELECT revision FROM "order ""x""_revision" WHERE key_hash = ?1 AND key = ?2;

-- insertRevised
INSERT INTO "order ""x""" (lane, id, topic, key, key_hash, type, content_type, headers, revision, replay, payload)
SELECT m.column1, m.column2, m.column3, m.column4, m.column5, m.column6, m.column7, m.column8,
  (SELECT r.revision FROM "order ""x""_revision" AS r WHERE r.key_hash = m.column5 AND r.key = m.column4) - m.column9, m.column10, m.column11
FROM (VALUES;

-- advance
INSERT INTO "order ""x""_progress" (consumer, key_hash, key, revision)
SELECT ?1, ?2, ?3, ?4
WHERE ?4 = 1 OR EXISTS (SELECT 1 FROM "order ""x""_progress" WHERE consumer = ?1 AND key_hash = ?2 AND key = ?3)
ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
WHERE revision = excluded.revision - 1;

-- progress
SELECT revision FROM "order ""x""_progress" WHERE consumer = ?1 AND key_hash = ?2 AND key = ?3;

-- setProgress
INSERT INTO "order ""x""_progress" (consumer, key_hash, key, revision) VALUES (?1, ?2, ?3, ?4)
ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision;

-- writeAudit
INSERT INTO "main"."order ""x""_audit" (id, ended, who, action, selection, why, changed, failure) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8);

-- audit
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, b.written_at, e.written_at, ifnull(e.changed, 0), ifnull(e.failure, '')
FROM "main"."order ""x""_audit" AS b LEFT JOIN "main"."order ""x""_audit" AS e ON e.id = b.id AND e.ended = 1
WHERE b.pos < ?1 AND b.ended = 0
ORDER BY b.pos DESC LIMIT ?2;

-- viewLanes
SELECT lane, owner, epoch, lease_until - (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)), CASE WHEN served_at > 0 THEN (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - served_at END
FROM "order ""x""_lane" ORDER BY lane;

-- viewDone
SELECT pos, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - done_at, done_at - created_at, outcome = 'published' AND replay = 0
FROM "order ""x""_done" ORDER BY done_at DESC, pos DESC LIMIT ?1;

-- viewReasons
SELECT state, topic, type, ifnull(reason, '') FROM "order ""x""_parked" ORDER BY pos DESC LIMIT ?1;

-- viewMessage
SELECT 'ready', lane, seq, topic, key, type, 0, replay, '', (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - created_at, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - ready_at, NULL, created_at
FROM "order ""x""" WHERE id = ?1
UNION ALL
SELECT state, lane, ifnull(seq, 0), topic, key, type, attempts, replay, ifnull(reason, ''), (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - created_at, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - parked_at, available_at - (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)), created_at
FROM "order ""x""_parked" WHERE id = ?1
UNION ALL
SELECT outcome, lane, ifnull(seq, 0), topic, key, type, attempts, replay, ifnull(reason, ''), (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - created_at, (SELECT (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)) - done_at, NULL, created_at
FROM "order ""x""_done" WHERE id = ?1;

-- viewContent
SELECT 1, content_type, headers, length(payload), CASE WHEN ?2 THEN payload END FROM "order ""x""" WHERE id = ?1
UNION ALL
SELECT 2, content_type, headers, length(payload), CASE WHEN ?2 THEN payload END FROM "order ""x""_parked" WHERE pos = (SELECT max(pos) FROM "order ""x""_parked" WHERE id = ?1)
UNION ALL
SELECT 3, content_type, headers, length(payload), CASE WHEN ?2 THEN payload END FROM "order ""x""_done" WHERE pos = (SELECT max(pos) FROM "order ""x""_done" WHERE id = ?1)
ORDER BY 1 LIMIT 1;

-- viewWaits
SELECT topic, state, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - min(since) FROM (
  SELECT r.topic, 'ready' AS state, r.ready_at AS since FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""" AS r
  WHERE r.seq IN (SELECT seq FROM "order ""x""" WHERE lane = l.lane ORDER BY seq LIMIT 100)
  UNION ALL
  SELECT p.topic, 'ready', p.available_at FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
  WHERE p.pos IN (SELECT pos FROM "order ""x""_parked" WHERE lane = l.lane AND state = 'scheduled' AND available_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)
                  ORDER BY available_at LIMIT 100)
  UNION ALL
  SELECT p.topic, 'retry', iif(p.replay = 0, p.created_at, p.parked_at) FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
  WHERE p.pos IN (SELECT pos FROM "order ""x""_parked" WHERE lane = l.lane AND state = 'retry' AND available_at < 4417977600000000
                  ORDER BY available_at LIMIT 100)
  UNION ALL
  SELECT p.topic, 'retry', iif(p.replay = 0, p.created_at, p.parked_at) FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
  WHERE p.pos IN (SELECT pos FROM "order ""x""_parked" WHERE lane = l.lane AND state = 'retry' AND available_at < 4417977600000000
                  ORDER BY available_at DESC LIMIT 100)
  UNION ALL
  SELECT topic, state, since FROM (
    SELECT p.topic, p.state, p.available_at, iif(p.replay = 0, p.created_at, p.parked_at) AS since FROM "order ""x""_parked" AS p ORDER BY p.pos LIMIT 1000) AS m
  WHERE state = 'retry' AND available_at < 4417977600000000
) AS m
GROUP BY topic, state;

-- announce
INSERT INTO "main"."order ""x""_relay" (owner, seen_at, expires_at) VALUES (?1, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000), (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?2)
ON CONFLICT (owner) DO UPDATE SET seen_at = excluded.seen_at, expires_at = excluded.expires_at;

-- expireRelays
DELETE FROM "main"."order ""x""_relay" WHERE expires_at <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000);

-- withdraw
DELETE FROM "main"."order ""x""_relay" WHERE owner = ?1;

-- relays
SELECT owner, max(0, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - seen_at) FROM "main"."order ""x""_relay" WHERE expires_at > (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000);

-- report
INSERT INTO "main"."order ""x""_receiver" (owner, report, seen_at) VALUES (?1, ?2, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000))
ON CONFLICT (owner) DO UPDATE SET report = excluded.report, seen_at = excluded.seen_at;

-- purgeReports
DELETE FROM "main"."order ""x""_receiver" WHERE seen_at < (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - ?1;

-- reports
SELECT owner, report, max(0, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) - seen_at) FROM "main"."order ""x""_receiver";

-- entries
SELECT kind, name, number, value FROM "main"."order ""x""_control" WHERE kind = ?1;

-- insertEntry
INSERT INTO "main"."order ""x""_control" (kind, name, number, value) VALUES (?1, ?2, ?3, ?4)
ON CONFLICT (kind, name) DO NOTHING;

-- changeEntry
UPDATE "main"."order ""x""_control" SET number = ?3, value = ?4 WHERE kind = ?1 AND name = ?2 AND number = ?5;

-- deleteEntry
DELETE FROM "main"."order ""x""_control" WHERE kind = ?1 AND name = ?2 AND number = ?3;

-- swapAll
INSERT OR REPLACE INTO "main"."order ""x""_control" (kind, name, number, value)
SELECT c.kind, c.name, k.value ->> 'Number', k.value ->> 'Value'
FROM json_each(?2) AS k CROSS JOIN "main"."order ""x""_control" AS c
WHERE c.kind = ?1 AND c.name = k.value ->> 'Name' AND c.number = k.value ->> 'Old';

-- shelves
SELECT l.lane, l.epoch, l.owner <> '', (l.owner = '' OR l.lease_until <= (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) OR l.owner = ?1), p.available_at
FROM "order ""x""_lane" AS l CROSS JOIN "order ""x""_parked" AS p
WHERE p.pos = (SELECT pos FROM "order ""x""_parked" WHERE lane = l.lane AND state = 'retry' AND available_at >= ?2 ORDER BY available_at LIMIT 1);

-- unshelve
UPDATE "order ""x""_parked" SET available_at = (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)
WHERE pos IN (
  SELECT pos FROM "order ""x""_parked" WHERE lane = ?1 AND state = 'retry' AND available_at >= ?2 AND available_at < ?3
  ORDER BY available_at, pos LIMIT ?4 + 0);

-- readyValues
(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?);

-- scheduledValues
(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000) + ?);

-- hasID
AND id IN (SELECT unhex(value) FROM json_each(?));

-- hasKey
AND lane = ? AND key_hash = ? AND key = ?;

-- hasTopic
AND topic = ?;

-- hasType
AND type = ?;

-- hasState
AND state IN (SELECT value FROM json_each(?));

-- requeueable
AND (state = 'dead' OR (state IN ('scheduled', 'retry') AND available_at > (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)));

-- parkedOrder
ORDER BY p.pos LIMIT ?;

-- readyOrder
ORDER BY seq LIMIT ?;

-- selectOrder
ORDER BY seq IS NULL, seq, pos LIMIT ?;

-- selectDoneOrder
ORDER BY done_at, pos LIMIT ?;

