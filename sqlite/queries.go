package sqlite

import (
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// The statements use the placeholders of dialect.Expand. A list is one JSON array, which
// json_each turns into rows, so the text never varies and the limit on variables does not
// matter.
//
// A file has one write lock. Every write transaction starts with a write, usually to the
// lane row. It thus takes the lock and its snapshot together, waiting up to busy_timeout,
// and never fails with SQLITE_BUSY_SNAPSHOT.
//
// +column disables the column's indexes, so listed rows are found by key and not by lane.
// TestPlansReadNoTable checks all plans.
//
// SQLite compiles a statement twice if its LIMIT is a bare variable. Frequent ones add 0.
//
// Every index ends in the rowid: ready (lane) is really (lane, seq), and done (done_at) is
// (done_at, pos).

// now is the database's clock in Unix microseconds. SQLite counts milliseconds
// and stops the clock for the length of one statement.
const now = `(CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)`

// once wraps the expression now in a subquery, so that SQLite evaluates it once instead of per row.
const once = `(SELECT ` + now + `)`

// firstShelf is the start of shelf 0; see [dialect.ShelfStart].
const firstShelf = `4417977600000000`

// Schema.

// lockSchemaSQL and unlockSchemaSQL take the write lock before any table exists. They leave
// no trace.
const lockSchemaSQL = `CREATE TABLE {name:migration} (lock INTEGER)`

const unlockSchemaSQL = `DROP TABLE {name:migration}`

// findObjectsSQL returns the named tables, views and indexes that exist, with the columns of
// a table. Like SQLite, it ignores ASCII case.
const findObjectsSQL = `
SELECT lower(o.name), o.type, lower(o.tbl_name), CASE WHEN o.type = 'table' AND o.rootpage > 0
    THEN (SELECT group_concat(c.name) FROM pragma_table_xinfo(o.name, 'main') AS c) ELSE '' END
FROM main.sqlite_schema AS o
WHERE o.type <> 'trigger' AND lower(o.name) IN (SELECT value FROM json_each(?1))
UNION ALL
SELECT lower(name), 'temporary', '', '' FROM temp.sqlite_schema
WHERE type IN ('table', 'view') AND lower(name) IN (SELECT value FROM json_each(?1))`

const metaSQL = `SELECT * FROM {meta}` //nolint:unqueryvet // the columns depend on the schema version

const columnsSQL = `SELECT name FROM pragma_table_xinfo(?1, 'main') ORDER BY cid`

const setIDSQL = `UPDATE {meta} SET outbox_id = ?1`

const definitionSQL = `SELECT sql FROM sqlite_schema WHERE type = 'table' AND lower(name) = lower(?1)`

// foreignKeysSQL finds the tables that refer to one of the named tables.
const foreignKeysSQL = `
SELECT DISTINCT t.name, f."table" FROM sqlite_schema AS t, pragma_foreign_key_list(t.name) AS f
WHERE t.type = 'table' AND lower(f."table") IN (SELECT value FROM json_each(?1))
ORDER BY 1, 2`

// countLanesSQL counts the lane rows in range and out of range.
const countLanesSQL = `
SELECT (SELECT count(*) FROM {lane} WHERE lane BETWEEN 0 AND ?1 - 1),
  (SELECT count(*) FROM {lane} WHERE lane < 0) + (SELECT count(*) FROM {lane} WHERE lane >= ?1)`

// probeWriteSQL changes nothing; it is rolled back, too.
const probeWriteSQL = `UPDATE {meta} SET version = version`

// Repairs.

const restoreMetaSQL = `INSERT INTO {meta} (id, version, lanes) VALUES (1, ?1, {lanes})`

const restoreStepSQL = `UPDATE {meta} SET step = ?1`

const restoreIDSQL = `UPDATE {meta} SET outbox_id = coalesce(nullif(outbox_id, x''), randomblob(16))`

const recordIDSQL = `UPDATE {meta} SET step = 5`

// restoreLanesSQL sets each epoch to the current time, so that no earlier lease passes the fence.
const restoreLanesSQL = `
INSERT OR IGNORE INTO {lane} (lane, epoch)
WITH RECURSIVE l (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM l WHERE n + 1 < {lanes})
SELECT n, ` + now + ` / 1000 FROM l`

// counterSQL returns the last seq given out, and the highest seq among the newest ?2 parked and ?3 done rows. No other
// counter can fall behind: SQLite numbers a new row above the rows of its own table, and only seq is copied to other
// tables.
const counterSQL = `
SELECT
  max(ifnull((SELECT seq FROM sqlite_sequence WHERE lower(name) = lower(?1)), 0),
      ifnull((SELECT max(seq) FROM {ready}), 0)),
  ifnull((SELECT max(seq) FROM (SELECT seq FROM {parked} ORDER BY pos DESC LIMIT ?2) AS m), 0),
  ifnull((SELECT max(seq) FROM (SELECT seq FROM {done} ORDER BY pos DESC LIMIT ?3) AS m), 0)`

// renumberSQL shifts the seq of all ready messages above ?1, the highest number in use. Some of them may have been
// enqueued while the counter was behind.
const renumberSQL = `UPDATE {ready} SET seq = seq + ?1`

const dropCounterSQL = `DELETE FROM sqlite_sequence WHERE lower(name) = lower(?2)`

const setCounterSQL = `
INSERT INTO sqlite_sequence (name, seq)
SELECT name, max(ifnull((SELECT max(seq) FROM {ready}), 0), ?1)
FROM sqlite_schema WHERE type = 'table' AND lower(name) = lower(?2)`

// Producer.

// insertReadySQL and insertScheduledSQL are followed by one row of values per message. Rows
// get their seq in list order.
const insertReadySQL = `
INSERT INTO {ready} (` + enqueued + `)
VALUES `

const readyValuesSQL = `(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`

const insertScheduledSQL = `
INSERT INTO {parked} (` + enqueued + `, available_at)
VALUES `

const scheduledValuesSQL = `(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ` + now + ` + ?)`

// cancelSQL finds its row by an index on id.
const cancelSQL = `DELETE FROM {parked} WHERE id = ?1 AND state = 'scheduled'`

// Lanes. A lane without an owner is free, whatever its lease_until says.

// dueSQL reports whether the lane has a parked row that is due. It reads at most two
// entries of parked_due.
const dueSQL = `EXISTS (SELECT 1 FROM {parked} AS p
               WHERE p.lane = l.lane AND p.state IN ('scheduled', 'retry') AND p.available_at <= ` + now + `)`

// freeSQL reports whether the relay ?1 may claim the lane.
const freeSQL = `(l.owner = '' OR l.lease_until <= ` + now + ` OR l.owner = ?1)`

// pollSQL reads, per lane, at most one entry of ready_lane and two of parked_due. A lane
// served in the future sorts as never served, because the clock was set back.
const pollSQL = `
SELECT l.lane, l.epoch, ` + dueSQL + `, l.owner <> '' FROM {lane} AS l
WHERE ` + freeSQL + `
  AND (EXISTS (SELECT 1 FROM {ready} AS r WHERE r.lane = l.lane)
    OR ` + dueSQL + `)
ORDER BY iif(l.served_at <= ` + now + `, l.served_at, 0), l.lane
LIMIT ?2 + 0`

// stampedPollSQL adds the stamp to pollSQL; see [sqlstore.Stamps.Stamped]. SQLite returns the parts of a UNION ALL in order.
//
//nolint:unqueryvet // pollSQL names the columns
const stampedPollSQL = `
SELECT -1, ifnull(sum(number), 0), 0, 0 FROM {control} WHERE kind = '` + dialect.RuleKind + `'
UNION ALL
SELECT m.* FROM (` + pollSQL + `) AS m`

// pendingSQL has the same cost as pollSQL.
const pendingSQL = `
SELECT
  EXISTS (SELECT 1 FROM {lane} AS l
          WHERE EXISTS (SELECT 1 FROM {ready} AS r WHERE r.lane = l.lane)
             OR ` + dueSQL + `),
  EXISTS (SELECT 1 FROM {lane} AS l WHERE l.owner <> '' AND l.lease_until > ` + now + ` AND l.owner <> ?1)`

// claimSQL, extendSQL and releaseSQL each find their row by primary key and run in a transaction
// of their own.
const claimSQL = `
UPDATE {lane} SET epoch = epoch + 1, owner = ?2, lease_until = ` + now + ` + ?3, served_at = ` + now + `
WHERE lane = ?1 AND (owner = '' OR lease_until <= ` + now + ` OR owner = ?2)
RETURNING epoch`

const extendSQL = `
UPDATE {lane} SET lease_until = ` + now + ` + ?4
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3`

const releaseSQL = `
UPDATE {lane} SET owner = '', lease_until = 0
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3`

// Turn.

// surfaceNeededSQL checks the lease and looks in parked_due for due messages, without the
// write lock.
const surfaceNeededSQL = `
SELECT
  EXISTS (SELECT 1 FROM {lane} WHERE lane = ?1 AND owner = ?2 AND epoch = ?3),
  EXISTS (SELECT 1 FROM {parked} WHERE lane = ?1 AND state = 'scheduled' AND available_at <= ` + now + `)`

// fenceSQL is a fence that does not extend the lease. It matches no row if the lease is
// lost.
const fenceSQL = `
UPDATE {lane} SET epoch = epoch
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3`

// dueScheduledSQL reads parked_due in its order, and ready_id for each row.
const dueScheduledSQL = `
SELECT p.pos, EXISTS (SELECT 1 FROM {ready} AS r WHERE r.id = p.id)
FROM {parked} AS p
WHERE p.lane = ?1 AND p.state = 'scheduled' AND p.available_at <= ` + now + `
ORDER BY p.available_at, p.pos
LIMIT ?2`

const surfaceSQL = `
INSERT INTO {ready} (lane, id, ` + envelope + `, headers, created_at, revision, replay, payload)
SELECT lane, id, ` + envelope + `, headers, created_at, revision, replay, payload
FROM {parked}
WHERE pos IN (SELECT value FROM json_each(?1))
ORDER BY available_at, pos`

const deleteParkedSQL = `
DELETE FROM {parked} WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
RETURNING key_hash`

const scheduledIsReadySQL = `
UPDATE {parked} SET state = 'dead', available_at = NULL,
  reason = 'when it became due, a message of the same id was already ready'
WHERE pos IN (SELECT value FROM json_each(?1))`

// parkedColumns selects a parked row: the content and age, then the columns that only
// parked rows have. The driver's cost is per column, so one column holds 4 times the replay
// count, plus 2 if the key is blocked, plus 1 if there is no payload.
var parkedColumns = `
  ifnull(p.seq, 0), p.id, ` + envelopeOf(`p`) + `, p.headers,
  p.created_at, ifnull(p.revision, 0), max(0, ` + once + ` - p.created_at),
  4 * p.replay + (p.payload IS NULL), p.payload,
  p.lane, p.pos, p.attempts`

// dueColumns adds how long the row has been due, and its reason.
var dueColumns = parkedColumns + `, ` + once + ` - p.available_at, ifnull(p.reason, '')`

const placeColumns = `p.pos, p.seq, p.key_hash, octet_length(p.headers) + ifnull(octet_length(p.payload), 0)`

// headColumns adds whether the key has held rows.
const headColumns = placeColumns + `,
  EXISTS (SELECT 1 FROM {parked} AS h WHERE h.lane = ?1 AND h.key_hash = p.key_hash AND h.state = 'held')`

// shelfHeadsSQL reads a shelf's range of parked_due.
const shelfHeadsSQL = `
SELECT ` + headColumns + `
FROM {parked} AS p
WHERE p.lane = ?1 AND p.state = 'retry' AND p.available_at >= ?2 AND p.available_at < ?3
ORDER BY p.available_at, p.pos
LIMIT ?4 + 0`

// readParkedSQL returns rows in the order of the list.
var readParkedSQL = `
SELECT` + dueColumns + `
FROM json_each(?1) AS k CROSS JOIN {parked} AS p WHERE p.pos = k.value`

// dueHeadsSQL reads parked_due in its order. It skips the keys in ?3, the topics in ?4 and the
// types in ?5.
const dueHeadsSQL = `
SELECT ` + headColumns + `
FROM {parked} AS p
WHERE p.lane = ?1 AND p.state = 'retry' AND p.available_at <= ` + now + `
  AND (p.key_hash IN (SELECT value FROM json_each(?3))) IS NOT TRUE
  AND (p.topic IN (SELECT value FROM json_each(?4))) IS NOT TRUE
  AND ((p.topic, p.type) IN (SELECT value ->> 'Topic', value ->> 'Type' FROM json_each(?5))) IS NOT TRUE
ORDER BY p.available_at, p.pos
LIMIT ?2`

// dueHeldSQL reads the first held rows of each head in ?2 from parked_key, up to the key's next row in
// parked_blocked.
const dueHeldSQL = `
SELECT ` + placeColumns + `, 0
FROM json_each(?2) AS k CROSS JOIN {parked} AS head CROSS JOIN {parked} AS p
WHERE head.pos = k.value AND p.pos IN (
  SELECT h.pos FROM {parked} AS h
  WHERE h.lane = ?1 AND h.key_hash = head.key_hash AND h.state = 'held'
    AND h.seq < ifnull((SELECT min(b.seq) FROM {parked} AS b
                        WHERE b.lane = ?1 AND b.key_hash = head.key_hash AND b.blocking = 1 AND b.seq > head.seq), 9223372036854775807)
  ORDER BY h.seq
  LIMIT ?3 + 0)`

// packedSQL returns readySQL's result as one row, because the driver's cost is per value.
// The row holds all fields separated by U+0000, the concatenated ids and payloads, and the
// time; see packed. The first column is 0 if the database is not UTF-8, or if a message
// exceeds ?6 and was left out. Text that contains U+0000 yields too many fields.
const packedSQL = `
SELECT count(*) = count(m.fields) AND octet_length(' ') = 1, ` + now + `, group_concat(m.fields, char(0)),
  CAST(group_concat(m.id, '') AS BLOB), CAST(group_concat(m.payload, '') AS BLOB)
FROM (
  SELECT r.id, CASE WHEN octet_length(r.payload) <= ?6 AND NOT ` + blocked + ` THEN r.payload END AS payload,
    CASE WHEN octet_length(r.headers) + ifnull(octet_length(r.payload), 0) <= ?6 THEN concat_ws(char(0),
      r.seq, r.created_at, r.ready_at, ifnull(r.revision, 0), 4 * r.replay + 2 * ` + blocked + ` + (r.payload IS NULL),
      ifnull(octet_length(r.payload), 0), ifnull(r.key_hash, ''), ifnull(r.key, ''),
      r.topic, r.type, r.content_type, r.headers) END AS fields
  ` + batch + `) AS m`

// readySQL reads one range of ready_lane. If the lane has any blocked key, it checks
// parked_blocked for each keyed row. It skips the payloads of blocked rows.
var readySQL = `
SELECT
  r.seq, r.id, ` + envelopeOf(`r`) + `, r.headers,
  r.created_at, ifnull(r.revision, 0), max(0, ` + once + ` - r.ready_at),
  4 * r.replay + 2 * ` + blocked + ` + (r.payload IS NULL),
  CASE WHEN ` + blocked + ` THEN NULL ELSE r.payload END
` + batch

// batch selects ?3 rows of a lane after ?2. Unless ?4 is NULL, it skips the keys listed there
// and looks at no more than ?5 rows.
const batch = `FROM {ready} AS r
WHERE r.lane = ?1 AND r.seq > ?2
  AND r.seq <= ifnull(CASE WHEN ?4 IS NOT NULL THEN (
    SELECT seq FROM {ready} WHERE lane = ?1 AND seq > ?2 ORDER BY seq LIMIT 1 OFFSET ?5 - 1) END, 9223372036854775807)
  AND (?4 IS NULL OR (r.key_hash IN (SELECT value FROM json_each(?4))) IS NOT TRUE)
ORDER BY r.seq
LIMIT ?3 + 0`

// blocked reports whether the ready row's key is blocked.
const blocked = `(EXISTS (SELECT 1 FROM {parked} AS p WHERE p.lane = ?1 AND p.blocking = 1)
    AND EXISTS (SELECT 1 FROM {parked} AS p
                WHERE p.lane = ?1 AND p.key_hash = r.key_hash AND p.blocking = 1))`

// readRoundSQL reads the lanes in ?1 along ready_lane, without the rows that ?2 names by id and seq. The last column
// says whether the connection may see uncommitted rows.
var readRoundSQL = `
SELECT
  r.seq, r.id, ` + envelopeOf(`r`) + `, r.headers,
  r.created_at, ifnull(r.revision, 0), max(0, ` + now + ` - r.ready_at),
  4 * r.replay + (r.payload IS NULL)
    + 2 * EXISTS (SELECT 1 FROM {parked} AS p WHERE p.lane = r.lane AND p.key_hash = r.key_hash AND p.blocking = 1),
  r.payload, r.lane, (SELECT read_uncommitted FROM pragma_read_uncommitted)
FROM {ready} AS r INDEXED BY {name:ready_lane}
WHERE r.lane IN (SELECT value FROM json_each(?1)) AND hex(r.id) || r.seq NOT IN (SELECT value FROM json_each(?2))
ORDER BY r.lane, r.seq`

// settleSQL is the fence of a settlement.
const settleSQL = `
UPDATE {lane} SET lease_until = ` + now + ` + ?4, served_at = ` + now + `
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3`

// The statements of a settlement find their rows by primary key.

// takenReadySQL and takenParkedSQL return the listed places that now hold a different
// message. ?2 is the ids, 16 bytes each, in list order.
const takenReadySQL = `
SELECT k.value FROM json_each(?1) AS k CROSS JOIN {ready} AS r
WHERE r.seq = k.value AND +r.id <> substr(?2, 1 + 16 * k.key, 16)`

const takenParkedSQL = `
SELECT k.value FROM json_each(?1) AS k CROSS JOIN {parked} AS p
WHERE p.pos = k.value AND +p.id <> substr(?2, 1 + 16 * k.key, 16)`

const archiveReadySQL = `
INSERT INTO {done} (` + content + `, attempts, outcome)
SELECT ` + content + `, 1, 'published'
FROM {ready}
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq`

// roundRows finds the rows that ?1 names by lane and seq, if they have the ids in ?2.
const roundRows = `FROM {ready} WHERE seq IN (
  SELECT r.seq FROM json_each(?1) AS k CROSS JOIN {ready} AS r
  WHERE r.seq = k.value ->> 1 AND +r.lane = k.value ->> 0 AND +r.id = substr(?2, 1 + 16 * k.key, 16))`

const archiveRoundSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome)
SELECT ` + content + `, 1, 'published'
` + roundRows + `
ORDER BY seq`

const deleteRoundSQL = `
DELETE ` + roundRows

// These statements settle one whole range of ready_lane; see moveRange.

// intactSQL returns the creation time of the range's last row, if the range has ?4 rows and ends with id ?5. It counts
// index entries, and reads only one row of the table.
const intactSQL = `
SELECT created_at FROM {ready} WHERE seq = ?3 AND +id = ?5
  AND (SELECT count(*) FROM {ready} WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3) = ?4`

const archiveRangeSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome)
SELECT ` + content + `, 1, 'published'
FROM {ready}
WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3
ORDER BY seq`

const deleteRangeSQL = `
DELETE FROM {ready} WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3`

const archiveParkedSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome, reason)
SELECT ` + content + `, attempts + 1, 'published', reason
FROM {parked}
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq`

const expireReadySQL = `
INSERT INTO {done} (` + content + `, attempts, outcome, reason)
SELECT ` + content + `, 0, 'discarded', '` + dialect.ExpiredReason + `'
FROM {ready}
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq`

var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `'` + s + `'` },
	Concat:    `%s || %s`,
	Substring: `substr(%s, %v, %v)`,
	Bytes:     `length(CAST(%s AS BLOB))`,
}

var isExpiredSQL = ` AND outcome = 'discarded' AND ` + reasons.IsExpired(`reason`)

var expireParkedSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome, reason)
SELECT ` + content + `, attempts, 'discarded',` + reasons.Expired(`reason`) + `
FROM {parked}
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq`

// failureRows turns a JSON array of objects into rows, see failure.
const failureRows = `(
  SELECT value ->> 'row' AS row, value ->> 'state' AS state, value ->> 'blocking' AS blocking,
    value ->> 'attempts' AS attempts, value ->> 'delay' AS delay, value ->> 'reason' AS reason
  FROM json_each(?2))`

// parkFailedSQL keeps the array in the outer loop: CROSS JOIN is not reordered.
const parkFailedSQL = `
INSERT INTO {parked} (` + content + `, state, blocking, attempts, available_at, reason)
SELECT ` + content + `,
  f.state, CASE WHEN key_hash IS NULL THEN 0 ELSE f.blocking END, f.attempts, ` + now + ` + f.delay, f.reason
FROM ` + failureRows + ` AS f CROSS JOIN {ready} ON seq = f.row
WHERE +lane = ?1
ORDER BY seq
RETURNING key_hash`

const failParkedSQL = `
UPDATE {parked} SET
  state = f.state, blocking = CASE WHEN key_hash IS NULL THEN 0 ELSE f.blocking END, attempts = f.attempts,
  available_at = ` + now + ` + f.delay, parked_at = ` + now + `, reason = f.reason
FROM ` + failureRows + ` AS f
WHERE pos = f.row AND +lane = ?1
RETURNING key_hash`

const holdSQL = `
INSERT INTO {parked} (` + content + `, state)
SELECT ` + content + `, 'held'
FROM {ready}
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq
RETURNING key_hash`

const deleteReadySQL = `
DELETE FROM {ready} WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))`

// demoteSQL and promoteSQL, in this order, give each key one head: the first by seq of its
// retry, held and blocking dead rows.
//
// demoteSQL holds a blocking retry that is not its key's first row. It reads the few
// entries of parked_blocked, and at most one of parked_key for each.
const demoteSQL = `
UPDATE {parked} SET state = 'held', blocking = 0, available_at = NULL
WHERE pos IN (
  SELECT b.pos FROM json_each(?2) AS k CROSS JOIN {parked} AS b
  WHERE b.lane = ?1 AND b.key_hash = k.value AND b.blocking = 1 AND +b.state = 'retry'
    AND (EXISTS (SELECT 1 FROM {parked} AS o
                 WHERE o.lane = ?1 AND o.key_hash = k.value AND o.blocking = 1 AND o.seq < b.seq)
      OR EXISTS (SELECT 1 FROM {parked} AS o
                 WHERE o.lane = ?1 AND o.key_hash = k.value AND o.state = 'held' AND o.seq < b.seq)))`

// promoteSQL makes the first held row the head unless a blocking row precedes it. Per key,
// it reads one entry each of parked_key and parked_blocked.
const promoteSQL = `
UPDATE {parked} SET state = 'retry', blocking = 1, available_at = ` + now + `
WHERE pos IN (
  SELECT h.pos FROM json_each(?2) AS k CROSS JOIN {parked} AS h
  WHERE h.pos = (SELECT f.pos FROM {parked} AS f
                 WHERE f.lane = ?1 AND f.key_hash = k.value AND f.state = 'held' ORDER BY f.seq LIMIT 1)
    AND NOT EXISTS (SELECT 1 FROM {parked} AS b
                    WHERE b.lane = ?1 AND b.key_hash = k.value AND b.blocking = 1 AND b.seq < h.seq))`

// Operator.

// statsSQL counts by index ranges that end at the limit: parked_due for the
// states, parked_blocked for the keys, and one entry per lane for the ages.
const statsSQL = `
SELECT
  (SELECT count(*) FROM (SELECT 1 FROM {ready} LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'scheduled' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < ` + firstShelf + ` LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'held' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'dead' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT DISTINCT lane, key_hash FROM {parked} WHERE blocking = 1 LIMIT ?1)),
  max(0, ifnull(max(` + now + ` - (SELECT r.ready_at FROM {ready} AS r
                                   WHERE r.lane = l.lane ORDER BY r.seq LIMIT 1)), 0),
         ifnull(max(` + now + ` - (SELECT min(p.available_at) FROM {parked} AS p
                                   WHERE p.lane = l.lane AND p.state = 'retry')), 0),
         ifnull(max(` + now + ` - (SELECT min(p.available_at) FROM {parked} AS p
                                   WHERE p.lane = l.lane AND p.state = 'scheduled')), 0)),
  ifnull(sum(l.lease_until > ` + now + ` AND l.owner <> ''), 0),
  ifnull(sum(l.lease_until <= ` + now + ` AND l.owner <> ''), 0),
  count(*),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at >= ` + firstShelf + ` LIMIT ?1))
FROM {lane} AS l`

// A filter's conditions are appended to the statements below. Those on id and key have
// indexes.
const (
	hasIDSQL       = ` AND id IN (SELECT unhex(value) FROM json_each(?))`
	hasKeySQL      = ` AND lane = ? AND key_hash = ? AND key = ?`
	hasPosSQL      = ` AND pos = ?`
	hasTopicSQL    = ` AND topic = ?`
	hasTypeSQL     = ` AND type = ?`
	hasStateSQL    = ` AND state IN (SELECT value FROM json_each(?))`
	hasOutcomeSQL  = ` AND outcome = ?`
	isOlderSQL     = ` AND created_at <= ` + now + ` - ?`
	notShelvedSQL  = ` AND (state <> 'retry' OR available_at < ` + firstShelf + `)`
	onlyShelvedSQL = ` AND (state <> 'retry' OR available_at >= ` + firstShelf + `)`
	requeueableSQL = ` AND (state = 'dead' OR (state IN ('scheduled', 'retry') AND available_at > ` + now + `))`
)

var parkedSQL = `
SELECT` + parkedColumns + `,
  p.state, p.blocking, ifnull(p.reason, ''), p.available_at - ` + now + `, p.parked_at
FROM {parked} AS p
WHERE p.pos > ?`

const parkedOrderSQL = `
ORDER BY p.pos LIMIT ?`

// lanesOfIDsSQL finds a filter's lanes by parked_id, and lanesOfSQL by searching each lane.
const lanesOfIDsSQL = `
SELECT DISTINCT lane FROM {parked} WHERE true`

const lanesOfSQL = `
SELECT l.lane FROM {lane} AS l
WHERE EXISTS (SELECT 1 FROM {parked} AS p WHERE p.lane = l.lane`

// lockLaneSQL starts every operator transaction, to keep settlements out.
const lockLaneSQL = `UPDATE {lane} SET epoch = epoch WHERE lane = ?1`

// selectParkedOfIDsSQL and selectParkedSQL select a lane's matching rows in order, so a limit omits only a key's last
// rows.
const selectParkedOfIDsSQL = `
SELECT pos FROM {parked} WHERE +lane = ?`

const selectParkedSQL = `
SELECT pos FROM {parked} WHERE lane = ?`

const selectOrderSQL = `
ORDER BY seq IS NULL, seq, pos LIMIT ?`

// editSQL runs under the lane row's lock, by parked's primary key.
const editSQL = `
UPDATE {parked} SET headers = ?1, payload = ?2 WHERE pos = ?3`

// The steps of Requeue. A row without a seq becomes scheduled again, but stays dead if its
// id has been scheduled since.
const requeueUnplacedSQL = `
UPDATE OR IGNORE {parked} SET state = 'scheduled', available_at = ` + now + `, attempts = 0
WHERE pos IN (SELECT value FROM json_each(?1)) AND seq IS NULL`

const requeueKeylessSQL = `
UPDATE {parked} SET
  state = 'retry', available_at = ` + now + `, attempts = CASE state WHEN 'dead' THEN 0 ELSE attempts END
WHERE pos IN (SELECT value FROM json_each(?1)) AND seq IS NOT NULL AND key_hash IS NULL`

// requeueKeyedSQL sets the rows' state to held. demoteSQL and promoteSQL then choose each key's head.
const requeueKeyedSQL = `
UPDATE {parked} SET
  state = 'held', blocking = 0, available_at = NULL, attempts = CASE state WHEN 'dead' THEN 0 ELSE attempts END
WHERE pos IN (SELECT value FROM json_each(?1)) AND seq IS NOT NULL AND key_hash IS NOT NULL
RETURNING key_hash`

const discardSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome, reason)
SELECT ` + content + `, attempts, 'discarded',
  iif(state = 'scheduled', '` + frozen.DueMark + `' || available_at, reason)
FROM {parked}
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq, pos`

// findReadyOfIDsSQL finds a lane's matching rows by ready_id, and findReadySQL along ready_lane.
const findReadyOfIDsSQL = `
SELECT seq, id FROM {ready} WHERE +lane = ? AND +seq > ?`

const findReadySQL = `
SELECT seq, id FROM {ready} WHERE lane = ? AND seq > ?`

const readyOrderSQL = `
ORDER BY seq LIMIT ?`

const discardReadySQL = `
INSERT INTO {done} (` + content + `, attempts, outcome)
SELECT ` + content + `, 0, 'discarded'
FROM {ready}
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq`

const nowSQL = `SELECT ` + now

// selectDoneOfIDsSQL (by done_id, with a sort) and selectDoneSQL (by done_at) select
// matching done rows, oldest first, and report whether each message is already waiting.
// Only an id's newest row counts, so that it is replayed once. An id that was done again
// since the replay began does not count.
const selectDoneOfIDsSQL = `
SELECT done_at, pos, ` + doneWaits + ` FROM {done} AS d
WHERE (+done_at, +pos) > (?1, ?2) AND +done_at < ?5 AND ` + newestDone

const selectDoneSQL = `
SELECT done_at, pos, ` + doneWaits + ` FROM {done} AS d
WHERE (done_at, pos) > (?1, ?2) AND done_at < ?5 AND ` + newestDone

const doneWaits = `EXISTS (SELECT 1 FROM {ready} AS r WHERE r.id = d.id) OR EXISTS (SELECT 1 FROM {parked} AS p WHERE p.id = d.id)`

const newestDone = `NOT EXISTS (
  SELECT 1 FROM {done} AS n WHERE n.id = d.id AND (+n.done_at, +n.pos) > (d.done_at, d.pos) AND (+n.done_at < ?3 OR +n.done_at >= ?4))`

const selectDoneOrderSQL = `
ORDER BY done_at, pos LIMIT ?`

// replaySQL sets the replay count to one more than that of any done row with the same id, so that a second replay
// differs from the first.
const replaySQL = `
INSERT INTO {ready} (lane, id, ` + envelope + `, headers, created_at, revision, replay, payload)
SELECT lane, id, ` + envelope + `, headers, created_at, revision,
  1 + (SELECT max(o.replay) FROM {done} AS o WHERE o.id = d.id), payload
FROM {done} AS d
WHERE pos IN (SELECT value FROM json_each(?1))
  AND NOT EXISTS (SELECT 1 FROM {parked} AS p WHERE p.id = d.id)
ORDER BY done_at, pos
ON CONFLICT (id) DO NOTHING`

// purgeNeededSQL and purgeDoneSQL read done_at from its old end.
const purgeNeededSQL = `
SELECT EXISTS (SELECT 1 FROM {done} WHERE done_at <= ` + now + ` - ?1)`

const purgeDoneSQL = `
DELETE FROM {done} WHERE pos IN (
  SELECT pos FROM {done} WHERE done_at <= ` + now + ` - ?1 ORDER BY done_at, pos LIMIT ?2)`

const purgeableSQL = `
SELECT count(*) FROM (SELECT 1 FROM {done} WHERE done_at <= ` + now + ` - ?1 LIMIT ?2)`

// purgeIsDue reports whether the next purge is due. If it is more than the interval ?1 away,
// the clock was set back.
const purgeIsDue = `(purge_at <= ` + now + ` OR purge_at > ` + now + ` + ?1)`

const claimPurgeNeededSQL = `
SELECT EXISTS (SELECT 1 FROM {meta} WHERE ` + purgeIsDue + `)`

const claimPurgeSQL = `
UPDATE {meta} SET purge_at = ` + now + ` + ?1 WHERE ` + purgeIsDue

// Inbox.

const recordSQL = `
INSERT INTO {inbox} (consumer, message_id) VALUES (?1, ?2)
ON CONFLICT (consumer, message_id) DO NOTHING`

// recordAllSQL returns the ids that are new. Without WHERE, SQLite would read ON as part of a join.
const recordAllSQL = `
INSERT INTO {inbox} (consumer, message_id) SELECT ?1, value FROM json_each(?2) WHERE true
ON CONFLICT (consumer, message_id) DO NOTHING
RETURNING message_id`

// verifySQL selects 1 if a witness holds.
const verifySQL = `
SELECT (?3 = 0 OR EXISTS (SELECT 1 FROM {lane} WHERE lane = ?1 AND owner = ?2 AND epoch = ?3))
  AND ?6 = (SELECT count(*) FROM json_each(?5) CROSS JOIN {inbox} WHERE consumer = ?4 AND message_id = value)`

// recordAfterSQL inserts nothing if the id is recorded, or if a witness of one record fails, which makes the id NULL.
const recordAfterSQL = `
INSERT OR IGNORE INTO {inbox} (consumer, message_id) VALUES (?4, (
  SELECT ?6 FROM {lane} CROSS JOIN {inbox}
  WHERE lane = ?1 AND owner = ?2 AND epoch = ?3 AND consumer = ?4 AND message_id = ?5))`

const recordedSQL = `
SELECT EXISTS (SELECT 1 FROM {inbox} WHERE consumer = ?1 AND message_id = ?2)`

const recordedAllSQL = `
SELECT message_id FROM {inbox} WHERE consumer = ?1 AND message_id IN (SELECT value FROM json_each(?2))`

const forgetSQL = `
DELETE FROM {inbox} WHERE consumer = ?1 AND message_id IN (SELECT value FROM json_each(?2))`

const purgeInboxNeededSQL = `
SELECT EXISTS (SELECT 1 FROM {inbox} WHERE recorded_at <= ` + now + ` - ?1)`

const purgeInboxSQL = `
DELETE FROM {inbox} WHERE (consumer, message_id) IN (
  SELECT consumer, message_id FROM {inbox} WHERE recorded_at <= ` + now + ` - ?1
  ORDER BY recorded_at LIMIT ?2)`

// Revisions. All find their row by the primary key.

// takeSQL raises a key's last revision by the number of its messages, ?3. It changes no row if
// ?4 is given and is not the next revision.
const takeSQL = `
INSERT INTO {revision} (key_hash, key, revision)
SELECT ?1, ?2, ?3
WHERE ?4 IN (0, 1) OR EXISTS (SELECT 1 FROM {revision} WHERE key_hash = ?1 AND key = ?2)
ON CONFLICT (key_hash, key) DO UPDATE SET revision = revision + excluded.revision
WHERE ?4 IN (0, revision + 1)`

// giveBackSQL undoes takeSQL.
const giveBackSQL = `
UPDATE {revision} SET revision = revision - ?3 WHERE key_hash = ?1 AND key = ?2`

const lastRevisionSQL = `
SELECT revision FROM {revision} WHERE key_hash = ?1 AND key = ?2`

// revisedValuesSQL is a row to insert after the key's revision was raised. Its revision is
// the key's last one minus an offset.
const revisedValuesSQL = `(?, ?, ?, ?, ?, ?, ?, ?, (SELECT revision FROM {revision} WHERE key_hash = ? AND key = ?) - ?, ?, ?)`

// advanceSQL changes no row when the revision, ?4, is not the next one.
const advanceSQL = `
INSERT INTO {progress} (consumer, key_hash, key, revision)
SELECT ?1, ?2, ?3, ?4
WHERE ?4 = 1 OR EXISTS (SELECT 1 FROM {progress} WHERE consumer = ?1 AND key_hash = ?2 AND key = ?3)
ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
WHERE revision = excluded.revision - 1`

const progressSQL = `
SELECT revision FROM {progress} WHERE consumer = ?1 AND key_hash = ?2 AND key = ?3`

const setProgressSQL = `
INSERT INTO {progress} (consumer, key_hash, key, revision) VALUES (?1, ?2, ?3, ?4)
ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision`

// The audit log and the views.

const writeAuditSQL = `
INSERT INTO {audit} (id, ended, who, action, selection, why, changed, failure) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)`

// auditSQL scans the primary key backwards and finds each action's second row by audit_id.
const auditSQL = `
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, b.written_at, e.written_at, ifnull(e.changed, 0), ifnull(e.failure, '')
FROM {audit} AS b LEFT JOIN {audit} AS e ON e.id = b.id AND e.ended = 1
WHERE b.pos < ?1 AND b.ended = 0
ORDER BY b.pos DESC LIMIT ?2`

const viewLanesSQL = `
SELECT lane, owner, epoch, lease_until - ` + once + `, CASE WHEN served_at > 0 THEN ` + once + ` - served_at END
FROM {lane} ORDER BY lane`

// viewDoneSQL scans done_at backwards.
const viewDoneSQL = `
SELECT pos, ` + once + ` - done_at, done_at - created_at, outcome = 'published' AND replay = 0
FROM {done} ORDER BY done_at DESC, pos DESC LIMIT ?1`

// viewReasonsSQL scans by rowid, backwards.
const viewReasonsSQL = `
SELECT state, topic, ifnull(reason, '') FROM {parked} ORDER BY pos DESC LIMIT ?1`

// waitSince is the start of a retry's wait. A replay keeps the created_at of the original.
const waitSince = `iif(p.replay = 0, p.created_at, p.parked_at)`

// viewWaitsSQL reads the first rows of each lane by ready_lane and parked_due, and the first
// parked rows by rowid. It ignores shelved rows.
const viewWaitsSQL = `
SELECT topic, state, ` + now + ` - min(since) FROM (
  SELECT r.topic, 'ready' AS state, r.ready_at AS since FROM {lane} AS l CROSS JOIN {ready} AS r
  WHERE r.seq IN (SELECT seq FROM {ready} WHERE lane = l.lane ORDER BY seq LIMIT ` + sqlstore.WaitRows + `)
  UNION ALL
  SELECT p.topic, 'ready', p.available_at FROM {lane} AS l CROSS JOIN {parked} AS p
  WHERE p.pos IN (SELECT pos FROM {parked} WHERE lane = l.lane AND state = 'scheduled' AND available_at <= ` + now + `
                  ORDER BY available_at LIMIT ` + sqlstore.WaitRows + `)
  UNION ALL
  SELECT p.topic, 'retry', ` + waitSince + ` FROM {lane} AS l CROSS JOIN {parked} AS p
  WHERE p.pos IN (SELECT pos FROM {parked} WHERE lane = l.lane AND state = 'retry' AND available_at < ` + firstShelf + `
                  ORDER BY available_at LIMIT ` + sqlstore.WaitRows + `)
  UNION ALL
  SELECT p.topic, 'retry', ` + waitSince + ` FROM {lane} AS l CROSS JOIN {parked} AS p
  WHERE p.pos IN (SELECT pos FROM {parked} WHERE lane = l.lane AND state = 'retry' AND available_at < ` + firstShelf + `
                  ORDER BY available_at DESC LIMIT ` + sqlstore.WaitRows + `)
  UNION ALL
  SELECT topic, state, since FROM (
    SELECT p.topic, p.state, p.available_at, ` + waitSince + ` AS since FROM {parked} AS p ORDER BY p.pos LIMIT ` + sqlstore.WaitParked + `) AS m
  WHERE state = 'retry' AND available_at < ` + firstShelf + `
) AS m
GROUP BY topic, state`

// viewMessageSQL uses the three indexes on id.
const viewMessageSQL = `
SELECT 'ready', lane, seq, topic, key, type, 0, replay, '', ` + once + ` - created_at, ` + once + ` - ready_at, NULL, created_at
FROM {ready} WHERE id = ?1
UNION ALL
SELECT state, lane, ifnull(seq, 0), topic, key, type, attempts, replay, ifnull(reason, ''), ` + once + ` - created_at, ` + once + ` - parked_at, available_at - ` + once + `, created_at
FROM {parked} WHERE id = ?1
UNION ALL
SELECT outcome, lane, ifnull(seq, 0), topic, key, type, attempts, replay, ifnull(reason, ''), ` + once + ` - created_at, ` + once + ` - done_at, NULL, created_at
FROM {done} WHERE id = ?1`

// viewContentSQL uses the same indexes, and reads the payload only if ?2 is true.
const viewContentSQL = `
SELECT 1, ` + viewed + ` FROM {ready} WHERE id = ?1
UNION ALL
SELECT 2, ` + viewed + ` FROM {parked} WHERE pos = (SELECT max(pos) FROM {parked} WHERE id = ?1)
UNION ALL
SELECT 3, ` + viewed + ` FROM {done} WHERE pos = (SELECT max(pos) FROM {done} WHERE id = ?1)
ORDER BY 1 LIMIT 1`

const viewed = `content_type, headers, length(payload), CASE WHEN ?2 THEN payload END`

// The roster.

const announceSQL = `
INSERT INTO {relay} (owner, seen_at, expires_at) VALUES (?1, ` + now + `, ` + now + ` + ?2)
ON CONFLICT (owner) DO UPDATE SET seen_at = excluded.seen_at, expires_at = excluded.expires_at`

const expireRelaysSQL = `DELETE FROM {relay} WHERE expires_at <= ` + now

const withdrawSQL = `DELETE FROM {relay} WHERE owner = ?1`

const relaysSQL = `SELECT owner, max(0, ` + now + ` - seen_at) FROM {relay} WHERE expires_at > ` + now

// Reports of receivers.

const reportSQL = `
INSERT INTO {receiver} (owner, report, seen_at) VALUES (?1, ?2, ` + now + `)
ON CONFLICT (owner) DO UPDATE SET report = excluded.report, seen_at = excluded.seen_at`

const purgeReportsSQL = `DELETE FROM {receiver} WHERE seen_at < ` + now + ` - ?1`

const reportsSQL = `SELECT owner, report, max(0, ` + now + ` - seen_at) FROM {receiver}`

// Controls. Entries are found by the primary key, and shelves by parked_due.

const entriesSQL = `SELECT kind, name, number, value FROM {control} WHERE kind = ?1`

const insertEntrySQL = `
INSERT INTO {control} (kind, name, number, value) VALUES (?1, ?2, ?3, ?4)
ON CONFLICT (kind, name) DO NOTHING`

const changeEntrySQL = `UPDATE {control} SET number = ?3, value = ?4 WHERE kind = ?1 AND name = ?2 AND number = ?5`

// swapAllSQL replaces rows, because only CROSS JOIN keeps the array in the outer loop, and an UPDATE cannot use that for its own table.
const swapAllSQL = `
INSERT OR REPLACE INTO {control} (kind, name, number, value)
SELECT c.kind, c.name, k.value ->> 'Number', k.value ->> 'Value'
FROM json_each(?2) AS k CROSS JOIN {control} AS c
WHERE c.kind = ?1 AND c.name = k.value ->> 'Name' AND c.number = k.value ->> 'Old'`

const deleteEntrySQL = `DELETE FROM {control} WHERE kind = ?1 AND name = ?2 AND number = ?3`

const shelvesSQL = `
SELECT l.lane, l.epoch, l.owner <> '', ` + freeSQL + `, p.available_at
FROM {lane} AS l CROSS JOIN {parked} AS p
WHERE p.pos = (SELECT pos FROM {parked} WHERE lane = l.lane AND state = 'retry' AND available_at >= ?2 ORDER BY available_at LIMIT 1)`

const unshelveSQL = `
UPDATE {parked} SET available_at = ` + now + `
WHERE pos IN (
  SELECT pos FROM {parked} WHERE lane = ?1 AND state = 'retry' AND available_at >= ?2 AND available_at < ?3
  ORDER BY available_at, pos LIMIT ?4 + 0)`

// statements holds the SQL rendered for one set of tables. Each field is named after its
// constant.
type statements struct {
	lockSchema, unlockSchema, findObjects, meta, countLanes, probeWrite string
	definition, foreignKeys                                             string

	restoreMeta, restoreStep, restoreLanes, counter, renumber, dropCounter, setCounter string
	columns, setID, restoreID, recordID                                                string

	insertReady, insertScheduled, cancel string

	poll, stampedPoll, pending, claim, extend, release string

	surfaceNeeded, fence, dueScheduled, surface, scheduledIsReady string
	dueHeads, shelfHeads, dueHeld, readParked, packed, ready      string
	settle, takenReady, takenParked                               string
	archiveReady, archiveParked, deleteReady, deleteParked        string
	expireReady, expireParked                                     string
	intact, archiveRange, deleteRange                             string
	parkFailed, failParked, hold, demote, promote                 string
	readRound, archiveRound, deleteRound                          string

	stats, parked, lanesOfIDs, lanesOf, lockLane, selectParkedOfIDs, selectParked string
	edit                                                                          string
	requeueUnplaced, requeueKeyless, requeueKeyed, discard                        string
	findReadyOfIDs, findReady, discardReady                                       string
	now, selectDoneOfIDs, selectDone, replay, purgeNeeded, purgeDone, purgeable   string
	claimPurgeNeeded, claimPurge                                                  string

	record, recordAll, recorded, purgeInboxNeeded, purgeInbox string
	verify, recordAfter                                       string
	recordedAll, forget                                       string

	take, giveBack, lastRevision, revisedValues string
	advance, progress, setProgress              string

	writeAudit, audit, viewLanes, viewDone, viewReasons string
	viewMessage, viewContent, viewWaits                 string

	announce, expireRelays, withdraw, relays string
	report, purgeReports, reports            string

	entries, insertEntry, changeEntry, deleteEntry, swapAll, shelves, unshelve string
}

func newStore(tables dialect.Tables) *store {
	render := func(text string) string { return dialect.Expand(text, tables, quote) }
	// Qualify the table with main. If an older schema lacks it, SQLite would otherwise search attached files too.
	inMain := func(text string) string {
		return dialect.Expand(text, dialect.Tables{Schema: "main", Prefix: tables.Prefix, Lanes: tables.Lanes}, quote)
	}
	return &store{
		tables:  tables,
		writing: make(chan struct{}, 1),
		sql: statements{
			lockSchema:   render(lockSchemaSQL),
			unlockSchema: render(unlockSchemaSQL),
			findObjects:  render(findObjectsSQL),
			meta:         inMain(metaSQL),
			countLanes:   render(countLanesSQL),
			probeWrite:   render(probeWriteSQL),
			definition:   render(definitionSQL),
			foreignKeys:  render(foreignKeysSQL),

			restoreMeta:  render(restoreMetaSQL),
			restoreStep:  render(restoreStepSQL),
			columns:      render(columnsSQL),
			setID:        render(setIDSQL),
			restoreID:    render(restoreIDSQL),
			recordID:     render(recordIDSQL),
			restoreLanes: render(restoreLanesSQL),
			counter:      render(counterSQL),
			renumber:     render(renumberSQL),
			dropCounter:  render(dropCounterSQL),
			setCounter:   render(setCounterSQL),

			insertReady:     render(insertReadySQL),
			insertScheduled: render(insertScheduledSQL),
			cancel:          render(cancelSQL),

			poll:        render(pollSQL),
			stampedPoll: inMain(stampedPollSQL),
			pending:     render(pendingSQL),
			claim:       render(claimSQL),
			extend:      render(extendSQL),
			release:     render(releaseSQL),

			surfaceNeeded:    render(surfaceNeededSQL),
			fence:            render(fenceSQL),
			dueScheduled:     render(dueScheduledSQL),
			surface:          render(surfaceSQL),
			scheduledIsReady: render(scheduledIsReadySQL),
			dueHeads:         render(dueHeadsSQL),
			readParked:       render(readParkedSQL),
			shelfHeads:       render(shelfHeadsSQL),
			dueHeld:          render(dueHeldSQL),
			packed:           render(packedSQL),
			ready:            render(readySQL),
			settle:           render(settleSQL),
			intact:           render(intactSQL),
			archiveRange:     render(archiveRangeSQL),
			deleteRange:      render(deleteRangeSQL),
			archiveReady:     render(archiveReadySQL),
			archiveParked:    render(archiveParkedSQL),
			expireReady:      render(expireReadySQL),
			expireParked:     render(expireParkedSQL),
			takenReady:       render(takenReadySQL),
			takenParked:      render(takenParkedSQL),
			deleteReady:      render(deleteReadySQL),
			deleteParked:     render(deleteParkedSQL),
			parkFailed:       render(parkFailedSQL),
			failParked:       render(failParkedSQL),
			hold:             render(holdSQL),
			demote:           render(demoteSQL),
			promote:          render(promoteSQL),
			readRound:        render(readRoundSQL),
			archiveRound:     render(archiveRoundSQL),
			deleteRound:      render(deleteRoundSQL),

			stats:             render(statsSQL),
			parked:            render(parkedSQL),
			lanesOfIDs:        render(lanesOfIDsSQL),
			lanesOf:           render(lanesOfSQL),
			lockLane:          render(lockLaneSQL),
			edit:              render(editSQL),
			selectParkedOfIDs: render(selectParkedOfIDsSQL),
			selectParked:      render(selectParkedSQL),
			requeueUnplaced:   render(requeueUnplacedSQL),
			requeueKeyless:    render(requeueKeylessSQL),
			requeueKeyed:      render(requeueKeyedSQL),
			discard:           render(discardSQL),
			findReadyOfIDs:    render(findReadyOfIDsSQL),
			findReady:         render(findReadySQL),
			discardReady:      render(discardReadySQL),
			now:               render(nowSQL),
			selectDoneOfIDs:   render(selectDoneOfIDsSQL),
			selectDone:        render(selectDoneSQL),
			replay:            render(replaySQL),
			purgeNeeded:       render(purgeNeededSQL),
			purgeable:         render(purgeableSQL),
			purgeDone:         render(purgeDoneSQL),
			claimPurgeNeeded:  render(claimPurgeNeededSQL),
			claimPurge:        render(claimPurgeSQL),

			record:           render(recordSQL),
			verify:           render(verifySQL),
			recordAfter:      render(recordAfterSQL),
			recordAll:        render(recordAllSQL),
			recorded:         render(recordedSQL),
			recordedAll:      render(recordedAllSQL),
			forget:           render(forgetSQL),
			purgeInboxNeeded: render(purgeInboxNeededSQL),
			purgeInbox:       render(purgeInboxSQL),

			take:          render(takeSQL),
			giveBack:      render(giveBackSQL),
			lastRevision:  render(lastRevisionSQL),
			revisedValues: render(revisedValuesSQL),
			advance:       render(advanceSQL),
			progress:      render(progressSQL),
			setProgress:   render(setProgressSQL),

			writeAudit:  inMain(writeAuditSQL),
			audit:       inMain(auditSQL),
			viewLanes:   render(viewLanesSQL),
			viewDone:    render(viewDoneSQL),
			viewReasons: render(viewReasonsSQL),
			viewMessage: render(viewMessageSQL),
			viewContent: render(viewContentSQL),
			viewWaits:   render(viewWaitsSQL),

			announce:     inMain(announceSQL),
			expireRelays: inMain(expireRelaysSQL),
			withdraw:     inMain(withdrawSQL),
			relays:       inMain(relaysSQL),
			report:       inMain(reportSQL),
			purgeReports: inMain(purgeReportsSQL),
			reports:      inMain(reportsSQL),

			entries:     inMain(entriesSQL),
			insertEntry: inMain(insertEntrySQL),
			changeEntry: inMain(changeEntrySQL),
			deleteEntry: inMain(deleteEntrySQL),
			swapAll:     inMain(swapAllSQL),
			shelves:     render(shelvesSQL),
			unshelve:    render(unshelveSQL),
		},
	}
}
