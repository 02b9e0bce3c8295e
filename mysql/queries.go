package mysql

import (
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// All statements follow these rules:
//
//   - A list is one ASCII JSON array, which JSON_TABLE turns into rows, so neither the text
//     nor the number of placeholders depends on it. The list comes first in a
//     STRAIGHT_JOIN, so each row is found by key even if statistics are stale.
//   - FORCE INDEX names the intended index, for the same reason.
//   - A test for a row is a subquery with LIMIT, because EXISTS may become a full join.
//   - To get the first row of an index, such a subquery orders by the index's columns,
//     except those compared with literals. With fewer columns MySQL sorts all results of a
//     correlated subquery; with more, MariaDB 10.11 does.
//   - A range of available_at needs lanes that are constants. With a lane from a join or an
//     outer query, the servers read all of its rows in that state.
//   - Durations are whole microseconds, and times are returned as Unix microseconds.
//     UTC_TIMESTAMP is fixed for a statement, even while it waits for a lock, so one
//     statement locks and the next one writes.
//   - sql_mode need not be strict, and then the server truncates what does not fit. So Go
//     code bounds every value before a statement writes it.
//   - {key} is the quoted column key, a reserved word.

// epoch is the Unix epoch.
const epoch = `TIMESTAMP'1970-01-01 00:00:00'`

// firstShelf is the start of shelf 0; see [dialect.ShelfStart].
const firstShelf = `TIMESTAMP'2110-01-01 00:00:00'`

// uncovered always holds. If its statistics show an empty table, MySQL scans all of an index that
// has every column of a query with a range. A column outside the index prevents that.
const uncovered = `p.attempts >= 0`

// Lists.
const (
	posList     = `JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, pos BIGINT PATH '$')) AS n`
	keyList     = `JSON_TABLE(?, '$[*]' COLUMNS (key_hash BIGINT PATH '$')) AS n`
	failureList = `JSON_TABLE(?, '$[*]' COLUMNS (
    place BIGINT PATH '$[0]', id CHAR(32) PATH '$[1]', attempts INT PATH '$[2]', dead INT PATH '$[3]', blocking INT PATH '$[4]',
    delay BIGINT PATH '$[5]', reason VARCHAR(4000) PATH '$[6]')) AS f`
)

// readyRefs and parkedRefs are the rows that a list of [dialect.Ref] names. The place finds
// a row, and the id is only compared. The ids form one hexadecimal string, which costs the
// server less than JSON. The cast lets SUBSTRING count bytes instead of characters.
const (
	readyRefs = posList + `
STRAIGHT_JOIN {ready} AS r FORCE INDEX (PRIMARY) ON r.seq = n.pos AND r.id = ` + nthID + ` AND r.lane = ?`
	parkedRefs = posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos AND p.id = ` + nthID
	nthID = `UNHEX(SUBSTRING(CAST(? AS BINARY), n.nth * 32 - 31, 32))`
)

// dueSQL reports whether a lane has a parked row that is due. It reads the first entries of
// parked_due_at.
const dueSQL = `((SELECT p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6)
    OR (SELECT p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.lane, p.available_at LIMIT 1) <= UTC_TIMESTAMP(6))`

// readySomeSQL is the newest ready row of a lane, by the primary key.
const readySomeSQL = `(SELECT r.seq FROM {ready} AS r FORCE INDEX (PRIMARY)
         WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1)`

// InnoDB keeps deleted rows that an old snapshot can see, and checks the end of a range
// only against live rows. So a scan that exhausts one lane continues over the deleted rows
// of all later lanes. Queries therefore try the index on seq first: that is one pass for
// all lanes, and almost free above a floor.

const readyAboveSQL = `
-- Reads the first ready rows above a floor from the index on seq.
` + firstReady

// freeSQL reports whether a lane is free, and servedSQL when it was last served. The clock may
// have been set back, so neither trusts a future time: a lane without an owner is always free.
const (
	freeSQL   = `(l.lease_until <= UTC_TIMESTAMP(6) OR l.owner = '' OR l.owner = ?)`
	servedSQL = `CASE WHEN l.served_at <= UTC_TIMESTAMP(6) THEN l.served_at ELSE ` + epoch + ` END`
)

// identity is a positive number for the server that runs a statement.
const (
	identity    = `1 + CRC32(CONCAT_WS(' ', @@server_id, @@hostname, @@port))`
	identitySQL = `SELECT ` + identity
)

const lookSQL = `
-- Polls in one round trip and locks nothing. The first part lists the lanes of the first ready
-- rows above a floor. Grouping them would need a temporary table. The second lists the free
-- lanes, whether a parked row is due, whether each has an owner, and when it was served.
(SELECT 0, r.lane, 0, 0, 0, NULL ` + fromFirstReady + `)
UNION ALL
SELECT @@autocommit, l.lane, l.epoch, COALESCE(` + dueSQL + `, 0), l.owner <> '', TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, ` + servedSQL + `)
FROM {lane} AS l
WHERE ` + freeSQL

const pollSQL = `
-- Polls during a backlog and locks nothing. It reads each lane's newest ready row, because
-- unpurged deleted rows lie at the old end.
SELECT l.lane, l.epoch, COALESCE(` + dueSQL + `, 0), l.owner <> ''
FROM {lane} AS l
WHERE ` + freeSQL + `
  AND (` + readySomeSQL + ` IS NOT NULL
    OR ` + dueSQL + `)
ORDER BY ` + servedSQL + `, l.lane
LIMIT ?`

// stampedLookSQL and stampedPollSQL add the stamp's row; see [sqlstore.Stamps.Stamped]. The servers
// return the parts of a UNION ALL as they read them.
const (
	stampedLookSQL = lookSQL + `
UNION ALL
SELECT 0, -1, ` + stamp + `, 0, 0, NULL ` + fromRules
	stampedPollSQL = `(` + pollSQL + `)
UNION ALL
SELECT -1, ` + stamp + `, 0, 0 ` + fromRules

	// Without the cast, all epochs would be sent as decimals.
	stamp     = `CAST(COALESCE(SUM(c.number), 0) AS SIGNED)`
	fromRules = `FROM {control} AS c WHERE c.kind = '` + dialect.RuleKind + `'`
)

const newestSQL = `
-- Shows the next seq. MySQL's information schema may be a day out of date.
SHOW CREATE TABLE {ready}`

const nodeSQL = `
-- Returns whether the server interleaves its counters with those of other nodes, and its
-- identity.
SELECT @@GLOBAL.auto_increment_increment > 1, ` + identity

// oldestSQL finds a lane's oldest ready row above a floor. It uses the primary key, because an insert writes that index
// first. Lane and floor are literals, because [store.eachLane] joins one copy per lane.
const oldestSQL = `(SELECT r.seq FROM {ready} AS r FORCE INDEX (PRIMARY) WHERE r.lane = %d AND r.seq > %d ORDER BY r.seq LIMIT 1)`

const pendingSQL = `
-- Like poll, but covers all lanes.
SELECT
    COALESCE(MAX(` + readySomeSQL + ` IS NOT NULL
    OR COALESCE(` + dueSQL + `, 0)), 0),
    COALESCE(MAX(NOT ` + freeSQL + `), 0)
FROM {lane} AS l`

const claimSQL = `
-- Locks the lane row, or skips it if another session holds it.
SELECT l.epoch FROM {lane} AS l
WHERE l.lane = ? AND ` + freeSQL + `
FOR UPDATE SKIP LOCKED`

const ownSQL = `
-- Runs while claim holds the lock.
UPDATE {lane}
SET owner = ?, epoch = epoch + 1, served_at = UTC_TIMESTAMP(6), lease_until = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND
WHERE lane = ?`

const fenceSQL = `
-- Waits for the lane row's lock, then checks the latest lease. It returns a row because a
-- count of changed rows would be ambiguous.
SELECT epoch FROM {lane} WHERE lane = ? AND owner = ? AND epoch = ? FOR UPDATE`

const extendSQL = `
-- Runs after the fence.
UPDATE {lane} SET lease_until = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND WHERE lane = ?`

const endSQL = `
-- Runs after the fence. Clearing the owner makes later fences fail. The time is past on
-- any clock, for older relays, which ignore the owner.
UPDATE {lane} SET owner = '', lease_until = ` + epoch + ` WHERE lane = ?`

// releaseSQL runs outside a transaction. It skips a locked lane row, because a waiting statement would continue after
// its caller gave up. Even if it runs late, it can end only the lease that it names. Its last insert id reports whether
// it found the row and whether it committed.
const releaseSQL = `
-- The inner query is the fence. It locks the lane row or skips it.
UPDATE (
    SELECT c.lane FROM {lane} AS c FORCE INDEX (PRIMARY)
    WHERE c.lane = ? AND c.owner = ? AND c.epoch = ?
    LIMIT 1 FOR UPDATE SKIP LOCKED
) AS n
STRAIGHT_JOIN {lane} AS l FORCE INDEX (PRIMARY) ON l.lane = n.lane
SET l.owner = '', l.epoch = LAST_INSERT_ID(l.epoch * 2 + @@autocommit) DIV 2, l.lease_until = ` + epoch

// insertSQL and scheduleSQL are followed by one row of values per message. Rows get their
// seq in list order.

const insertSQL = `
INSERT INTO {ready} (` + enqueued + `)
VALUES `

const insertRow = `(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`

const scheduleSQL = `
INSERT INTO {parked} (` + enqueued + `, available_at)
VALUES `

const scheduleRow = `(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND)`

// The statements of Cancel. They do not use the unique key of scheduled ids, whose columns depend on the
// schema's version.

const findScheduledSQL = `
-- Locks nothing, except at SERIALIZABLE.
SELECT pos FROM {parked} FORCE INDEX ({name:parked_id}) WHERE id = ? AND state = 'scheduled' LIMIT 1`

const cancelAtSQL = `
-- Locks one row and no gap.
DELETE FROM {parked} WHERE pos = ? AND state = 'scheduled'`

const tryScheduleSQL = `
-- Fails if the id is scheduled. The same transaction deletes the row.
INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (0, ?, 'cancel', 'cancel', ` + farAhead + `)`

const cancelSQL = `
-- At REPEATABLE READ, it also locks the gaps around the id.
DELETE FROM {parked} WHERE id = ? AND state = 'scheduled'`

// Revisions. All use the primary key. A statement whose row count matters changes every row
// it matches, so clientFoundRows has no effect.

// nextRevisionSQL is followed by one nextRevisionRow per key.
const nextRevisionSQL = `
-- Waits for other producers of these keys. Locks rows in list order.
INSERT INTO {revision} (key_hash, {key}, revision)
VALUES `

const (
	nextRevisionRow = `(?, ?, ?)`
	nextRevisionEnd = `
ON DUPLICATE KEY UPDATE revision = revision + VALUES(revision)`
)

const beginRevisionSQL = `
-- Creates and locks the key's row. If the row were missing, the next statement would lock
-- a gap and block producers of other keys.
INSERT INTO {revision} (key_hash, {key}, revision) VALUES (?, ?, 0)
ON DUPLICATE KEY UPDATE revision = revision`

const givenRevisionSQL = `
UPDATE {revision} SET revision = revision + ? WHERE key_hash = ? AND {key} = ? AND revision = ? - 1`

const giveBackSQL = `
UPDATE {revision} SET revision = revision - ? WHERE key_hash = ? AND {key} = ?`

const lastRevisionSQL = `
-- FOR UPDATE reads the latest row instead of the snapshot.
SELECT revision FROM {revision} WHERE key_hash = ? AND {key} = ? FOR UPDATE`

// revisedRow is a row to insert after the key's revision was raised. Its revision is the
// key's last one minus an offset.
const revisedRow = `(?, ?, ?, ?, ?, ?, ?, ?, ?, (SELECT k.revision FROM {revision} AS k WHERE k.key_hash = ? AND k.{key} = ?) - ?, ?)`

const beginProgressSQL = `
-- Creates and locks the row, like beginRevision.
INSERT INTO {progress} (consumer, key_hash, {key}, revision) VALUES (?, ?, ?, 0)
ON DUPLICATE KEY UPDATE revision = revision`

const advanceSQL = `
-- Waits for other transactions with this consumer and key.
UPDATE {progress} SET revision = revision + 1 WHERE consumer = ? AND key_hash = ? AND {key} = ? AND revision = ? - 1`

const lastProgressSQL = `
-- FOR UPDATE reads the latest row instead of the snapshot.
SELECT revision FROM {progress} WHERE consumer = ? AND key_hash = ? AND {key} = ? FOR UPDATE`

const progressSQL = `
SELECT revision FROM {progress} WHERE consumer = ? AND key_hash = ? AND {key} = ?`

const setProgressSQL = `
INSERT INTO {progress} (consumer, key_hash, {key}, revision) VALUES (?, ?, ?, ?)
ON DUPLICATE KEY UPDATE revision = VALUES(revision)`

const largestPacketSQL = `SELECT @@max_allowed_packet`

const leaseSQL = `
-- Reports whether the lease is held. Locks nothing.
SELECT COUNT(*) FROM {lane} WHERE lane = ? AND owner = ? AND epoch = ?`

// Surface's statements run after the fence, except for dueScheduled.

const dueScheduled = `
SELECT p.pos, p.id, (SELECT 1 FROM {ready} AS r FORCE INDEX ({name:id}) WHERE r.id = p.id LIMIT 1) IS NOT NULL
FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
WHERE p.lane = ? AND p.state = 'scheduled' AND p.available_at <= UTC_TIMESTAMP(6)`

const dueScheduledSQL = `
-- Lists due messages, and whether each id is already ready.` + dueScheduled + `
ORDER BY p.available_at, p.pos
LIMIT ?`

// lockScheduledSQL locks by the primary key. A locking scan would also lock the row that ends its range. That may
// be the next lane's first due row, and its relay would then move later rows before it.
const lockScheduledSQL = `
-- Like dueScheduled, but locks the rows against Cancel, and skips those that it has deleted.` + dueScheduled + `
  AND (SELECT 1 FROM {parked} AS c FORCE INDEX (PRIMARY) WHERE c.pos = p.pos LIMIT 1 FOR UPDATE SKIP LOCKED) IS NOT NULL
ORDER BY p.available_at, p.pos
LIMIT ?`

var surfaceSQL = `
-- Assigns seqs in list order.
INSERT INTO {ready} (lane, ` + content + `)
SELECT p.lane, ` + contentOf(`p`) + `
FROM ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
ORDER BY n.nth`

const surfacedTwiceSQL = `
UPDATE ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'dead', p.available_at = NULL, p.reason = ?`

const markScheduledSQL = `
-- Follows a change of state. The unique key of scheduled ids depends on it.
UPDATE ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.scheduled = CASE WHEN p.state = 'scheduled' THEN 1 END`

const deleteParkedSQL = `
DELETE p FROM ` + parkedRefs + `
WHERE p.lane = ?`

// Messages are read in a packed form, because the driver allocates for every value except NULL and small numbers; see
// unpack.go. Headers and payload are returned inline if they fit the row's share of the limit. Otherwise the row holds
// only their size, and a second query fetches them. The reason is that the driver must read everything the server
// starts to send.
const (
	// Common values are sent as NULL. The size column holds len(headers) + 2^24 * len(payload). Headers are shorter
	// than 2^24 bytes.
	packed = onReplica + `,
    CASE WHEN ` + bodyFits + ` THEN NULL ELSE LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) * 16777216 END,
    CASE WHEN ` + bodyFits + ` THEN NULLIF(m.headers, '{}') END, CASE WHEN ` + bodyFits + ` THEN m.payload END,
    CONCAT(m.id, m.topic), m.{key}, m.key_hash, m.type, NULLIF(m.content_type, 'application/json'), COALESCE(m.revision, 0), m.replay,
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, m.created_at)`
	bodyFits = `LENGTH(m.headers) + COALESCE(LENGTH(m.payload), 0) <= ?`
	// As text, read_only is a digit on MySQL and a word on MariaDB.
	onReplica = `CONCAT(@@read_only) IN ('1', 'ON') OR @@innodb_read_only`
)

const readyCountSQL = `
-- Counts the first ready rows above a floor.
SELECT COUNT(*) FROM (` + firstReady + `) AS m`

// keyBlocked reports whether a ready row's key is blocked. It reads one entry of parked_blocked.
const keyBlocked = `(SELECT 1 FROM {parked} AS p FORCE INDEX ({name:parked_blocked})
          WHERE p.blocking = 1 AND p.lane = m.lane AND p.key_hash = m.key_hash LIMIT 1) IS NOT NULL`

const readyPacked = packed + `, TIMESTAMPDIFF(MICROSECOND, m.ready_at, UTC_TIMESTAMP(6))`

// readyColumns selects a ready message. It looks the key up only if the lane has a blocked one.
const readyColumns = `m.seq,
    CASE WHEN (SELECT 1 FROM {parked} AS p FORCE INDEX ({name:parked_blocked})
               WHERE p.blocking = 1 AND p.lane = ? LIMIT 1) IS NULL
    THEN 0
    ELSE ` + keyBlocked + `
    END,
    ` + readyPacked

const readySQL = `
-- Reads one range of ready's primary key.
SELECT ` + readyColumns + `
FROM {ready} AS m FORCE INDEX (PRIMARY)
WHERE m.lane = ? AND m.seq > ?
ORDER BY m.seq
LIMIT ?`

const readyFewSQL = `
-- Reads one range of the index on seq, which also holds the lane.
SELECT m.seq, ` + keyBlocked + `,
    ` + readyPacked + `
FROM {ready} AS m FORCE INDEX ({name:seq})
WHERE m.lane = ? AND m.seq > ?
ORDER BY m.seq
LIMIT ?`

const readRoundSQL = `
-- Reads a window of the index on seq, and fetches only the wanted rows. The others come as
-- NULL, so that the caller can tell a full window. A floor of 0 saves planning a range.
SELECT m.seq, ` + keyBlocked + `,
    ` + readyPacked + `, m.lane
FROM {ready} AS w FORCE INDEX ({name:seq})
LEFT JOIN {ready} AS m FORCE INDEX (PRIMARY) ON m.lane = w.lane AND m.seq = IF(TRUE{filter}, w.seq, NULL)
WHERE ? = 0 OR w.seq > ?
ORDER BY w.seq
LIMIT ?`

const readyExceptSQL = `
-- Filters a window of ready's primary key, then fetches only the chosen rows.
SELECT ` + readyColumns + `
FROM (
    SELECT w.seq FROM (
        SELECT r.seq, r.key_hash FROM {ready} AS r FORCE INDEX (PRIMARY) WHERE r.lane = ? AND r.seq > ? ORDER BY r.seq LIMIT ?
    ) AS w
    WHERE w.seq > ?{filter}
    ORDER BY w.seq
    LIMIT ?
) AS f
STRAIGHT_JOIN {ready} AS m FORCE INDEX (PRIMARY) ON m.lane = ? AND m.seq = f.seq
ORDER BY f.seq`

// firstReady selects the first ready rows above a floor, one range of the index on seq.
const (
	firstReady     = `SELECT r.lane, r.seq ` + fromFirstReady
	fromFirstReady = `FROM {ready} AS r FORCE INDEX ({name:seq}) WHERE r.seq > ? ORDER BY r.seq LIMIT ?`
)

// bodyList lists the rows whose headers and, optionally, payload are read separately.
const bodyList = `JSON_TABLE(?, '$[*]' COLUMNS (place BIGINT PATH '$[0]', wanted INT PATH '$[1]')) AS n`

const readyBodiesSQL = `
SELECT n.place, r.headers, CASE WHEN n.wanted = 1 THEN r.payload END
FROM ` + bodyList + `
STRAIGHT_JOIN {ready} AS r FORCE INDEX (PRIMARY) ON r.lane = ? AND r.seq = n.place`

const parkedBodiesSQL = `
SELECT n.place, p.headers, CASE WHEN n.wanted = 1 THEN p.payload END
FROM ` + bodyList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.lane = ? AND p.pos = n.place`

// headColumns describes a retry, and says whether its key has held rows.
const headColumns = `p.pos, p.seq, p.key_hash,
    (SELECT 1 FROM {parked} AS h FORCE INDEX ({name:parked_key})
     WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 'held' LIMIT 1) IS NOT NULL,
    LENGTH(p.headers) + COALESCE(LENGTH(p.payload), 0)`

const dueHeadsSQL = `
-- Lists due retries, oldest first.
SELECT ` + headColumns + `
FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
WHERE p.lane = ? AND p.state = 'retry' AND p.available_at <= UTC_TIMESTAMP(6){filter}
ORDER BY p.available_at, p.pos
LIMIT ?`

const dueBarrierSQL = `
-- Lists the keys' blocking rows. A range of seq would pass the deleted rows of other keys.
SELECT b.key_hash, b.seq
FROM ` + keyList + `
STRAIGHT_JOIN {parked} AS b FORCE INDEX ({name:parked_blocked})
   ON b.blocking = 1 AND b.lane = ? AND b.key_hash = n.key_hash`

const dueHeldSQL = `
-- Lists a key's first held rows. UNION ALL joins one copy for each key.
(SELECT p.pos, p.seq, p.key_hash, 0, LENGTH(p.headers) + COALESCE(LENGTH(p.payload), 0)
 FROM {parked} AS p FORCE INDEX ({name:parked_key})
 WHERE p.lane = ? AND p.key_hash = ? AND p.state = 'held'
 ORDER BY p.seq
 LIMIT ?)`

const readParkedSQL = `
-- Returns rows in list order.
SELECT COALESCE(m.seq, 0), 0,
    ` + packed + `, TIMESTAMPDIFF(MICROSECOND, m.created_at, UTC_TIMESTAMP(6)), m.pos, m.attempts,
    TIMESTAMPDIFF(MICROSECOND, m.available_at, UTC_TIMESTAMP(6)), m.reason
FROM ` + posList + `
STRAIGHT_JOIN {parked} AS m FORCE INDEX (PRIMARY) ON m.pos = n.pos
ORDER BY n.nth`

// renewed is the SET clause that renews the lease in a settle. Like the relay, it counts the lease from before any lock
// wait. It keeps a later expiry from a renewal that got the lock first. An expiry more than two leases ahead means that
// the clock was set back, so it is replaced.
const renewed = `
SET lease_until = IF(lease_until BETWEEN UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND AND UTC_TIMESTAMP(6) + INTERVAL 2 * ? MICROSECOND,
        lease_until, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND),
    served_at = UTC_TIMESTAMP(6)`

const settleSQL = `
-- Fences a settle and renews the lease.
UPDATE {lane}` + renewed + `
WHERE lane = ? AND owner = ? AND epoch = ?`

const fenceRoundSQL = `
-- Locks the lane rows whose leases hold, and skips those that another session has locked.
SELECT lane FROM {lane} FORCE INDEX (PRIMARY)
WHERE TRUE{filter}
FOR UPDATE SKIP LOCKED`

// The statements below run after the fence, in its transaction, and use the primary key.

const renewRoundSQL = `
UPDATE {lane} FORCE INDEX (PRIMARY)` + renewed + `
WHERE TRUE{filter}`

// roundRefs is readyRefs for several lanes.
const roundRefs = `JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, lane INT PATH '$[0]', seq BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN {ready} AS r FORCE INDEX (PRIMARY) ON r.lane = n.lane AND r.seq = n.seq AND r.id = ` + nthID

var archiveRoundSQL = archiveReady + `
FROM ` + roundRefs + `
ORDER BY n.nth`

const deleteRoundSQL = `
DELETE r FROM ` + roundRefs

const keysOfReadySQL = `
SELECT DISTINCT r.key_hash
FROM ` + readyRefs + `
WHERE r.key_hash IS NOT NULL`

const keysOfParkedSQL = `
SELECT DISTINCT p.key_hash
FROM ` + parkedRefs + `
WHERE p.lane = ? AND p.key_hash IS NOT NULL`

// archiveReady begins each statement that archives ready rows.
var archiveReady = `
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome)
SELECT r.lane, r.seq, ` + contentOf(`r`) + `, 1, 'published'`

var archiveReadySQL = archiveReady + `
FROM ` + readyRefs + `
ORDER BY n.nth`

// archiveOneSQL and deleteOneSQL find one row by its full primary key, in half the time of
// a one-element list.
var archiveOneSQL = archiveReady + `
FROM {ready} AS r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

var archiveParkedSQL = `
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
SELECT p.lane, p.seq, ` + contentOf(`p`) + `,
    p.attempts + 1, 'published', p.reason
FROM ` + parkedRefs + `
WHERE p.lane = ?
ORDER BY n.nth`

var expireReadySQL = `
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
SELECT r.lane, r.seq, ` + contentOf(`r`) + `,
    0, 'discarded', '` + dialect.ExpiredReason + `'
FROM ` + readyRefs + `
ORDER BY n.nth`

var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `0x` + sqlstore.Hex(s) },
	Concat:    `CONCAT(%s, %s)`,
	Substring: `SUBSTRING(%s, %v, %v)`,
}

var expireParkedSQL = `
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
SELECT p.lane, p.seq, ` + contentOf(`p`) + `,
    p.attempts, 'discarded',` + reasons.Expired(`p.reason`) + `
FROM ` + parkedRefs + `
WHERE p.lane = ?
ORDER BY n.nth`

// failSQL and holdSQL set the column scheduled explicitly. If parked has a BEFORE INSERT trigger, MySQL computes the
// default before it has the row's values, and would mark every row as scheduled.
var failSQL = `
INSERT INTO {parked} (scheduled, lane, seq, ` + content + `,
    attempts, reason, blocking, state, available_at)
SELECT NULL, r.lane, r.seq, ` + contentOf(`r`) + `,
    f.attempts, UNHEX(f.reason), f.blocking = 1 AND r.key_hash IS NOT NULL,
    CASE WHEN f.dead = 1 THEN 'dead' ELSE 'retry' END,
    CASE WHEN f.dead = 0 THEN UTC_TIMESTAMP(6) + INTERVAL f.delay MICROSECOND END
FROM ` + failureList + `
STRAIGHT_JOIN {ready} AS r FORCE INDEX (PRIMARY) ON r.lane = ? AND r.seq = f.place AND r.id = UNHEX(f.id)
ORDER BY r.seq`

const failParkedSQL = `
UPDATE ` + failureList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = f.place AND p.id = UNHEX(f.id)
SET p.attempts = f.attempts, p.reason = UNHEX(f.reason), p.blocking = (f.blocking = 1 AND p.key_hash IS NOT NULL),
    p.state = CASE WHEN f.dead = 1 THEN 'dead' ELSE 'retry' END, p.parked_at = UTC_TIMESTAMP(6),
    p.available_at = CASE WHEN f.dead = 0 THEN UTC_TIMESTAMP(6) + INTERVAL f.delay MICROSECOND END
WHERE p.lane = ?`

var holdSQL = `
INSERT INTO {parked} (scheduled, lane, seq, ` + content + `, state)
SELECT NULL, r.lane, r.seq, ` + contentOf(`r`) + `, 'held'
FROM ` + readyRefs + `
ORDER BY r.seq`

// before5 rewrites failSQL or holdSQL for a schema without the column scheduled.
var before5 = strings.NewReplacer("(scheduled, ", "(", "SELECT NULL, ", "SELECT ").Replace

const deleteReadySQL = `
DELETE r FROM ` + readyRefs

const deleteOneSQL = `
DELETE FROM {ready} WHERE lane = ? AND seq = ? AND id = ?`

// These statements settle a range of a lane; see moveRange. None reads beyond the range's last row, because the next
// row may be a producer's uncommitted one.

const readyRange = `
FROM {ready} AS r FORCE INDEX (PRIMARY)
WHERE r.lane = ? AND r.seq BETWEEN ? AND ?
ORDER BY r.seq
LIMIT ?`

const lockRangeSQL = `
-- Fails at a row that is not committed.
SELECT r.seq, r.id` + readyRange + `
FOR UPDATE NOWAIT`

var archiveRangeSQL = archiveReady + readyRange

const deleteRangeSQL = `
-- Leaves the last row, because the server locks the one that ends a range. If its statistics
-- show an empty table, MySQL would scan and lock all of it. The hint makes that an error.
DELETE /*+ SET_VAR(sql_safe_updates = 1) */ r FROM {ready} AS r FORCE INDEX (PRIMARY)
WHERE r.lane = ? AND r.seq >= ? AND r.seq < ?`

// demoteSQL and promoteSQL, in this order, make the first row of each key its head. They
// run under the lane row's lock whenever a key's parked rows change. DISTINCT materializes
// the subquery, which could not otherwise read the table being updated.

const demoteSQL = `
-- Holds a blocking retry if its key has an older blocking or held row.
UPDATE (
    SELECT DISTINCT b.pos
    FROM ` + keyList + `
    STRAIGHT_JOIN {parked} AS b FORCE INDEX ({name:parked_blocked})
       ON b.blocking = 1 AND b.lane = ? AND b.key_hash = n.key_hash
    WHERE b.state = 'retry'
      AND ((SELECT o.seq FROM {parked} AS o FORCE INDEX ({name:parked_blocked})
            WHERE o.blocking = 1 AND o.lane = b.lane AND o.key_hash = b.key_hash ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) < b.seq
        OR (SELECT o.seq FROM {parked} AS o FORCE INDEX ({name:parked_key})
            WHERE o.lane = b.lane AND o.key_hash = b.key_hash AND o.state = 'held' ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) < b.seq)
) AS d
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = d.pos
SET p.state = 'held', p.blocking = 0, p.available_at = NULL`

const promoteSQL = `
-- Makes the listed held rows heads, unless a blocking row precedes them.
UPDATE (
    SELECT DISTINCT h.pos
    FROM ` + posList + `
    STRAIGHT_JOIN {parked} AS h FORCE INDEX (PRIMARY) ON h.pos = n.pos
    WHERE COALESCE((SELECT o.seq FROM {parked} AS o FORCE INDEX ({name:parked_blocked})
                    WHERE o.blocking = 1 AND o.lane = h.lane AND o.key_hash = h.key_hash
                    ORDER BY o.lane, o.key_hash, o.seq LIMIT 1) > h.seq, 1) = 1
) AS d
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = d.pos
SET p.state = 'retry', p.blocking = 1, p.available_at = UTC_TIMESTAMP(6)`

const firstHeldSQL = `
-- Finds each key's first held row, or 0. Within an UPDATE, this would lock each deleted row that it passes.
SELECT COALESCE((SELECT o.pos FROM {parked} AS o FORCE INDEX ({name:parked_key})
    WHERE o.lane = ? AND o.key_hash = n.key_hash AND o.state = 'held' ORDER BY o.lane, o.key_hash, o.seq LIMIT 1), 0)
FROM ` + keyList

// countParked counts the parked rows of a state along parked_due_at, lane by lane, up
// to the limit.
const countParked = `(SELECT COUNT(*) FROM (
        SELECT 1 FROM {lane} AS l STRAIGHT_JOIN {parked} AS p FORCE INDEX ({name:parked_due_at})
        ON p.lane = l.lane AND p.state = `

// countRetries is like countParked, for a range of retries. {each lane} stands for the list of lanes.
const countRetries = `(SELECT COUNT(*) FROM (
        SELECT 1 FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
        WHERE p.lane IN ({each lane}) AND p.state = 'retry' AND p.available_at `

const statsSQL = `
-- Each count uses an index and stops at the limit.
SELECT
    (SELECT COUNT(*) FROM (SELECT 1 FROM {ready} AS r LIMIT ?) AS c),
    ` + countParked + `'scheduled' LIMIT ?) AS c),
    ` + countRetries + `< ` + firstShelf + ` LIMIT ?) AS c),
    ` + countParked + `'held' LIMIT ?) AS c),
    ` + countParked + `'dead' LIMIT ?) AS c),
    (SELECT COUNT(*) FROM (
        SELECT DISTINCT p.lane, p.key_hash FROM {parked} AS p FORCE INDEX ({name:parked_blocked})
        WHERE p.blocking = 1 LIMIT ?) AS c),
    (SELECT COALESCE(GREATEST(0,
        COALESCE(MAX(TIMESTAMPDIFF(MICROSECOND, (
            SELECT r.ready_at FROM {ready} AS r FORCE INDEX (PRIMARY)
            WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT 1), UTC_TIMESTAMP(6))), 0),
        COALESCE(MAX(TIMESTAMPDIFF(MICROSECOND, (
            SELECT p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
            WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1), UTC_TIMESTAMP(6))), 0)), 0)
     FROM {lane} AS l),
    (SELECT COUNT(*) FROM {lane} WHERE owner <> '' AND lease_until > UTC_TIMESTAMP(6)),
    (SELECT COUNT(*) FROM {lane} WHERE owner <> '' AND lease_until <= UTC_TIMESTAMP(6)),
    (SELECT COUNT(*) FROM {lane}),
    ` + countRetries + `>= ` + firstShelf + ` LIMIT ?) AS c)`

// In the operators' statements, {filter} stands for the conditions of a [dialect.Filter];
// see [sqlstore.Filtered].

// parkedColumns selects a parked row.
var parkedColumns = `COALESCE(p.seq, 0), p.pos, p.attempts, p.lane, p.id, ` + envelopeOf(`p`) + `,
    p.payload, p.headers,
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, p.created_at), COALESCE(p.revision, 0), p.replay,
    TIMESTAMPDIFF(MICROSECOND, p.created_at, UTC_TIMESTAMP(6)), 0`

var parkedSQL = `
-- Uses the primary key, or an index that suits the filter.
SELECT ` + parkedColumns + `,
    p.state, p.blocking, COALESCE(p.reason, ''),
    TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), p.available_at),
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, p.parked_at)
FROM {parked} AS p
WHERE p.pos > ?{filter}
ORDER BY p.pos
LIMIT ?`

// requeueable matches the rows that Requeue changes. A message that was never ready is
// scheduled again, and an id can be scheduled only once.
const requeueable = `
      AND (p.state = 'dead' OR (p.state IN ('scheduled', 'retry') AND p.available_at > UTC_TIMESTAMP(6)))
      AND (p.seq IS NOT NULL OR p.state = 'scheduled' OR (
        SELECT 1 FROM {parked} AS o FORCE INDEX ({name:parked_id})
        WHERE o.id = p.id AND o.seq IS NULL AND (o.state = 'scheduled' OR o.pos < p.pos) LIMIT 1) IS NULL)`

const requeueLanesSQL = `
-- Lists the lanes with rows to requeue. Locks nothing.
SELECT l.lane FROM {lane} AS l
WHERE (SELECT 1 FROM {parked} AS p WHERE p.lane = l.lane` + requeueable + `{filter} LIMIT 1) IS NOT NULL
ORDER BY l.lane`

const discardLanesSQL = `
-- Lists the lanes with rows to discard. Locks nothing.
SELECT l.lane FROM {lane} AS l
WHERE (SELECT 1 FROM {parked} AS p WHERE p.lane = l.lane{filter} LIMIT 1) IS NOT NULL
ORDER BY l.lane`

const lockLaneSQL = `
-- Locks the lane row by changing it. A cluster's nodes share writes, but not locks.
-- Operators may update only this column.
UPDATE {lane} SET owner = CONCAT('+', owner) WHERE lane = ?`

const keepOwnerSQL = `
-- Undoes the change of lockLane. The row stays locked and written.
UPDATE {lane} SET owner = SUBSTRING(owner, 2) WHERE lane = ?`

const chooseRequeueSQL = `
-- Sorts by seq, so the limit cuts off only a key's newest rows.
SELECT p.pos, p.id, p.seq IS NOT NULL, p.key_hash, p.state = 'dead'
FROM {parked} AS p
WHERE p.lane = ?` + requeueable + `{filter}
ORDER BY p.seq IS NULL, p.seq, p.pos
LIMIT ?`

const chooseDiscardSQL = `
-- Sorts like chooseRequeue.
SELECT p.pos, p.id, p.seq IS NOT NULL, p.key_hash, p.state = 'dead'
FROM {parked} AS p
WHERE p.lane = ?{filter}
ORDER BY p.seq IS NULL, p.seq, p.pos
LIMIT ?`

const editSQL = `
-- By parked's primary key, under the lane row's lock.
UPDATE {parked} SET headers = ?, payload = ? WHERE pos = ?`

// The steps of Requeue run under the lane row's lock, by parked's primary key.

const requeueWaitingSQL = `
UPDATE ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.available_at = UTC_TIMESTAMP(6)`

const requeueUnplacedSQL = `
UPDATE ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'scheduled', p.available_at = UTC_TIMESTAMP(6), p.attempts = 0`

const requeueKeylessSQL = `
UPDATE ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'retry', p.available_at = UTC_TIMESTAMP(6), p.attempts = 0`

const requeueKeyedSQL = `
-- Holds the rows until demote and promote choose each key's head.
UPDATE ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
SET p.state = 'held', p.blocking = 0, p.available_at = NULL, p.attempts = 0`

var discardSQL = `
-- Runs under the lane row's lock.
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome, reason)
SELECT p.lane, p.seq, ` + contentOf(`p`) + `,
    p.attempts, 'discarded',
    CASE WHEN p.state = 'scheduled' THEN CONCAT('` + frozen.DueMark + `', TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, p.available_at)) ELSE p.reason END
FROM ` + posList + `
STRAIGHT_JOIN {parked} AS p FORCE INDEX (PRIMARY) ON p.pos = n.pos
WHERE p.lane = ?
ORDER BY n.nth`

const findReadySQL = `
-- Uses the primary key, or the index on id. Locks nothing.
SELECT r.seq, r.id FROM {ready} AS r FORCE INDEX (PRIMARY, {name:id})
WHERE r.lane = ? AND r.seq > ?{filter}
ORDER BY r.seq
LIMIT ?`

var discardReadySQL = `
-- Runs under the lane row's lock.
INSERT INTO {done} (lane, seq, ` + content + `, attempts, outcome)
SELECT r.lane, r.seq, ` + contentOf(`r`) + `, 0, 'discarded'
FROM ` + readyRefs + `
ORDER BY n.nth`

const clockSQL = `
-- Returns the server's time in Unix microseconds.
SELECT TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, UTC_TIMESTAMP(6))`

const chooseReplaySQL = `
-- Chooses only the newest row of each id, so a message is replayed once. Skips ids that
-- were done again after the replay began.
SELECT TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, d.done_at), d.pos,
    (SELECT 1 FROM {ready} AS r FORCE INDEX ({name:id}) WHERE r.id = d.id LIMIT 1) IS NOT NULL
 OR (SELECT 1 FROM {parked} AS p FORCE INDEX ({name:parked_id}) WHERE p.id = d.id LIMIT 1) IS NOT NULL
FROM {done} AS d
WHERE d.done_at >= ` + epoch + ` + INTERVAL ? MICROSECOND
  AND (d.done_at > ` + epoch + ` + INTERVAL ? MICROSECOND OR d.pos > ?)
  AND d.done_at < ` + epoch + ` + INTERVAL ? MICROSECOND
  AND (SELECT 1 FROM {done} AS n FORCE INDEX ({name:done_id})
    WHERE n.id = d.id AND (n.done_at > d.done_at OR n.done_at = d.done_at AND n.pos > d.pos)
      AND (n.done_at < ` + epoch + ` + INTERVAL ? MICROSECOND OR n.done_at >= ` + epoch + ` + INTERVAL ? MICROSECOND)
    LIMIT 1) IS NULL{filter}
ORDER BY d.done_at, d.pos
LIMIT ?`

// doneList lists done rows by primary key, which also selects the partition.
const doneList = `JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, done_at BIGINT PATH '$[0]', pos BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN {done} AS d FORCE INDEX (PRIMARY) ON d.done_at = ` + epoch + ` + INTERVAL n.done_at MICROSECOND AND d.pos = n.pos`

var replaySQL = `
-- Inserts like a producer and locks no lane. The replay count exceeds that of every done
-- row with this id, so each replay is distinct.
INSERT INTO {ready} (lane, ` + content + `)
SELECT d.lane, d.id, ` + envelopeOf(`d`) + `, d.payload, d.headers, d.created_at, d.revision,
    1 + (SELECT MAX(o.replay) FROM {done} AS o FORCE INDEX ({name:done_id}) WHERE o.id = d.id)
FROM ` + doneList + `
ORDER BY n.nth`

// farAhead is a fixed future time. A purge reads each done time as its distance from farAhead, and sends only such
// values back to the server. In this form they cannot be mistaken for a clock reading.
const farAhead = `TIMESTAMP'2100-01-01 00:00:00'`

const choosePurgeSQL = `
-- Locks the oldest done rows.
SELECT TIMESTAMPDIFF(MICROSECOND, d.done_at, ` + farAhead + `), d.pos FROM {done} AS d FORCE INDEX (PRIMARY)
WHERE d.done_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND
ORDER BY d.done_at, d.pos
LIMIT ?
FOR UPDATE SKIP LOCKED`

const purgeSQL = `
-- Deletes the locked rows by their full key, because pos may repeat after partitioning.
DELETE d FROM JSON_TABLE(?, '$[*]' COLUMNS (before_then BIGINT PATH '$[0]', pos BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN {done} AS d FORCE INDEX (PRIMARY) ON d.done_at = ` + farAhead + ` - INTERVAL n.before_then MICROSECOND AND d.pos = n.pos`

const purgeableSQL = `
-- Counts the oldest done rows, up to the limit.
SELECT COUNT(*) FROM (
    SELECT 1 FROM {done} AS d FORCE INDEX (PRIMARY)
    WHERE d.done_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND
    LIMIT ?) AS c`

const purgeDueSQL = `
-- A future time means that the clock was set back, or that this statement waited for the lock.
SELECT one FROM {meta}
WHERE one = 1 AND (purge_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND OR purge_at > UTC_TIMESTAMP(6))
FOR UPDATE`

const claimPurgeSQL = `
-- Runs while purgeDue holds the lock.
UPDATE {meta} SET purge_at = UTC_TIMESTAMP(6) WHERE one = 1`

const recordSQL = `
-- Waits for any open transaction that inserted the same key. INSERT IGNORE would truncate
-- long values.
INSERT INTO {inbox} (consumer, message_id) VALUES (?, ?)`

const verifySQL = `
-- Selects 1 if the witness holds. The list of ids follows.
SELECT (? = 0 OR EXISTS (SELECT 1 FROM {lane} WHERE lane = ? AND owner = ? AND epoch = ?)) AND COUNT(*) = ?
FROM {inbox} FORCE INDEX (PRIMARY) WHERE consumer = ? AND message_id IN `

const forgetOneSQL = `
DELETE FROM {inbox} WHERE consumer = ? AND message_id = ?`

const recordedSQL = `
SELECT COUNT(*) FROM {inbox} WHERE consumer = ? AND message_id = ?`

// recordedOfSQL continues with a list of ids.
const recordedOfSQL = `
SELECT message_id FROM {inbox} FORCE INDEX (PRIMARY) WHERE consumer = ? AND message_id IN `

const choosePurgeInboxSQL = `
-- Locks the oldest inbox rows.
SELECT i.consumer, i.message_id FROM {inbox} AS i FORCE INDEX ({name:inbox_recorded_at})
WHERE i.recorded_at <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND
ORDER BY i.recorded_at
LIMIT ?
FOR UPDATE SKIP LOCKED`

const purgeInboxSQL = `
-- Deletes the locked rows.
DELETE i FROM JSON_TABLE(?, '$[*]' COLUMNS (consumer VARCHAR(1024) PATH '$[0]', message_id VARCHAR(4096) PATH '$[1]')) AS n
STRAIGHT_JOIN {inbox} AS i FORCE INDEX (PRIMARY)
   ON i.consumer = UNHEX(n.consumer) AND i.message_id = UNHEX(n.message_id)`

// The audit log and the views.

const writeAuditSQL = `
INSERT INTO {audit} (id, ended, who, action, selection, why, changed, failure) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`

const auditSQL = `
-- Lists actions, newest first, each with its result.
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, b.written_at),
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, e.written_at), COALESCE(e.changed, 0), COALESCE(e.failure, '')
FROM {audit} AS b FORCE INDEX (PRIMARY)
LEFT JOIN {audit} AS e FORCE INDEX ({name:audit_id}) ON e.id = b.id AND e.ended = 1
WHERE b.pos < ? AND b.ended = 0
ORDER BY b.pos DESC
LIMIT ?`

const viewLanesSQL = `
SELECT lane, owner, epoch, TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), lease_until),
    CASE WHEN served_at > ` + epoch + ` THEN TIMESTAMPDIFF(MICROSECOND, served_at, UTC_TIMESTAMP(6)) END
FROM {lane}
ORDER BY lane`

const viewDoneSQL = `
-- Lists the newest done rows.
SELECT pos, TIMESTAMPDIFF(MICROSECOND, done_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, created_at, done_at),
    outcome = 'published' AND replay = 0
FROM {done} FORCE INDEX (PRIMARY)
ORDER BY done_at DESC, pos DESC
LIMIT ?`

const viewReasonsSQL = `
-- Lists the newest parked rows.
SELECT state, topic, COALESCE(reason, '')
FROM {parked} FORCE INDEX (PRIMARY)
ORDER BY pos DESC
LIMIT ?`

// waitSince is the start of a retry's wait. A replay keeps the created_at of the original.
const waitSince = `CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END`

const waitingLanesSQL = `
-- Like poll, but covers all lanes, and all retries that are not shelved.
SELECT l.lane FROM {lane} AS l
WHERE ` + readySomeSQL + ` IS NOT NULL
   OR (SELECT p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
       WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) < ` + firstShelf + `
   OR ` + dueSQL

const laneWaitsSQL = `
-- Reads a lane's first rows. MariaDB has no lateral join that would do this for all lanes.
SELECT w.topic, w.state, TIMESTAMPDIFF(MICROSECOND, MIN(w.since), UTC_TIMESTAMP(6))
FROM (
    (SELECT r.topic, 'ready' AS state, r.ready_at AS since FROM {ready} AS r FORCE INDEX (PRIMARY)
     WHERE r.lane = ? ORDER BY r.seq LIMIT ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT p.topic, 'ready', p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
     WHERE p.lane = ? AND p.state = 'scheduled' AND p.available_at <= UTC_TIMESTAMP(6)
     ORDER BY p.available_at LIMIT ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT p.topic, 'retry', ` + waitSince + ` FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
     WHERE p.lane = ? AND p.state = 'retry' AND p.available_at < ` + firstShelf + `
     ORDER BY p.available_at LIMIT ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT p.topic, 'retry', ` + waitSince + ` FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
     WHERE p.lane = ? AND p.state = 'retry' AND p.available_at < ` + firstShelf + `
     ORDER BY p.available_at DESC LIMIT ` + sqlstore.WaitRows + `)
) AS w
GROUP BY w.topic, w.state`

const firstWaitsSQL = `
-- Reads the first parked rows.
SELECT w.topic, 'retry', TIMESTAMPDIFF(MICROSECOND, MIN(w.since), UTC_TIMESTAMP(6))
FROM (
    SELECT p.topic, p.state, p.available_at, ` + waitSince + ` AS since FROM {parked} AS p FORCE INDEX (PRIMARY)
    ORDER BY p.pos LIMIT ` + sqlstore.WaitParked + `
) AS w
WHERE w.state = 'retry' AND w.available_at < ` + firstShelf + `
GROUP BY w.topic`

const viewMessageSQL = `
-- Looks the id up in all three tables.
SELECT 'ready', lane, seq, topic, {key}, type, 0, replay, '',
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, ready_at, UTC_TIMESTAMP(6)), NULL,
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, created_at)
FROM {ready} FORCE INDEX ({name:id}) WHERE id = ?
UNION ALL
SELECT state, lane, COALESCE(seq, 0), topic, {key}, type, attempts, replay, COALESCE(reason, ''),
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, parked_at, UTC_TIMESTAMP(6)),
    TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), available_at),
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, created_at)
FROM {parked} FORCE INDEX ({name:parked_id}) WHERE id = ?
UNION ALL
SELECT outcome, lane, COALESCE(seq, 0), topic, {key}, type, attempts, replay, COALESCE(reason, ''),
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, done_at, UTC_TIMESTAMP(6)), NULL,
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, created_at)
FROM {done} FORCE INDEX ({name:done_id}) WHERE id = ?`

const selectContent = `
SELECT content_type, headers, COALESCE(LENGTH(payload), 0), CASE WHEN ? = 1 THEN payload END`

const readyContentSQL = selectContent + `
FROM {ready} FORCE INDEX ({name:id}) WHERE id = ?`

const parkedContentSQL = selectContent + `
FROM {parked} FORCE INDEX ({name:parked_id}) WHERE id = ? ORDER BY pos DESC LIMIT 1`

const doneContentSQL = selectContent + `
FROM {done} FORCE INDEX ({name:done_id}) WHERE id = ? ORDER BY done_at DESC, pos DESC LIMIT 1`

// The roster has one row for each running relay.

const announceSQL = `
INSERT INTO {relay} (owner, seen_at, expires_at) VALUES (?, UTC_TIMESTAMP(6), UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND)
ON DUPLICATE KEY UPDATE seen_at = UTC_TIMESTAMP(6), expires_at = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND`

const expiredRelaysSQL = `
SELECT owner FROM {relay} WHERE expires_at <= UTC_TIMESTAMP(6) FOR UPDATE SKIP LOCKED`

const withdrawSQL = `
DELETE FROM {relay} WHERE owner = ?`

const relaysSQL = `
SELECT owner, GREATEST(0, TIMESTAMPDIFF(MICROSECOND, seen_at, UTC_TIMESTAMP(6)))
FROM {relay} WHERE expires_at > UTC_TIMESTAMP(6)`

// Each receiver has one row with its last report.

const reportSQL = `
INSERT INTO {receiver} (owner, report, seen_at) VALUES (?, ?, UTC_TIMESTAMP(6))
ON DUPLICATE KEY UPDATE report = ?, seen_at = UTC_TIMESTAMP(6)`

const oldReportsSQL = `
SELECT owner FROM {receiver} WHERE seen_at < UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND FOR UPDATE SKIP LOCKED`

const deleteReportSQL = `
DELETE FROM {receiver} WHERE owner = ?`

const reportsSQL = `
SELECT owner, report, GREATEST(0, TIMESTAMPDIFF(MICROSECOND, seen_at, UTC_TIMESTAMP(6))) FROM {receiver}`

// Controls. An entry's number changes with every write, so clientFoundRows has no effect.

const entriesSQL = `
SELECT kind, name, number, value FROM {control} WHERE kind = ?`

const insertEntrySQL = `
INSERT INTO {control} (kind, name, number, value) VALUES (?, ?, ?, ?)`

const changeEntrySQL = `
UPDATE {control} SET number = ?, value = ? WHERE kind = ? AND name = ? AND number = ?`

const swapAllSQL = `
-- Locks in the order of the list. Every row that it finds changes, so clientFoundRows does not alter the count.
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (
    name VARCHAR(256) PATH '$[0]', old_number BIGINT PATH '$[1]', number BIGINT PATH '$[2]', value VARCHAR(4000) PATH '$[3]')) AS n
STRAIGHT_JOIN {control} AS c FORCE INDEX (PRIMARY) ON c.kind = ? AND c.name = UNHEX(n.name)
SET c.number = n.number, c.value = UNHEX(n.value)
WHERE c.number = n.old_number`

const deleteEntrySQL = `
DELETE FROM {control} WHERE kind = ? AND name = ? AND number = ?`

// firstShelvedSQL finds a lane's first row at or after a shelf. It is a format for [store.eachLane].
const firstShelvedSQL = `(SELECT p.lane, p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
    WHERE p.lane = %d AND p.state = 'retry' AND p.available_at >= ` + firstShelf + ` + INTERVAL %d MICROSECOND AND ` + uncovered + `
    ORDER BY p.available_at LIMIT 1)`

// shelvesSQL is a format that takes firstShelvedSQL for each lane.
const shelvesSQL = `
SELECT l.lane, l.epoch, l.owner <> '', ` + freeSQL + `, TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, o.available_at)
FROM (
%s
) AS o
STRAIGHT_JOIN {lane} AS l ON l.lane = o.lane
ORDER BY l.lane`

// firstOfShelf selects the first rows of a shelf.
const firstOfShelf = `
FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
WHERE p.lane = ? AND p.state = 'retry' AND ` + uncovered + `
  AND p.available_at >= ` + firstShelf + ` + INTERVAL ? MICROSECOND AND p.available_at < ` + firstShelf + ` + INTERVAL ? MICROSECOND
ORDER BY p.available_at, p.pos
LIMIT ?`

const shelfHeadsSQL = `
SELECT ` + headColumns + firstOfShelf

const unshelveSQL = `
-- Lists the first rows of a shelf after the fence. requeueWaiting then makes them due.
SELECT p.pos` + firstOfShelf

// migrateLock admits one migration per server. It belongs to the session, so it survives
// DDL's implicit commits.
const (
	takeMigrateLockSQL = `SELECT GET_LOCK('outbox_migrate', ?)`
	dropMigrateLockSQL = `DO RELEASE_LOCK('outbox_migrate')`
)

// eachTable has a placeholder for each name in [sqlstore.TableNames].
const eachTable = `(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`

const tablesSQL = `
-- Lists the outbox tables that exist.
SELECT table_name, COALESCE(engine, '') FROM information_schema.tables
WHERE table_schema = COALESCE(?, DATABASE()) AND table_name IN ` + eachTable

const indexesSQL = `
-- Lists the indexes of the outbox tables.
SELECT DISTINCT table_name, index_name FROM information_schema.statistics
WHERE table_schema = COALESCE(?, DATABASE()) AND table_name IN ` + eachTable

const partitionsSQL = `
-- Lists a table's range partitions in order, with their upper bounds. The last may be
-- unbounded.
SELECT partition_name, COALESCE(partition_description, ''),
    CASE WHEN partition_description = 'MAXVALUE' THEN 0
         ELSE CAST(TRIM(BOTH '''' FROM partition_description) AS DATETIME(6)) <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND END,
    CASE WHEN partition_description = 'MAXVALUE' THEN 0
         ELSE DATEDIFF(CAST(TRIM(BOTH '''' FROM partition_description) AS DATETIME(6)), UTC_DATE()) END
FROM information_schema.partitions
WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND partition_method = 'RANGE COLUMNS'
  AND REPLACE(partition_expression, CHAR(96), '') = 'done_at'
ORDER BY partition_ordinal_position`

const dayNamesSQL = `
-- Returns the partition name and upper bound for a day, counted from today.
SELECT DATE_FORMAT(UTC_DATE() + INTERVAL ? DAY, 'p%Y%m%d'), DATE_FORMAT(UTC_DATE() + INTERVAL ? DAY + INTERVAL 1 DAY, '%Y-%m-%d')`

const tableExistsSQL = `
SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ?`

const schemaExistsSQL = `
SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = ?`

const createSchemaSQL = `CREATE DATABASE IF NOT EXISTS {schema}`

const sessionSQL = `SELECT VERSION(), CURRENT_USER(), DATABASE(), @@lower_case_table_names`

const metaSQL = `
-- If the table has no column step or outbox_id yet, the name resolves to the outer one.
SELECT m.version, m.lanes, COALESCE((SELECT step FROM {meta} AS i LIMIT 1), 0), (SELECT outbox_id FROM {meta} AS i LIMIT 1)
FROM (SELECT version, lanes, 0 AS step, '' AS outbox_id FROM {meta} LIMIT 1) AS m`

// untouchedMetaSQL reports whether meta is as step 4 left it: nobody has added a column, an index,
// a constraint, a trigger or a reference to it.
const untouchedMetaSQL = `
SELECT (SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = ? AND table_name = ?) = 5
    AND (SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = ? AND table_name = ?) = 1
    AND NOT EXISTS (SELECT 1 FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?)
    AND NOT EXISTS (SELECT 1 FROM information_schema.referential_constraints WHERE unique_constraint_schema = ? AND referenced_table_name = ?)
    AND NOT EXISTS (SELECT 1 FROM information_schema.table_constraints WHERE table_schema = ? AND table_name = ? AND constraint_name NOT IN ('PRIMARY', ?))`

const setIDSQL = `
UPDATE {meta} SET outbox_id = ? WHERE one = 1`

const lastPosSQL = `
SELECT COALESCE(MAX(pos), 0) FROM {parked}`

const nthPosSQL = `
SELECT pos FROM {parked} FORCE INDEX (PRIMARY) WHERE pos > ? ORDER BY pos LIMIT ?, 1`

const foreignKeysSQL = `
SELECT DISTINCT constraint_name, table_name, referenced_table_name FROM information_schema.key_column_usage
WHERE referenced_table_schema = COALESCE(?, DATABASE()) AND referenced_table_name IN ` + eachTable + `
  AND table_schema = ?
ORDER BY 2, 1`

const highestSeqSQL = `
-- Samples the newest parked rows, the heads of blocked keys (the newest may all be
-- scheduled and have no seq), and the newest done rows.
SELECT COALESCE(MAX(n.seq), 0), COALESCE(MAX(n.parked), 0) FROM (
    (SELECT seq, seq AS parked FROM {parked} FORCE INDEX (PRIMARY) ORDER BY pos DESC LIMIT ?)
    UNION ALL (SELECT seq, seq FROM {parked} FORCE INDEX ({name:parked_blocked}) WHERE blocking = 1 LIMIT ?)
    UNION ALL (SELECT seq, 0 FROM {done} FORCE INDEX (PRIMARY) ORDER BY done_at DESC, pos DESC LIMIT ?)
) AS n`

const raiseCounterSQL = `
-- Always rolled back.
INSERT INTO {ready} (lane, seq, id, topic, type) VALUES (0, ?, ?, 'counter', 'counter')`

const renumberSQL = `
-- Uses the index on seq. At READ COMMITTED, a table scan would skip uncommitted rows.
UPDATE {ready} FORCE INDEX ({name:seq}) SET seq = seq + ? WHERE seq < ?`

const restoreLanesSQL = `
-- Joins two digits, because the servers stop a recursion after 1,000 rounds. Epochs start
-- at the clock, so no earlier lease passes the fence.
INSERT INTO {lane} (lane, epoch)
WITH RECURSIVE digit (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM digit WHERE n < 31)
SELECT a.n * 32 + b.n, TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, UTC_TIMESTAMP(6)) DIV 1000
FROM digit AS a CROSS JOIN digit AS b
WHERE a.n * 32 + b.n < {lanes} AND NOT EXISTS (SELECT 1 FROM {lane} AS l WHERE l.lane = a.n * 32 + b.n)`

const restoreMetaSQL = `
INSERT INTO {meta} (version, lanes) VALUES (?, {lanes})`

const restoreStepSQL = `
UPDATE {meta} SET step = ? WHERE one = 1`

const variablesSQL = `
-- Reads server and session settings. Some servers lack some of them.
SHOW VARIABLES WHERE variable_name IN ('sql_mode', 'read_only', 'super_read_only', 'transaction_read_only', 'tx_read_only',
    'sql_safe_updates', 'innodb_read_only', 'innodb_flush_log_at_trx_commit', 'log_bin', 'binlog_format')`

const lanesSQL = `
-- Counts the lane rows inside and outside the valid range.
SELECT COALESCE(SUM(lane BETWEEN 0 AND ? - 1), 0), COALESCE(SUM(lane NOT BETWEEN 0 AND ? - 1), 0) FROM {lane}`

// statements holds the SQL rendered for one set of tables. Each field is named after its
// constant.
type statements struct {
	poll, look, readyAbove, newest                             string
	pending, lease                                             string
	claim, own, fence, extend, release, end                    string
	insert, schedule                                           string
	dueScheduled, surface, surfacedTwice, deleteParked         string
	readyCount, ready, readyFew                                string
	readyBodies, parkedBodies                                  string
	dueBarrier, shelfHeads, dueHeld, readParked                string
	settle, keysOfReady, keysOfParked                          string
	archiveReady, archiveOne, archiveParked                    string
	archiveRound, deleteRound                                  string
	lockRange, archiveRange, deleteRange                       string
	fail, failParked, hold                                     string
	deleteReady, deleteOne, demote, firstHeld, promote         string
	stats, lockLane, keepOwner                                 string
	edit                                                       string
	requeueWaiting, requeueUnplaced                            string
	requeueKeyless, requeueKeyed, discard, discardReady        string
	replay, choosePurge, purge, purgeable                      string
	purgeDue, claimPurge                                       string
	record, recorded, recordedOf, choosePurgeInbox, purgeInbox string
	verify, forgetOne                                          string
	nextRevision, beginRevision, givenRevision                 string
	giveBack, lastRevision, revised                            string
	beginProgress, advance, lastProgress                       string
	progress, setProgress                                      string
	writeAudit, audit, viewLanes, viewDone, viewReasons        string
	viewMessage, waitingLanes, laneWaits, firstWaits           string
	readyContent, parkedContent, doneContent                   string
	announce, expiredRelays, withdraw, relays                  string
	report, oldReports, deleteReport, reports                  string
	stampedPoll, stampedLook                                   string
	findScheduled, cancelAt, trySchedule, cancel               string
	lockScheduled, expireReady, expireParked, unshelve         string
	entries, insertEntry, changeEntry, deleteEntry, swapAll    string
	highestSeq, raiseCounter, renumber                         string
	markScheduled, lastPos, nthPos                             string
	failBefore5, holdBefore5                                   string
	restoreLanes, restoreMeta, restoreStep, setID              string
	createSchema, meta, lanes                                  string
	readRound, fenceRound, renewRound, readyExcept, dueHeads   sqlstore.Filtered
	parked, requeueLanes, discardLanes, findReady              sqlstore.Filtered
	chooseRequeue, chooseDiscard, chooseReplay                 sqlstore.Filtered
}

func render(t dialect.Tables) statements {
	x := func(text string) string { return expand(text, t) }
	f := func(text string) sqlstore.Filtered { return sqlstore.Split(text, x) }
	return statements{
		poll: x(pollSQL), look: x(lookSQL), readyAbove: x(readyAboveSQL), newest: x(newestSQL),
		pending: x(pendingSQL), lease: x(leaseSQL), claim: x(claimSQL), own: x(ownSQL),
		fence: x(fenceSQL), extend: x(extendSQL), release: x(releaseSQL), end: x(endSQL),
		insert: x(insertSQL), schedule: x(scheduleSQL),
		dueScheduled: x(dueScheduledSQL), surface: x(surfaceSQL), surfacedTwice: x(surfacedTwiceSQL), deleteParked: x(deleteParkedSQL),
		readyCount: x(readyCountSQL), ready: x(readySQL), readyFew: x(readyFewSQL), readyBodies: x(readyBodiesSQL), parkedBodies: x(parkedBodiesSQL),
		readyExcept: f(readyExceptSQL), dueHeads: f(dueHeadsSQL), dueBarrier: x(dueBarrierSQL), shelfHeads: x(shelfHeadsSQL), dueHeld: x(dueHeldSQL), readParked: x(readParkedSQL),
		settle: x(settleSQL), keysOfReady: x(keysOfReadySQL), keysOfParked: x(keysOfParkedSQL),
		archiveReady: x(archiveReadySQL), archiveOne: x(archiveOneSQL), archiveParked: x(archiveParkedSQL), fail: x(failSQL), failParked: x(failParkedSQL), hold: x(holdSQL),
		readRound: f(readRoundSQL), fenceRound: f(fenceRoundSQL), renewRound: f(renewRoundSQL), archiveRound: x(archiveRoundSQL), deleteRound: x(deleteRoundSQL),
		lockRange: x(lockRangeSQL), archiveRange: x(archiveRangeSQL), deleteRange: x(deleteRangeSQL),
		deleteReady: x(deleteReadySQL), deleteOne: x(deleteOneSQL), demote: x(demoteSQL), firstHeld: x(firstHeldSQL), promote: x(promoteSQL),
		stats: x(strings.ReplaceAll(statsSQL, "{each lane}", sqlstore.LaneList(t.Lanes))), lockLane: x(lockLaneSQL), keepOwner: x(keepOwnerSQL),
		edit:           x(editSQL),
		requeueWaiting: x(requeueWaitingSQL), requeueUnplaced: x(requeueUnplacedSQL),
		requeueKeyless: x(requeueKeylessSQL), requeueKeyed: x(requeueKeyedSQL), discard: x(discardSQL), discardReady: x(discardReadySQL),
		replay: x(replaySQL), choosePurge: x(choosePurgeSQL), purge: x(purgeSQL), purgeable: x(purgeableSQL), purgeDue: x(purgeDueSQL), claimPurge: x(claimPurgeSQL),
		record: x(recordSQL), recorded: x(recordedSQL), recordedOf: x(recordedOfSQL), choosePurgeInbox: x(choosePurgeInboxSQL), purgeInbox: x(purgeInboxSQL),
		verify: x(verifySQL), forgetOne: x(forgetOneSQL),
		nextRevision: x(nextRevisionSQL), beginRevision: x(beginRevisionSQL), givenRevision: x(givenRevisionSQL),
		giveBack: x(giveBackSQL), lastRevision: x(lastRevisionSQL), revised: x(revisedRow),
		beginProgress: x(beginProgressSQL), advance: x(advanceSQL), lastProgress: x(lastProgressSQL),
		progress: x(progressSQL), setProgress: x(setProgressSQL),
		writeAudit: x(writeAuditSQL), audit: x(auditSQL),
		viewLanes: x(viewLanesSQL), viewDone: x(viewDoneSQL), viewReasons: x(viewReasonsSQL), viewMessage: x(viewMessageSQL),
		waitingLanes: x(waitingLanesSQL), laneWaits: x(laneWaitsSQL), firstWaits: x(firstWaitsSQL),
		readyContent: x(readyContentSQL), parkedContent: x(parkedContentSQL), doneContent: x(doneContentSQL),
		announce: x(announceSQL), expiredRelays: x(expiredRelaysSQL), withdraw: x(withdrawSQL), relays: x(relaysSQL),
		report: x(reportSQL), oldReports: x(oldReportsSQL), deleteReport: x(deleteReportSQL), reports: x(reportsSQL),
		stampedPoll: x(stampedPollSQL), stampedLook: x(stampedLookSQL),
		findScheduled: x(findScheduledSQL), cancelAt: x(cancelAtSQL), trySchedule: x(tryScheduleSQL), cancel: x(cancelSQL),
		lockScheduled: x(lockScheduledSQL), expireReady: x(expireReadySQL), expireParked: x(expireParkedSQL), unshelve: x(unshelveSQL),
		entries: x(entriesSQL), insertEntry: x(insertEntrySQL), changeEntry: x(changeEntrySQL), deleteEntry: x(deleteEntrySQL),
		swapAll:    x(swapAllSQL),
		highestSeq: x(highestSeqSQL), raiseCounter: x(raiseCounterSQL), renumber: x(renumberSQL),
		restoreLanes: x(restoreLanesSQL), restoreMeta: x(restoreMetaSQL), restoreStep: x(restoreStepSQL), setID: x(setIDSQL),
		markScheduled: x(markScheduledSQL), lastPos: x(lastPosSQL), nthPos: x(nthPosSQL),
		failBefore5: x(before5(failSQL)), holdBefore5: x(before5(holdSQL)),
		createSchema: x(createSchemaSQL), meta: x(metaSQL), lanes: x(lanesSQL),
		parked: f(parkedSQL), requeueLanes: f(requeueLanesSQL), discardLanes: f(discardLanesSQL), findReady: f(findReadySQL),
		chooseRequeue: f(chooseRequeueSQL), chooseDiscard: f(chooseDiscardSQL), chooseReplay: f(chooseReplaySQL),
	}
}

// expand fills names into a text. It replaces {key} first, so that a table name containing "{key}" is left alone.
func expand(text string, t dialect.Tables) string {
	return dialect.Expand(strings.ReplaceAll(text, "{key}", quote("key")), t, quote)
}
