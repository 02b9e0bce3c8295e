package oracle

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// All statements follow these rules:
//
//   - A bind is written ? and numbered when the statement is rendered. go-ora takes one
//     argument per occurrence, so each number occurs once, in order.
//   - A write finds one row by key and runs once per row of an array, in one round trip, so
//     its text never varies; see array. A read of given rows has a {list} of at most
//     mostInList.
//   - A locking query also finds its rows by key. ROWNUM, FETCH FIRST, DISTINCT or an
//     inline view would cause ORA-02014, or lock rows without returning them.
//   - INDEX hints name the columns of the intended index, because statistics may be stale.
//     NO_UNNEST keeps a subquery from becoming a full join.
//   - A write gets the hint DISABLE_PARALLEL_DML; see expand. Autonomous Database enables
//     parallel DML in its services _high and _medium, and a transaction cannot touch a table
//     again that it has changed in parallel (ORA-12838).
//   - A subquery refers only to the query directly around it.
//   - now is UTC. Comparing a column with bare SYSTIMESTAMP would apply the session's time
//     zone. The time is fixed for a statement, even while it waits for a lock, so one
//     statement locks and the next one writes.
//   - Durations are whole microseconds, and {micros x} converts an interval. Times are Unix
//     microseconds in both directions, because go-ora sends a time with a zone and labels
//     one it reads with the server's.
//   - Text is never compared with text, which would depend on NLS_COMP and NLS_SORT.
//   - There is no RETURNING. go-ora finds the clause by a pattern, accepts at most one row,
//     and treats none as an error.
//   - Statements have no final semicolon and no comments, because go-ora searches their
//     text for keywords.

// now is the time in UTC, and epoch the Unix epoch.
const (
	now   = `SYS_EXTRACT_UTC(SYSTIMESTAMP)`
	epoch = `TIMESTAMP '1970-01-01 00:00:00'`
)

// later and ago offset now by microseconds, and instant converts Unix microseconds. NULL
// gives NULL. NUMTODSINTERVAL takes fewer than 2^31 seconds, so instant counts from 2000
// and lasts until 2068 instead of 2038.
const (
	interval = `NUMTODSINTERVAL(? / 1000000, 'SECOND')`
	later    = now + ` + ` + interval
	ago      = now + ` - ` + interval
	instant  = `TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((? - 946684800000000) / 1000000, 'SECOND')`
)

// muchLater and farInstant are like later and instant, but count minutes and so reach any due time. A fraction of a
// minute may be off by a nanosecond, until a column rounds it. So only whole minutes may be compared.
const (
	longInterval = `NUMTODSINTERVAL(? / 60000000, 'MINUTE')`
	muchLater    = now + ` + ` + longInterval
	farInstant   = epoch + ` + ` + longInterval
)

// firstShelf is the start of shelf 0; see [dialect.ShelfStart].
const firstShelf = `TIMESTAMP '2110-01-01 00:00:00'`

// waitForLock gives up after ten seconds (ORA-30006). Otherwise a process paused in a
// transaction would block others forever.
const waitForLock = `
FOR UPDATE WAIT 10`

// readCommittedSQL starts each transaction that locks rows or reads messages to publish. BeginTx
// accepts no isolation level, and in a SERIALIZABLE session a wait for a changed row fails
// (ORA-08177).
const readCommittedSQL = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED`

// serialSQL is for sessions that ignore hints. It must precede the transaction.
const serialSQL = `ALTER SESSION DISABLE PARALLEL DML`

// roleSQL tells a primary from a standby.
const roleSQL = `SELECT SYS_CONTEXT('USERENV', 'DATABASE_ROLE') FROM DUAL`

// SET TRANSACTION READ ONLY would give several queries one snapshot, but they may fail with
// ORA-01466 within a second of DDL. Reads of several queries verify their results instead;
// see Ready and Due.

// workSQL reports whether a lane has a ready row or a parked row that is due. It looks for
// the newest ready row, because deleted entries collect at the old end of the index. Each
// subquery reads one index entry.
const workSQL = `((SELECT /*+ NO_UNNEST INDEX(r (lane seq)) */ MAX(r.seq) FROM {ready} r
         WHERE r.lane = l.lane) IS NOT NULL
    OR ` + dueSQL + `)`

// dueSQL reports whether the lane has a parked row that is due.
const dueSQL = `(SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM {parked} p
         WHERE p.state = 2 AND p.lane = l.lane) <= ` + now + `
    OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM {parked} p
         WHERE p.state = 1 AND p.lane = l.lane) <= ` + now + ``

// isFree reports whether a lane is free for an owner. One that has no owner is free even if the
// clock was set back since its release.
const isFree = `(l.owner IS NULL OR l.lease_until <= ` + now + ` OR l.owner = ?)`

// pollSQL reads, per lane, at most one entry of ready's primary key and two of
// parked_due_at. A future time means that the clock was set back.
const pollSQL = `
SELECT c.lane, c.epoch, c.due, c.owned FROM (
  SELECT l.lane, l.epoch, CASE WHEN ` + dueSQL + ` THEN 1 ELSE 0 END AS due,
    CASE WHEN l.owner IS NULL THEN 0 ELSE 1 END AS owned
  FROM {lane} l
  WHERE ` + isFree + `
    AND ` + workSQL + `
  ORDER BY CASE WHEN l.served_at <= ` + now + ` THEN l.served_at ELSE ` + epoch + ` END, l.lane
) c
WHERE ROWNUM <= ?`

// pollStampedSQL adds the row for [sqlstore.Stamps]. The bytes spell [dialect.RuleKind].
const pollStampedSQL = `
SELECT -1, NVL(SUM(e."NUMBER"), 0), 0, 0 FROM {control} e WHERE e.kind = HEXTORAW('72756C65')
UNION ALL (` + pollSQL + `)`

// pendingSQL is like pollSQL, but covers all lanes.
const pendingSQL = `
SELECT NVL(MAX(c.work), 0), NVL(MAX(c.held), 0) FROM (
  SELECT
    CASE WHEN ` + workSQL + ` THEN 1 ELSE 0 END AS work,
    CASE WHEN l.lease_until > ` + now + ` AND l.owner IS NOT NULL AND l.owner <> ? THEN 1 ELSE 0 END AS held
  FROM {lane} l
) c`

// claimSQL locks one lane row by primary key, or skips it if it is locked.
const claimSQL = `
SELECT l.lane FROM {lane} l
WHERE l.lane = ? AND ` + isFree + `
FOR UPDATE SKIP LOCKED`

// freeSQL reads the row again under claimSQL's lock. Oracle does not document whether SKIP
// LOCKED rechecks its condition on a row that has just changed, as a waiting statement
// does.
const freeSQL = `
SELECT l.epoch FROM {lane} l
WHERE l.lane = ? AND ` + isFree

// ownSQL runs under the lock that claimSQL takes.
const ownSQL = `
UPDATE {lane}
SET owner = ?, epoch = epoch + 1, served_at = ` + now + `, lease_until = ` + later + `
WHERE lane = ?`

// fenceSQL returns a row only if the lease is held. It waits for the lane row's lock. If a
// column in the condition changed meanwhile, the server rechecks the newest version. This
// is known as statement restart or write consistency; see Oracle Database Concepts, "Read
// Committed Isolation Level".
const fenceSQL = `
SELECT l.epoch FROM {lane} l
WHERE l.lane = ? AND l.owner = ? AND l.epoch = ?` + waitForLock

// extendSQL runs after the fence.
const extendSQL = `
UPDATE {lane} SET lease_until = ` + later + ` WHERE lane = ?`

// releaseSQL runs after the fence. Once the owner is cleared, the lease no longer passes the fence. Older relays check
// only the expiry time, so it must stay in the past even if the clock is set back.
const releaseSQL = `
UPDATE {lane} SET owner = NULL, lease_until = ` + epoch + ` WHERE lane = ?`

// insertSQL and scheduleSQL run once per message. Rows get their seq in array order.

const insertSQL = `
INSERT INTO {ready} (` + enqueued + `, headers, payload)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`

const scheduleSQL = `
INSERT INTO {parked} (` + enqueued + `, available_at, headers, payload)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ` + later + `, ?, ?)`

// cancelSQL waits for a Surface that has locked the row, and then finds it gone.
const cancelSQL = `
DELETE /*+ INDEX(p (id)) */ FROM {parked} p WHERE p.id = ? AND p.state = 1`

// Surface's statements run after the fence.

// dueScheduledSQL scans parked_due_at and looks up each id in ready's index on id.
const dueScheduledSQL = `
SELECT c.pos, c.id, c.taken FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ p.pos, p.id,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(r (id)) */ 1 FROM {ready} r WHERE r.id = p.id) THEN 1 ELSE 0 END AS taken
  FROM {parked} p
  WHERE p.state = 1 AND p.lane = ? AND p.available_at <= ` + now + `
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= ?`

// lockScheduledSQL locks the chosen rows by parked's primary key, skipping those that an open transaction has canceled.
const lockScheduledSQL = `
SELECT /*+ INDEX(p (pos)) */ p.pos FROM {parked} p
WHERE p.pos IN ({list})
FOR UPDATE SKIP LOCKED`

// surfaceSQL finds its row by parked's primary key.
var surfaceSQL = `
INSERT INTO {ready} (` + content + `)
SELECT /*+ INDEX(p (pos)) */ ` + contentOf(`p`) + `
FROM {parked} p
WHERE p.pos = ?`

// surfacedTwiceSQL finds its row by parked's primary key.
const surfacedTwiceSQL = `
UPDATE /*+ INDEX(p (pos)) */ {parked} p SET state = 4, available_at = NULL, reason = ? WHERE pos = ?`

// deleteParkedSQL finds its row by parked's primary key.
const deleteParkedSQL = `
DELETE /*+ INDEX(p (pos)) */ FROM {parked} p WHERE lane = ? AND pos = ? AND id = ?`

// A read first chooses rows by size. One statement then reads all the data that the relay acts on.

// chooseReadySQL reads one range of ready's primary key.
const chooseReadySQL = `
SELECT c.seq, c.weight FROM (
  SELECT /*+ INDEX(r (lane seq)) */ r.seq,
    NVL(DBMS_LOB.GETLENGTH(r.headers), 2) + NVL(DBMS_LOB.GETLENGTH(r.payload), 0) AS weight
  FROM {ready} r
  WHERE r.lane = ? AND r.seq > ?
  ORDER BY r.seq
) c
WHERE ROWNUM <= ?`

// chooseExceptSQL is chooseReadySQL with a filter on the keys of the first rows.
const chooseExceptSQL = `
SELECT c.seq, c.weight FROM (
  SELECT /*+ INDEX(r (lane seq)) */ r.seq,
    NVL(DBMS_LOB.GETLENGTH(r.headers), 2) + NVL(DBMS_LOB.GETLENGTH(r.payload), 0) AS weight
  FROM {ready} r
  WHERE r.seq <= (SELECT MAX(b.seq) FROM (
      SELECT /*+ INDEX(f (lane seq)) */ f.seq FROM {ready} f WHERE f.lane = ? AND f.seq > ? ORDER BY f.seq
    ) b WHERE ROWNUM <= ?)
    AND r.lane = ? AND r.seq > ?{filter}
  ORDER BY r.seq
) c
WHERE ROWNUM <= ?`

// readyColumns and parkedColumns select a row; see rowColumns and parkedOf. A LOB comes
// last.
var (
	readyColumns = `r.seq, 0, 0, r.lane, r.id, ` + envelopeOf(`r`) + `,
    {micros r.created_at - ` + epoch + `},
    NVL(r.revision, 0), r.replay,
    {micros ` + now + ` - r.ready_at},
    r.headers`
	parkedColumns = `NVL(p.seq, 0), p.pos, p.attempts, p.lane, p.id, ` + envelopeOf(`p`) + `,
    {micros p.created_at - ` + epoch + `},
    NVL(p.revision, 0), p.replay,
    {micros ` + now + ` - p.created_at},
    p.headers,
    p.state, p.blocking, p.reason,
    {micros p.available_at - ` + now + `},
    {micros p.parked_at - ` + epoch + `},
    CASE WHEN p.payload_empty = 1 OR DBMS_LOB.GETLENGTH(p.payload) = 0 THEN 1 ELSE 0 END, p.payload`
)

// readySQL reads a range of ready's primary key and one entry of parked_blocked per row. It also reads the payloads of
// blocked rows. Omitting them is not worth a second statement or a LOB in a CASE.
var readySQL = `
SELECT /*+ INDEX(r (lane seq)) */ ` + readyColumns + `,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(p (blocking lane key_hash)) */ 1 FROM {parked} p
      WHERE p.blocking = 1 AND p.lane = r.lane AND p.key_hash = r.key_hash) THEN 1 ELSE 0 END,
    CASE WHEN r.payload_empty = 1 OR DBMS_LOB.GETLENGTH(r.payload) = 0 THEN 1 ELSE 0 END, r.payload
FROM {ready} r
WHERE r.lane = ? AND r.seq > ? AND r.seq <= ?{filter}
ORDER BY r.seq`

// placeColumns selects what Due needs to choose a parked row.
const placeColumns = `p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight`

// heldKeys is how many copies of dueHeldSQL one statement has, each for one key.
const heldKeys = 8

// headsWhere scans parked_due_at and checks parked_key for a held row of each key.
const headsWhere = `
SELECT c.pos, c.seq, c.key_hash, c.weight, c.followed FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ ` + placeColumns + `,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(h (lane key_hash state)) */ 1 FROM {parked} h
      WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 3) THEN 1 ELSE 0 END AS followed
  FROM {parked} p
  WHERE p.state = 2 AND p.lane = ? AND `

const firstHeads = `
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= ?`

const dueHeadsSQL = headsWhere + `p.available_at <= ` + now + `{filter}` + firstHeads

const shelfHeadsSQL = headsWhere + `p.available_at >= ` + farInstant + ` AND p.available_at < ` + farInstant + firstHeads

// dueHeldSQL reads a key's first held rows from parked_key, up to its next row in
// parked_blocked.
const dueHeldSQL = `
SELECT c.pos, c.seq, c.key_hash, c.weight, 0 FROM (
  SELECT /*+ INDEX(p (lane key_hash state seq)) */ ` + placeColumns + `
  FROM {parked} p
  WHERE p.lane = ? AND p.key_hash = ? AND p.state = 3
    AND p.seq < NVL((SELECT /*+ INDEX(b (blocking lane key_hash seq)) */ MIN(b.seq) FROM {parked} b
      WHERE b.blocking = 1 AND b.lane = ? AND b.key_hash = ? AND b.seq > ?), 9223372036854775807)
  ORDER BY p.seq
) c
WHERE ROWNUM <= ?`

// readParkedSQL finds its rows by parked's primary key.
var readParkedSQL = `
SELECT /*+ INDEX(p (pos)) */ ` + parkedColumns + `
FROM {parked} p
WHERE p.pos IN ({list})`

// settleSQL runs after the fence.
const settleSQL = `
UPDATE {lane} SET lease_until = ` + later + `, served_at = ` + now + ` WHERE lane = ?`

// The statements below run after the fence, in its transaction, and use the primary key.
// The id distinguishes a row from one that has taken its place.

const keysOfReadySQL = `
SELECT /*+ INDEX(r (lane seq)) */ r.seq, r.id, r.key_hash FROM {ready} r
WHERE r.lane = ? AND r.seq IN ({list})`

const keysOfParkedSQL = `
SELECT /*+ INDEX(p (pos)) */ p.pos, p.id, p.key_hash FROM {parked} p
WHERE p.lane = ? AND p.pos IN ({list})`

var archiveReadySQL = `
INSERT INTO {done} (seq, attempts, outcome, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ r.seq, 1, 'published', ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

var archiveParkedSQL = `
INSERT INTO {done} (seq, attempts, outcome, reason, ` + content + `)
SELECT /*+ INDEX(p (pos)) */ p.seq, p.attempts + 1, 'published', p.reason, ` + contentOf(`p`) + `
FROM {parked} p
WHERE p.lane = ? AND p.pos = ? AND p.id = ?`

var expireReadySQL = `
INSERT INTO {done} (seq, attempts, outcome, reason, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ r.seq, 0, 'discarded', ` + reasons.Literal(dialect.ExpiredReason) + `, ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

// reasons works on hex digits, because UTL_RAW.SUBSTR fails beyond a value's end.
var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `HEXTORAW('` + sqlstore.Hex(s) + `')` },
	Concat:    `HEXTORAW(RAWTOHEX(%s) || RAWTOHEX(%s))`,
	Substring: `HEXTORAW(SUBSTR(RAWTOHEX(%s), 2 * %v - 1, 2 * %v))`,
}

var expireParkedSQL = `
INSERT INTO {done} (seq, attempts, outcome, reason, ` + content + `)
SELECT /*+ INDEX(p (pos)) */ p.seq, p.attempts, 'discarded',` + reasons.Expired(`p.reason`) + `, ` + contentOf(`p`) + `
FROM {parked} p
WHERE p.lane = ? AND p.pos = ? AND p.id = ?`

var failSQL = `
INSERT INTO {parked} (attempts, reason, state, available_at, blocking, seq, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ ?, ?, ?, ` + muchLater + `, CASE WHEN r.key_hash IS NULL THEN 0 ELSE ? END, r.seq, ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

const failParkedSQL = `
UPDATE /*+ INDEX(p (pos)) */ {parked} p
SET attempts = ?, reason = ?, state = ?, parked_at = ` + now + `, available_at = ` + muchLater + `, blocking = CASE WHEN key_hash IS NULL THEN 0 ELSE ? END
WHERE lane = ? AND pos = ? AND id = ?`

var holdSQL = `
INSERT INTO {parked} (state, seq, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ 3, r.seq, ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

const deleteReadySQL = `
DELETE /*+ INDEX(r (lane seq)) */ FROM {ready} r WHERE lane = ? AND seq = ? AND id = ?`

// demoteSQL and promoteSQL, in this order, make the first row of a key its head again.
// They run under the lane row's lock, in every transaction that changed parked rows of
// the key, once for each key.

// demoteSQL holds a blocking retry that is not its key's first row. It uses parked_blocked
// and parked_key.
const demoteSQL = `
UPDATE /*+ INDEX(b (blocking lane key_hash)) */ {parked} b
SET b.state = 3, b.blocking = 0, b.available_at = NULL
WHERE b.blocking = 1 AND b.lane = ? AND b.key_hash = ? AND b.state = 2
  AND (EXISTS (SELECT /*+ NO_UNNEST INDEX(o (blocking lane key_hash seq)) */ 1 FROM {parked} o
         WHERE o.blocking = 1 AND o.lane = b.lane AND o.key_hash = b.key_hash AND o.seq < b.seq)
    OR EXISTS (SELECT /*+ NO_UNNEST INDEX(h (lane key_hash state seq)) */ 1 FROM {parked} h
         WHERE h.state = 3 AND h.lane = b.lane AND h.key_hash = b.key_hash AND h.seq < b.seq))`

// promoteSQL makes the first held row the head unless a blocking row precedes it. It reads
// one entry each of parked_key and parked_blocked. The subquery is uncorrelated, so it runs
// once.
const promoteSQL = `
UPDATE /*+ INDEX(h (pos)) */ {parked} h
SET h.state = 2, h.blocking = 1, h.available_at = ` + now + `
WHERE h.pos = (SELECT /*+ INDEX(o (lane key_hash state seq)) */ MIN(o.pos) FROM {parked} o
         WHERE o.lane = ? AND o.key_hash = ? AND o.state = 3
           AND o.seq = (SELECT /*+ INDEX(f (lane key_hash state seq)) */ MIN(f.seq) FROM {parked} f
             WHERE f.lane = ? AND f.key_hash = ? AND f.state = 3))
  AND NOT EXISTS (SELECT /*+ NO_UNNEST INDEX(b (blocking lane key_hash seq)) */ 1 FROM {parked} b
         WHERE b.blocking = 1 AND b.lane = h.lane AND b.key_hash = h.key_hash AND b.seq < h.seq)`

// countParked counts the parked rows of a state along parked_due_at, up to the limit.
const countParked = `(SELECT /*+ INDEX(p (state lane available_at)) */ COUNT(*) FROM {parked} p WHERE ROWNUM <= ? AND p.state = `

// countRetries counts the retries in a range of times, up to the limit. It searches parked_due_at once for each lane,
// so it passes no row outside the range.
const countRetries = `(SELECT /*+ LEADING(l) USE_NL(p) INDEX(p (state lane available_at)) */ COUNT(*) FROM {lane} l, {parked} p
     WHERE ROWNUM <= ? AND p.state = 2 AND p.lane = l.lane AND p.available_at `

// statsSQL counts along ready's primary key, parked_due_at and parked_blocked, each up
// to the limit. Ages are of the first ready row of each lane and of its first retry.
const statsSQL = `
SELECT
    (SELECT /*+ INDEX(r (lane seq)) */ COUNT(*) FROM {ready} r WHERE ROWNUM <= ?),
    ` + countParked + `1),
    ` + countRetries + `< ` + firstShelf + `),
    ` + countParked + `3),
    ` + countParked + `4),
    (SELECT COUNT(*) FROM (
        SELECT /*+ INDEX(p (blocking lane key_hash)) */ p.lane, p.key_hash FROM {parked} p
        WHERE p.blocking = 1 GROUP BY p.lane, p.key_hash) c
     WHERE ROWNUM <= ?),
    (SELECT /*+ LEADING(l) USE_NL(r) INDEX(r (lane seq)) */ MAX({micros ` + now + ` - r.ready_at}) FROM {lane} l, {ready} r
     WHERE r.lane = l.lane AND r.seq = (SELECT /*+ NO_UNNEST INDEX(f (lane seq)) */ MIN(f.seq) FROM {ready} f WHERE f.lane = l.lane)),
    (SELECT MAX({micros ` + now + ` - c.due}) FROM (
        SELECT (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM {parked} p
                WHERE p.state = 2 AND p.lane = l.lane) AS due
        FROM {lane} l) c),
    (SELECT COUNT(*) FROM {lane} l WHERE l.owner IS NOT NULL AND l.lease_until > ` + now + `),
    (SELECT COUNT(*) FROM {lane} l WHERE l.owner IS NOT NULL AND l.lease_until <= ` + now + `),
    (SELECT COUNT(*) FROM {lane}),
    ` + countRetries + `>= ` + firstShelf + `)
FROM DUAL`

// In the operators' statements {filter} stands for the conditions of a [dialect.Filter];
// see filtered.

// parkedSQL scans parked's primary key or the filter's index. It then fetches the rows by
// primary key, so no LOB passes through the inner queries.
var parkedSQL = `
SELECT ` + parkedColumns + `
FROM (
  SELECT c.pos FROM (
    SELECT p.pos FROM {parked} p
    WHERE p.pos > ?{filter}
    ORDER BY p.pos
  ) c
  WHERE ROWNUM <= ?
) n, {parked} p
WHERE p.pos = n.pos
ORDER BY p.pos`

// requeueable matches the rows that Requeue changes. A message that was never ready is
// scheduled again, and an id can be scheduled only once.
const requeueable = `
    AND (p.state = 4 OR (p.state IN (1, 2) AND p.available_at > ` + now + `))
    AND (p.seq IS NOT NULL OR p.state = 1 OR NOT EXISTS (
      SELECT /*+ NO_UNNEST INDEX(o (id)) */ 1 FROM {parked} o
      WHERE o.id = p.id AND o.seq IS NULL AND (o.state = 1 OR o.pos < p.pos)))`

// requeueLanesSQL finds the lanes with rows to requeue. It locks nothing.
const requeueLanesSQL = `
SELECT l.lane FROM {lane} l
WHERE EXISTS (SELECT 1 FROM {parked} p
    WHERE p.lane = l.lane` + requeueable + `{filter})
ORDER BY l.lane`

// discardLanesSQL finds the lanes with rows to discard. It locks nothing.
const discardLanesSQL = `
SELECT l.lane FROM {lane} l
WHERE EXISTS (SELECT 1 FROM {parked} p
    WHERE p.lane = l.lane{filter})
ORDER BY l.lane`

// lockLaneSQL waits for the lane row's lock.
const lockLaneSQL = `
SELECT l.lane FROM {lane} l WHERE l.lane = ?` + waitForLock

// chosenColumns selects a row for an operator to change.
const chosenColumns = `p.pos, p.id, p.key_hash, CASE WHEN p.seq IS NULL THEN 0 ELSE 1 END AS placed, CASE WHEN p.state = 4 THEN 1 ELSE 0 END AS dead`

// chooseRequeueSQL is ordered, so a limit omits only a key's last rows.
const chooseRequeueSQL = `
SELECT c.pos, c.id, c.key_hash, c.placed, c.dead FROM (
  SELECT ` + chosenColumns + `
  FROM {parked} p
  WHERE p.lane = ?` + requeueable + `{filter}
  ORDER BY p.seq NULLS LAST, p.pos
) c
WHERE ROWNUM <= ?`

// chooseDiscardSQL is ordered, so a limit omits only a key's last rows.
const chooseDiscardSQL = `
SELECT c.pos, c.id, c.key_hash, c.placed, c.dead FROM (
  SELECT ` + chosenColumns + `
  FROM {parked} p
  WHERE p.lane = ?{filter}
  ORDER BY p.seq NULLS LAST, p.pos
) c
WHERE ROWNUM <= ?`

// editSQL runs under the lane row's lock, by parked's primary key.
const editSQL = `
UPDATE {parked} SET payload_empty = 0, headers = ?, payload = ? WHERE pos = ?`

// The steps of Requeue run under the lane row's lock, by parked's primary key.

// requeueWaitingSQL also serves Unshelve.
const requeueWaitingSQL = `
UPDATE /*+ INDEX(p (pos)) */ {parked} p SET available_at = ` + now + ` WHERE pos = ?`

const requeueUnplacedSQL = `
UPDATE {parked} SET state = 1, available_at = ` + now + `, attempts = 0 WHERE pos = ?`

const requeueKeylessSQL = `
UPDATE {parked} SET state = 2, available_at = ` + now + `, attempts = 0 WHERE pos = ?`

// requeueKeyedSQL sets the rows' state to held. demoteSQL and promoteSQL then choose each key's head.
const requeueKeyedSQL = `
UPDATE {parked} SET state = 3, blocking = 0, available_at = NULL, attempts = 0 WHERE pos = ?`

// discardSQL runs under the lane row's lock, by parked's primary key.
var discardSQL = `
INSERT INTO {done} (seq, attempts, outcome, reason, ` + content + `)
SELECT p.seq, p.attempts, 'discarded',
  CASE WHEN p.state = 1 THEN UTL_RAW.CAST_TO_RAW('` + frozen.DueMark + `' || {micros p.available_at - ` + epoch + `}) ELSE p.reason END,
  ` + contentOf(`p`) + `
FROM {parked} p
WHERE p.pos = ?`

// findReadySQL scans ready's primary key or its index on id. It locks nothing.
const findReadySQL = `
SELECT c.seq, c.id FROM (
  SELECT r.seq, r.id FROM {ready} r
  WHERE r.lane = ? AND r.seq > ?{filter}
  ORDER BY r.seq
) c
WHERE ROWNUM <= ?`

// discardReadySQL runs under the lane row's lock, by ready's primary key.
var discardReadySQL = `
INSERT INTO {done} (seq, attempts, outcome, ` + content + `)
SELECT r.seq, 0, 'discarded', ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

// clockSQL is the server's time in microseconds since 1970.
const clockSQL = `
SELECT {micros ` + now + ` - ` + epoch + `} FROM DUAL`

// chooseReplaySQL reads a range of done's primary key or of its index on id. It takes only
// the newest row of each id, so that a message is replayed once.
const chooseReplaySQL = `
SELECT c.settled, c.pos, c.taken FROM (
  SELECT {micros d.done_at - ` + epoch + `} AS settled, d.pos,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(r (id)) */ 1 FROM {ready} r WHERE r.id = d.id)
      OR EXISTS (SELECT /*+ NO_UNNEST INDEX(p (id)) */ 1 FROM {parked} p WHERE p.id = d.id) THEN 1 ELSE 0 END AS taken
  FROM {done} d
  WHERE d.done_at >= ` + instant + ` AND (d.done_at > ` + instant + ` OR d.pos > ?) AND d.done_at < ` + instant + `{filter}
    AND NOT EXISTS (SELECT /*+ NO_UNNEST INDEX(n (id)) */ 1 FROM {done} n
      WHERE n.id = d.id AND (n.done_at > d.done_at OR (n.done_at = d.done_at AND n.pos > d.pos))
        AND (n.done_at < ` + instant + ` OR n.done_at >= ` + instant + `))
  ORDER BY d.done_at, d.pos
) c
WHERE ROWNUM <= ?`

// replaySQL finds its row by done_pos. It inserts as a producer does, and locks no lane. The new replay count exceeds
// that of all done rows with the id (found by done_id), so that a second replay differs from the first.
var replaySQL = `
INSERT INTO {ready} (` + content + `)
SELECT d.lane, d.id, ` + envelopeOf(`d`) + `, d.created_at, d.revision,
    1 + (SELECT MAX(o.replay) FROM {done} o WHERE o.id = d.id),
    d.payload_empty, d.headers, d.payload
FROM {done} d
WHERE d.pos = ?`

// choosePurgeSQL reads from the old end of done's primary key. It takes no locks, because a
// limit would count rows before SKIP LOCKED skips them.
const choosePurgeSQL = `
SELECT c.settled, c.pos FROM (
  SELECT /*+ INDEX(d (done_at pos)) */ {micros d.done_at - ` + epoch + `} AS settled, d.pos
  FROM {done} d
  WHERE d.done_at >= ` + instant + ` AND (d.done_at > ` + instant + ` OR d.pos > ?) AND d.done_at <= ` + ago + `
  ORDER BY d.done_at, d.pos
) c
WHERE ROWNUM <= ?`

// lockPurgeSQL locks the chosen rows by done_pos, skipping locked ones.
const lockPurgeSQL = `
SELECT /*+ INDEX(d (pos)) */ d.pos FROM {done} d
WHERE d.pos IN ({list})
FOR UPDATE SKIP LOCKED`

// purgeSQL runs under the locks that lockPurgeSQL takes.
const purgeSQL = `
DELETE /*+ INDEX(d (pos)) */ FROM {done} d WHERE pos = ?`

// purgeableSQL counts from the old end of done's primary key.
const purgeableSQL = `
SELECT COUNT(*) FROM (
  SELECT /*+ INDEX(d (done_at pos)) */ 1 AS old FROM {done} d WHERE d.done_at <= ` + ago + ` AND ROWNUM <= ?
) c`

// purgeDueSQL locks meta's row if a purge is due. After a wait for the lock, the last purge's time may be slightly in
// the future. So only a time a whole interval ahead means that the clock was set back.
const purgeDueSQL = `
SELECT m.one FROM {meta} m
WHERE m.one = 1 AND (m.purge_at <= ` + ago + ` OR m.purge_at > ` + later + `)` + waitForLock

// claimPurgeSQL runs under the lock that purgeDueSQL takes.
const claimPurgeSQL = `
UPDATE {meta} SET purge_at = ` + now + ` WHERE one = 1`

// Revisions. An empty key is NULL and needs IS NULL, so a key takes two binds. They follow the key's hash, which is the
// first column of the unique index. A row is read under its lock and then written.

// beginRevisionSQL creates a key's row. Losing a race fails only this statement
// (ORA-00001).
const beginRevisionSQL = `
INSERT INTO {revision} (key_hash, key, revision)
SELECT ?, ?, 0 FROM DUAL
WHERE NOT EXISTS (SELECT /*+ INDEX(k (key_hash key)) */ 1 FROM {revision} k WHERE k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL))`

// raiseRevisionSQL waits for another producer of the key until the context ends.
const raiseRevisionSQL = `
UPDATE /*+ INDEX(k (key_hash key)) */ {revision} k SET revision = revision + ?
WHERE key_hash = ? AND (key = ? OR key IS NULL AND ? IS NULL)`

const lastRevisionSQL = `
SELECT /*+ INDEX(k (key_hash key)) */ k.revision FROM {revision} k
WHERE k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)` + waitForLock

// reviseSQL is insertSQL for use after raiseRevisionSQL. The revision is the key's last one
// minus an offset.
const reviseSQL = `
INSERT INTO {ready} (` + enqueued + `, headers, payload)
VALUES (?, ?, ?, ?, ?, ?, ?,
    (SELECT /*+ INDEX(k (key_hash key)) */ k.revision FROM {revision} k WHERE k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)) - ?,
    ?, ?, ?, ?)`

// beginProgressSQL works like beginRevisionSQL.
const beginProgressSQL = `
INSERT INTO {progress} (consumer, key_hash, key, revision)
SELECT ?, ?, ?, 0 FROM DUAL
WHERE NOT EXISTS (SELECT /*+ INDEX(k (consumer key_hash key)) */ 1 FROM {progress} k WHERE k.consumer = ? AND k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL))`

const lastProgressSQL = `
SELECT /*+ INDEX(k (consumer key_hash key)) */ k.revision FROM {progress} k
WHERE k.consumer = ? AND k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)` + waitForLock

const setProgressSQL = `
UPDATE /*+ INDEX(k (consumer key_hash key)) */ {progress} k SET revision = ?
WHERE consumer = ? AND key_hash = ? AND (key = ? OR key IS NULL AND ? IS NULL)`

const progressSQL = `
SELECT /*+ INDEX(k (consumer key_hash key)) */ k.revision FROM {progress} k
WHERE k.consumer = ? AND k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)`

// recordSQL waits for another transaction that has inserted the same primary key. A
// violation undoes only the statement.
const recordSQL = `
INSERT INTO {inbox} (consumer, message_id) VALUES (?, ?)`

// beforeRecordsSQL and undoRecordsSQL enclose an array of recordSQL. A savepoint replaces an earlier one of its name.
const (
	beforeRecordsSQL = `SAVEPOINT outbox_records`
	undoRecordsSQL   = `ROLLBACK TO SAVEPOINT outbox_records`
)

// recordedAllSQL reads one entry of the primary key for each id.
const recordedAllSQL = `
SELECT /*+ INDEX(i (consumer message_id)) */ i.message_id FROM {inbox} i WHERE i.consumer = ? AND i.message_id IN ({list})`

// witnessed is the condition that a witness holds. It reads by the primary keys.
const witnessed = `(? = 0 OR EXISTS (SELECT 1 FROM {lane} l WHERE l.lane = ? AND l.owner = ? AND l.epoch = ?))
  AND ? = (SELECT /*+ INDEX(i (consumer message_id)) */ COUNT(*) FROM {inbox} i WHERE i.consumer = ? AND i.message_id IN ({list}))`

const verifySQL = `
SELECT 1 FROM DUAL WHERE ` + witnessed

// recordAfterSQL is like recordSQL, but inserts nothing if the witness fails.
const recordAfterSQL = `
INSERT INTO {inbox} (consumer, message_id) SELECT ?, ? FROM DUAL WHERE ` + witnessed

// recordedSQL reads one entry of the primary key.
const recordedSQL = `
SELECT /*+ INDEX(i (consumer message_id)) */ COUNT(*) FROM {inbox} i WHERE i.consumer = ? AND i.message_id = ?`

// choosePurgeInboxSQL reads from the old end of inbox_recorded_at.
const choosePurgeInboxSQL = `
SELECT c.consumer, c.message_id FROM (
  SELECT /*+ INDEX(i (recorded_at)) */ i.consumer, i.message_id FROM {inbox} i
  WHERE i.recorded_at <= ` + ago + `
  ORDER BY i.recorded_at
) c
WHERE ROWNUM <= ?`

// lockPurgeInboxSQL locks the chosen rows by primary key, skipping locked ones.
const lockPurgeInboxSQL = `
SELECT /*+ INDEX(i (consumer message_id)) */ i.consumer, i.message_id FROM {inbox} i
WHERE (i.consumer, i.message_id) IN ({list})
FOR UPDATE SKIP LOCKED`

// purgeInboxSQL runs under the locks that lockPurgeInboxSQL takes.
const purgeInboxSQL = `
DELETE /*+ INDEX(i (consumer message_id)) */ FROM {inbox} i WHERE consumer = ? AND message_id = ?`

// The audit log and the views.

const writeAuditSQL = `
INSERT INTO {audit} (id, ended, who, action, selection, why, changed, failure) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`

// auditSQL scans the primary key backwards and finds each action's second row by audit_id.
const auditSQL = `
SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, b.begun, {micros e.written_at - ` + epoch + `}, NVL(e.changed, 0), e.failure
FROM (
  SELECT c.pos, c.id, c.who, c.action, c.selection, c.why, c.begun FROM (
    SELECT /*+ INDEX_DESC(a (pos)) */ a.pos, a.id, a.who, a.action, a.selection, a.why, {micros a.written_at - ` + epoch + `} AS begun
    FROM {audit} a
    WHERE a.pos < ? AND a.ended = 0
    ORDER BY a.pos DESC
  ) c
  WHERE ROWNUM <= ?
) b LEFT JOIN {audit} e ON e.id = b.id AND e.ended = 1
ORDER BY b.pos DESC`

const viewLanesSQL = `
SELECT l.lane, l.owner, l.epoch, {micros l.lease_until - ` + now + `},
    CASE WHEN l.served_at > ` + epoch + ` THEN {micros ` + now + ` - l.served_at} END
FROM {lane} l
ORDER BY l.lane`

// viewDoneSQL scans done's primary key backwards.
const viewDoneSQL = `
SELECT c.pos, c.ago, c.took, c.first_time FROM (
  SELECT /*+ INDEX_DESC(d (done_at pos)) */ d.pos, {micros ` + now + ` - d.done_at} AS ago, {micros d.done_at - d.created_at} AS took,
    CASE WHEN d.outcome = 'published' AND d.replay = 0 THEN 1 ELSE 0 END AS first_time
  FROM {done} d
  ORDER BY d.done_at DESC, d.pos DESC
) c
WHERE ROWNUM <= ?`

// viewReasonsSQL scans parked's primary key backwards.
const viewReasonsSQL = `
SELECT c.state, c.topic, c.reason FROM (
  SELECT /*+ INDEX_DESC(p (pos)) */ p.state, p.topic, p.reason
  FROM {parked} p
  ORDER BY p.pos DESC
) c
WHERE ROWNUM <= ?`

// waitSince is the start of a retry's wait. A replay keeps the created_at of the original.
const waitSince = `CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END`

// waitingLanesSQL is like pollSQL, but covers all lanes and all retries that are not shelved.
const waitingLanesSQL = `
SELECT l.lane FROM {lane} l
WHERE ` + workSQL + `
   OR (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM {parked} p
       WHERE p.state = 2 AND p.lane = l.lane) < ` + firstShelf

// laneWaitsSQL reads a lane's first rows by ready's primary key and parked_due_at.
const laneWaitsSQL = `
SELECT w.topic, w.state, {micros ` + now + ` - w.since} FROM (
  SELECT u.topic, u.state, MIN(u.since) AS since FROM (
    (SELECT c.topic, 'ready' AS state, c.since FROM (
      SELECT /*+ INDEX(r (lane seq)) */ r.topic, r.ready_at AS since FROM {ready} r
      WHERE r.lane = ? ORDER BY r.seq
    ) c WHERE ROWNUM <= ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT c.topic, 'ready', c.since FROM (
      SELECT /*+ INDEX(p (state lane available_at)) */ p.topic, p.available_at AS since FROM {parked} p
      WHERE p.state = 1 AND p.lane = ? AND p.available_at <= ` + now + ` ORDER BY p.available_at
    ) c WHERE ROWNUM <= ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT c.topic, 'retry', c.since FROM (
      SELECT /*+ INDEX(p (state lane available_at)) */ p.topic, ` + waitSince + ` AS since FROM {parked} p
      WHERE p.state = 2 AND p.lane = ? AND p.available_at < ` + firstShelf + ` ORDER BY p.available_at
    ) c WHERE ROWNUM <= ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT c.topic, 'retry', c.since FROM (
      SELECT /*+ INDEX_DESC(p (state lane available_at)) */ p.topic, ` + waitSince + ` AS since FROM {parked} p
      WHERE p.state = 2 AND p.lane = ? AND p.available_at < ` + firstShelf + ` ORDER BY p.available_at DESC
    ) c WHERE ROWNUM <= ` + sqlstore.WaitRows + `)
  ) u
  GROUP BY u.topic, u.state
) w`

// firstWaitsSQL reads the first rows of parked's primary key.
const firstWaitsSQL = `
SELECT w.topic, 'retry', {micros ` + now + ` - w.since} FROM (
  SELECT f.topic, MIN(f.since) AS since FROM (
    SELECT c.topic, c.state, c.available_at, c.since FROM (
      SELECT /*+ INDEX(p (pos)) */ p.topic, p.state, p.available_at, ` + waitSince + ` AS since FROM {parked} p ORDER BY p.pos
    ) c WHERE ROWNUM <= ` + sqlstore.WaitParked + `
  ) f
  WHERE f.state = 2 AND f.available_at < ` + firstShelf + `
  GROUP BY f.topic
) w`

// viewMessageSQL uses the three indexes on id.
const viewMessageSQL = `
SELECT 'ready', r.lane, r.seq, r.topic, r.key, CASE WHEN r.key_hash IS NULL THEN 0 ELSE 1 END, r.type, 0, r.replay, CAST(NULL AS RAW(2000)),
  {micros ` + now + ` - r.created_at}, {micros ` + now + ` - r.ready_at}, CAST(NULL AS NUMBER),
  {micros r.created_at - ` + epoch + `}
FROM {ready} r WHERE r.id = ?
UNION ALL
SELECT CASE p.state WHEN 1 THEN 'scheduled' WHEN 2 THEN 'retry' WHEN 3 THEN 'held' ELSE 'dead' END,
  p.lane, NVL(p.seq, 0), p.topic, p.key, CASE WHEN p.key_hash IS NULL THEN 0 ELSE 1 END, p.type, p.attempts, p.replay, p.reason,
  {micros ` + now + ` - p.created_at}, {micros ` + now + ` - p.parked_at}, {micros p.available_at - ` + now + `},
  {micros p.created_at - ` + epoch + `}
FROM {parked} p WHERE p.id = ?
UNION ALL
SELECT d.outcome, d.lane, NVL(d.seq, 0), d.topic, d.key, CASE WHEN d.key_hash IS NULL THEN 0 ELSE 1 END, d.type, d.attempts, d.replay, d.reason,
  {micros ` + now + ` - d.created_at}, {micros ` + now + ` - d.done_at}, CAST(NULL AS NUMBER),
  {micros d.created_at - ` + epoch + `}
FROM {done} d WHERE d.id = ?`

// ViewContent's statements combine a list of columns with a row, found by an index on id.
// No LOB passes through a CASE, a UNION or a sort.
const (
	viewHeaders = `
SELECT m.content_type, NVL(DBMS_LOB.GETLENGTH(m.payload), 0), m.headers`
	viewPayload = viewHeaders + `,
    CASE WHEN m.payload_empty = 1 OR DBMS_LOB.GETLENGTH(m.payload) = 0 THEN 1 ELSE 0 END, m.payload`
	ofReady = `
FROM {ready} m WHERE m.id = ?`
	ofParked = `
FROM {parked} m WHERE m.pos = (SELECT /*+ INDEX(n (id)) */ MAX(n.pos) FROM {parked} n WHERE n.id = ?)`
	ofDone = `
FROM {done} m WHERE m.pos = (SELECT /*+ INDEX(n (id)) */ MAX(n.pos) FROM {done} n WHERE n.id = ?)`
)

// The roster has few rows.

const announceSQL = `
INSERT INTO {relay} (owner, seen_at, expires_at) VALUES (?, ` + now + `, ` + later + `)`

const withdrawSQL = `
DELETE FROM {relay} WHERE owner = ?`

// lockExpiredSQL never waits, so two relays cannot deadlock over each other's entries.
const lockExpiredSQL = `
SELECT r.owner FROM {relay} r WHERE r.expires_at <= ` + now + `
FOR UPDATE SKIP LOCKED`

const relaysSQL = `
SELECT r.owner, {micros ` + now + ` - r.seen_at} FROM {relay} r WHERE r.expires_at > ` + now

// Each receiver has one row with its last report.

const reportSQL = `
INSERT INTO {receiver} (owner, report, seen_at) VALUES (?, ?, ` + now + `)`

const deleteReportSQL = `
DELETE FROM {receiver} WHERE owner = ?`

// oldReportsSQL never waits, like lockExpiredSQL.
const oldReportsSQL = `
SELECT r.owner FROM {receiver} r WHERE r.seen_at < ` + ago + `
FOR UPDATE SKIP LOCKED`

const reportsSQL = `
SELECT r.owner, r.report, {micros ` + now + ` - r.seen_at} FROM {receiver} r`

// The entries of pauses and paces are found by their primary key.

const entriesSQL = `
SELECT e.name, e."NUMBER", e.value FROM {control} e WHERE e.kind = ?`

// addEntrySQL fails if the entry exists (ORA-00001).
const addEntrySQL = `
INSERT INTO {control} ("NUMBER", value, kind, name) VALUES (?, ?, ?, ?)`

// lockEntrySQL checks the number again after a wait, like fenceSQL.
const lockEntrySQL = `
SELECT e."NUMBER" FROM {control} e
WHERE e.kind = ? AND e.name = ? AND e."NUMBER" = ?` + waitForLock

// setEntrySQL and deleteEntrySQL run under the lock that lockEntrySQL takes.

const setEntrySQL = `
UPDATE {control} SET "NUMBER" = ?, value = ? WHERE kind = ? AND name = ?`

const deleteEntrySQL = `
DELETE FROM {control} WHERE kind = ? AND name = ?`

// swapAllSQL checks the number again after a wait. The server counts the rows of the whole array.
const swapAllSQL = `
UPDATE /*+ INDEX(e (kind name)) */ {control} e SET "NUMBER" = ?, value = ? WHERE e.kind = ? AND e.name = ? AND e."NUMBER" = ?`

// shelvesSQL reads one entry of parked_due_at per lane. NO_MERGE keeps the subquery from running for each use of its result.
const shelvesSQL = `
SELECT c.lane, c.epoch, c.owned, c.claimable, {micros c.first_at - ` + epoch + `} FROM (
  SELECT /*+ NO_MERGE */ l.lane, l.epoch, CASE WHEN l.owner IS NULL THEN 0 ELSE 1 END AS owned,
    CASE WHEN ` + isFree + ` THEN 1 ELSE 0 END AS claimable,
    (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM {parked} p
     WHERE p.state = 2 AND p.lane = l.lane AND p.available_at >= ` + farInstant + `) AS first_at
  FROM {lane} l
) c
WHERE c.first_at IS NOT NULL
ORDER BY c.lane`

// shelvedSQL runs after the fence. It reads one range of parked_due_at.
const shelvedSQL = `
SELECT c.pos FROM (
  SELECT /*+ INDEX(p (state lane available_at)) */ p.pos
  FROM {parked} p
  WHERE p.state = 2 AND p.lane = ? AND p.available_at >= ` + farInstant + ` AND p.available_at < ` + farInstant + `
  ORDER BY p.available_at, p.pos
) c
WHERE ROWNUM <= ?`

// sessionSQL describes the server and the session. It needs no privilege on V$ views.
const sessionSQL = `
SELECT v.product, v.version, SYS_CONTEXT('USERENV', 'DATABASE_ROLE'), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA'),
    SYS_CONTEXT('USERENV', 'SESSION_USER'), (SELECT COUNT(*) FROM session_privs p WHERE p.privilege = 'SELECT ANY TABLE'),
    SYS_CONTEXT('USERENV', 'DB_NAME') || '/' || SYS_CONTEXT('USERENV', 'CON_NAME')
FROM product_component_version v
WHERE v.product LIKE 'Oracle%'`

// eachTable has a bind for each name in [sqlstore.TableNames].
const eachTable = `(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`

// schemaSQL names the schema in which a bare name is looked up first.
const schemaSQL = `SELECT SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA') FROM DUAL`

// tablesSQL lists the tables that exist.
const tablesSQL = `
SELECT t.table_name, t.segment_created, t.temporary FROM all_tables t
WHERE t.owner = ? AND t.table_name IN ` + eachTable

// neighborsSQL lists the tables that may be an outbox's, in the given schema or else the session's.
const neighborsSQL = `
SELECT t.table_name FROM all_tables t
WHERE t.owner = NVL(?, SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA'))
  AND (UPPER(t.table_name) LIKE '%META' OR UPPER(t.table_name) LIKE '%PARKED')`

// columnsSQL lists the columns of tables and views.
const columnsSQL = `
SELECT c.table_name, c.column_name FROM all_tab_columns c
WHERE c.owner = ? AND c.table_name IN ` + eachTable

// synonymsSQL lists the private synonyms that have a table's name.
const synonymsSQL = `
SELECT y.synonym_name FROM all_synonyms y
WHERE y.owner = ? AND y.synonym_name IN ` + eachTable

// ownSynonymsSQL is like synonymsSQL for the session's user.
const ownSynonymsSQL = `
SELECT y.synonym_name FROM user_synonyms y
WHERE y.synonym_name IN ` + eachTable

// unloggedSQL lists the LOBs that are NOLOGGING, or have such a partition. Ordinary writes to tables and indexes
// are logged in any case.
const unloggedSQL = `
SELECT DISTINCT u.table_name, u.column_name FROM (
  SELECT b.owner, b.table_name, b.column_name, b.logging FROM all_lobs b
  UNION ALL
  SELECT p.table_owner, p.table_name, p.column_name, p.logging FROM all_lob_partitions p
) u
WHERE u.logging = 'NO' AND u.owner = ? AND u.table_name IN ` + eachTable + `
ORDER BY 1, 2`

// forcedSQL reports whether the database overrides NOLOGGING. Few users may read it.
const forcedSQL = `SELECT d.force_logging FROM v$database d`

// allocateSQL is a format. It creates the segments of a table, its indexes and its LOBs.
const allocateSQL = `ALTER TABLE %s ALLOCATE EXTENT`

// indexesSQL reads the indexes of the tables.
const indexesSQL = `
SELECT i.index_name, i.status FROM all_indexes i
WHERE i.table_owner = ? AND i.table_name IN ` + eachTable

// identitiesSQL reads the identity columns and the end of each sequence's cache. The end is 0 if the user may not use
// the sequence.
const identitiesSQL = `
SELECT c.table_name, c.sequence_name, c.identity_options,
    (SELECT NVL(MAX(q.last_number), 0) FROM all_sequences q WHERE q.sequence_owner = c.owner AND q.sequence_name = c.sequence_name)
FROM all_tab_identity_cols c
WHERE c.owner = ? AND c.table_name IN ` + eachTable

// highestSeqSQL reads the last entry of each lane in ready's primary key, and the newest
// parked rows, which keep their seq.
const highestSeqSQL = `
SELECT NVL(MAX(h.seq), 0) FROM (
  SELECT (SELECT /*+ NO_UNNEST INDEX(r (lane seq)) */ MAX(r.seq) FROM {ready} r WHERE r.lane = l.lane) AS seq FROM {lane} l
  UNION ALL
  SELECT n.seq FROM (
    SELECT c.seq FROM (SELECT /*+ INDEX_DESC(p (pos)) */ p.seq FROM {parked} p ORDER BY p.pos DESC) c
    WHERE ROWNUM <= ?
  ) n
) h`

// highestPos, followed by a table, reads the last entry of its index on pos.
const highestPos = `SELECT NVL(MAX(pos), 0) FROM `

// drawSQL and incrementSQL are format strings, because the server chooses the sequence's name and DDL takes no binds.
const (
	drawSQL      = `SELECT %s.NEXTVAL FROM DUAL`
	incrementSQL = `ALTER TABLE %s MODIFY (%s GENERATED ALWAYS AS IDENTITY (INCREMENT BY %d ORDER))`
)

// policiesSQL finds the Virtual Private Database policies that apply to the user.
const policiesSQL = `
SELECT DISTINCT p.policy_name, p.object_name FROM all_policies p
WHERE p.object_owner = ? AND p.object_name IN ` + eachTable + `
  AND p.enable = 'YES' AND 'YES' IN (p.sel, p.upd, p.del)
  AND NOT EXISTS (SELECT 1 FROM session_privs s WHERE s.privilege = 'EXEMPT ACCESS POLICY')`

// foreignKeysSQL finds the foreign keys to the tables, among the tables the user sees.
const foreignKeysSQL = `
SELECT f.constraint_name, f.table_name, k.table_name FROM all_constraints k, all_constraints f
WHERE k.owner = ? AND k.table_name IN ` + eachTable + `
  AND f.r_owner = k.owner AND f.r_constraint_name = k.constraint_name AND f.status = 'ENABLED'`

// conditionSQL reads the text of a check.
const conditionSQL = `
SELECT k.search_condition_vc FROM all_constraints k WHERE k.owner = ? AND k.constraint_name = ?`

// restoreLanesSQL sets each epoch to the current time, so that no earlier lease passes the fence.
const restoreLanesSQL = `
INSERT INTO {lane} (lane, epoch)
SELECT n.lane, TRUNC({micros ` + now + ` - ` + epoch + `} / 1000)
FROM (SELECT LEVEL - 1 AS lane FROM DUAL CONNECT BY LEVEL <= {lanes}) n
WHERE NOT EXISTS (SELECT 1 FROM {lane} l WHERE l.lane = n.lane)`

// stepSQL fails with ORA-00904 before version 4.
const stepSQL = `
SELECT NVL(m.step, 0) FROM {meta} m`

// idSQL fails with ORA-00904 before version 5.
const idSQL = `
SELECT m.outbox_id FROM {meta} m`

const setIDSQL = `
UPDATE {meta} SET outbox_id = ? WHERE one = 1`

const restoreIDSQL = `
UPDATE {meta} SET outbox_id = SYS_GUID() WHERE one = 1 AND outbox_id IS NULL`

// metaSQL reads meta's row.
const metaSQL = `
SELECT m.version, m.lanes FROM {meta} m`

// lanesSQL counts the lane rows in range and out of range.
const lanesSQL = `
SELECT NVL(SUM(CASE WHEN l.lane BETWEEN 0 AND ? - 1 THEN 1 ELSE 0 END), 0), NVL(SUM(CASE WHEN l.lane BETWEEN 0 AND ? - 1 THEN 0 ELSE 1 END), 0)
FROM {lane} l`

// statements holds the SQL rendered for one set of tables. Each field is named after its
// constant.
type statements struct {
	readCommitted, serial, role                             string
	poll, pending, claim, free, own, fence, extend, release string
	pollStamped                                             string
	insert, schedule, cancel                                string
	dueScheduled, surface, surfacedTwice, deleteParked      string
	chooseReady                                             string
	shelfHeads, dueHeld                                     string
	settle                                                  string
	archiveReady, archiveParked, fail, failParked, hold     string
	expireReady, expireParked                               string
	deleteReady, demote, promote                            string
	stats, lockLane                                         string
	edit                                                    string
	requeueWaiting, requeueUnplaced                         string
	requeueKeyless, requeueKeyed, discard, discardReady     string
	clock, replay, choosePurge, purge                       string
	purgeDue, claimPurge, purgeable                         string
	record, recorded, choosePurgeInbox, purgeInbox          string
	beforeRecords, undoRecords                              string
	recordedAll, verify, recordAfter                        listed
	beginRevision, raiseRevision, lastRevision, revise      string
	beginProgress, lastProgress, setProgress, progress      string
	writeAudit, audit, viewLanes, viewDone, viewReasons     string
	viewMessage, waitingLanes, laneWaits, firstWaits        string
	readyHeaders, parkedHeaders, doneHeaders                string
	readyPayload, parkedPayload, donePayload                string
	announce, withdraw, lockExpired, relays                 string
	report, deleteReport, oldReports, reports               string
	entries, addEntry, lockEntry, setEntry, deleteEntry     string
	swapAll                                                 string
	shelves, shelved                                        string
	highestSeq, highestParked, highestDone, highestAudit    string
	identities, policies, foreignKeys, neighbors            string
	condition, step, restoreLanes                           string
	schema, columns, synonyms, ownSynonyms                  string
	unlogged, forced                                        string
	id, setID, restoreID                                    string
	session, tables, indexes, meta, lanes                   string
	chooseExcept, ready, dueHeads                           filtered
	parked, requeueLanes, discardLanes, findReady           filtered
	chooseRequeue, chooseDiscard, chooseReplay              filtered
	readParked, keysOfReady, keysOfParked                   listed
	lockScheduled, lockPurge, lockPurgeInbox                listed
}

func render(t dialect.Tables) statements {
	x := func(text string) string {
		text, _ = number(strings.TrimSpace(text), 0)
		return expand(text, t)
	}
	f := func(text string) filtered {
		head, tail, _ := strings.Cut(strings.TrimSpace(text), "{filter}")
		head, binds := number(head, 0)
		q := filtered{head: expand(head, t), binds: binds}
		for part := range strings.SplitSeq(tail, "?") {
			q.tail = append(q.tail, expand(part, t))
		}
		return q
	}
	l := func(text string, width int) listed {
		head, tail, _ := strings.Cut(strings.TrimSpace(text), "{list}")
		head, binds := number(head, 0)
		return listed{head: expand(head, t), tail: expand(tail, t), binds: binds, width: width}
	}
	return statements{
		readCommitted: x(readCommittedSQL), serial: serialSQL, role: x(roleSQL),
		poll: x(pollSQL), pollStamped: x(pollStampedSQL), pending: x(pendingSQL), claim: x(claimSQL), free: x(freeSQL), own: x(ownSQL),
		fence: x(fenceSQL), extend: x(extendSQL), release: x(releaseSQL),
		insert: x(insertSQL), schedule: x(scheduleSQL), cancel: x(cancelSQL),
		dueScheduled: x(dueScheduledSQL), surface: x(surfaceSQL), surfacedTwice: x(surfacedTwiceSQL), deleteParked: x(deleteParkedSQL),
		chooseReady: x(chooseReadySQL), chooseExcept: f(chooseExceptSQL), ready: f(readySQL),
		dueHeads: f(dueHeadsSQL), shelfHeads: x(shelfHeadsSQL), dueHeld: x(dueHeldSQL + strings.Repeat("\nUNION ALL"+dueHeldSQL, heldKeys-1)),
		settle:       x(settleSQL),
		archiveReady: x(archiveReadySQL), archiveParked: x(archiveParkedSQL), fail: x(failSQL), failParked: x(failParkedSQL), hold: x(holdSQL),
		expireReady: x(expireReadySQL), expireParked: x(expireParkedSQL),
		deleteReady: x(deleteReadySQL), demote: x(demoteSQL), promote: x(promoteSQL),
		stats: x(statsSQL), lockLane: x(lockLaneSQL),
		edit:           x(editSQL),
		requeueWaiting: x(requeueWaitingSQL), requeueUnplaced: x(requeueUnplacedSQL),
		requeueKeyless: x(requeueKeylessSQL), requeueKeyed: x(requeueKeyedSQL), discard: x(discardSQL), discardReady: x(discardReadySQL),
		clock: x(clockSQL), replay: x(replaySQL), choosePurge: x(choosePurgeSQL), purge: x(purgeSQL),
		purgeDue: x(purgeDueSQL), claimPurge: x(claimPurgeSQL), purgeable: x(purgeableSQL),
		record: x(recordSQL), recorded: x(recordedSQL), choosePurgeInbox: x(choosePurgeInboxSQL), purgeInbox: x(purgeInboxSQL),
		beforeRecords: beforeRecordsSQL, undoRecords: undoRecordsSQL, recordedAll: l(recordedAllSQL, 1),
		verify: l(verifySQL, 1), recordAfter: l(recordAfterSQL, 1),
		beginRevision: x(beginRevisionSQL), raiseRevision: x(raiseRevisionSQL), lastRevision: x(lastRevisionSQL), revise: x(reviseSQL),
		beginProgress: x(beginProgressSQL), lastProgress: x(lastProgressSQL), setProgress: x(setProgressSQL), progress: x(progressSQL),
		writeAudit: x(writeAuditSQL), audit: x(auditSQL),
		viewLanes: x(viewLanesSQL), viewDone: x(viewDoneSQL), viewReasons: x(viewReasonsSQL), viewMessage: x(viewMessageSQL),
		waitingLanes: x(waitingLanesSQL), laneWaits: x(laneWaitsSQL), firstWaits: x(firstWaitsSQL),
		readyHeaders: x(viewHeaders + ofReady), parkedHeaders: x(viewHeaders + ofParked), doneHeaders: x(viewHeaders + ofDone),
		readyPayload: x(viewPayload + ofReady), parkedPayload: x(viewPayload + ofParked), donePayload: x(viewPayload + ofDone),
		announce: x(announceSQL), withdraw: x(withdrawSQL), lockExpired: x(lockExpiredSQL), relays: x(relaysSQL),
		report: x(reportSQL), deleteReport: x(deleteReportSQL), oldReports: x(oldReportsSQL), reports: x(reportsSQL),
		entries: x(entriesSQL), addEntry: x(addEntrySQL), lockEntry: x(lockEntrySQL), setEntry: x(setEntrySQL), deleteEntry: x(deleteEntrySQL),
		swapAll: x(swapAllSQL),
		shelves: x(shelvesSQL), shelved: x(shelvedSQL),
		highestSeq: x(highestSeqSQL), highestParked: x(highestPos + "{parked}"), highestDone: x(highestPos + "{done}"), highestAudit: x(highestPos + "{audit}"),
		identities: x(identitiesSQL), policies: x(policiesSQL), foreignKeys: x(foreignKeysSQL), neighbors: x(neighborsSQL),
		condition: x(conditionSQL), step: x(stepSQL), restoreLanes: x(restoreLanesSQL),
		schema: schemaSQL, columns: x(columnsSQL), synonyms: x(synonymsSQL), ownSynonyms: x(ownSynonymsSQL),
		unlogged: x(unloggedSQL), forced: forcedSQL,
		id: x(idSQL), setID: x(setIDSQL), restoreID: x(restoreIDSQL),
		session: x(sessionSQL), tables: x(tablesSQL), indexes: x(indexesSQL), meta: x(metaSQL), lanes: x(lanesSQL),
		parked: f(parkedSQL), requeueLanes: f(requeueLanesSQL), discardLanes: f(discardLanesSQL), findReady: f(findReadySQL),
		chooseRequeue: f(chooseRequeueSQL), chooseDiscard: f(chooseDiscardSQL), chooseReplay: f(chooseReplaySQL),
		readParked: l(readParkedSQL, 1), keysOfReady: l(keysOfReadySQL, 1), keysOfParked: l(keysOfParkedSQL, 1),
		lockScheduled: l(lockScheduledSQL, 1), lockPurge: l(lockPurgeSQL, 1), lockPurgeInbox: l(lockPurgeInboxSQL, 2),
	}
}

// number numbers the binds in text from n + 1 and returns the new total. It runs before
// names are filled in, because a name may contain a question mark.
func number(text string, n int) (string, int) {
	first, rest, _ := strings.Cut(text, "?")
	if len(first) == len(text) {
		return text, n
	}
	var b strings.Builder
	b.WriteString(first)
	for part := range strings.SplitSeq(rest, "?") {
		n++
		b.WriteString(":" + strconv.Itoa(n) + part)
	}
	return b.String(), n
}

// expand fills names into a text, and keeps a write from running in parallel.
func expand(text string, t dialect.Tables) string {
	if m := writes.FindStringSubmatch(text); m != nil {
		text = m[1] + " /*+ DISABLE_PARALLEL_DML " + m[2] + "*/ " + text[len(m[0]):]
	}
	text = intervals.ReplaceAllString(text, `(EXTRACT(DAY FROM ($1)) * 86400000000 + EXTRACT(HOUR FROM ($1)) * 3600000000`+
		` + EXTRACT(MINUTE FROM ($1)) * 60000000 + TRUNC(EXTRACT(SECOND FROM ($1)) * 1000000))`)
	// An unqualified index is created in the session's schema, not in its table's.
	text = strings.ReplaceAll(text, "{index:", sqlstore.SchemaPlaceholder(t)+"{name:")
	return dialect.Expand(text, t, quote)
}

var (
	intervals = regexp.MustCompile(`\{micros ([^{}]+)\}`)
	// writes finds a write's keyword and its hints. A statement has only one comment with hints.
	writes = regexp.MustCompile(`^\s*(INSERT|UPDATE|DELETE) (?:/\*\+ ([^*]*)\*/ )?`)
)

// listed is a statement around a list of binds, or of tuples of binds.
type listed struct {
	head, tail string
	binds      int // the number of binds in head
	width      int // the number of binds in a tuple
}

// mostInList bounds a list. Oracle allows 1,000 elements up to version 21 (ORA-01795).
const mostInList = 1000

// lengths lists the allowed list sizes. There are few, so that the server can cache all their statements. A shorter
// list is padded with its last element.
var lengths = []int{1, 10, 100, 500, mostInList}

// padded returns the size of the list for n elements.
func padded(n int) int {
	for _, length := range lengths {
		if length >= n {
			return length
		}
	}
	return n
}

// most returns the largest list that q takes.
func (q listed) most() int { return mostInList / q.width }

// with renders the statement for at least n elements, up to q.most(), and returns their
// number.
func (q listed) with(n int) (string, int) {
	n = padded(n)
	var b strings.Builder
	b.WriteString(q.head)
	bind := q.binds
	for i := range n {
		if i > 0 {
			b.WriteString(", ")
		}
		if q.width > 1 {
			b.WriteString("(")
		}
		for j := range q.width {
			if j > 0 {
				b.WriteString(", ")
			}
			bind++
			b.WriteString(":" + strconv.Itoa(bind))
		}
		if q.width > 1 {
			b.WriteString(")")
		}
	}
	b.WriteString(q.tail)
	return b.String(), n
}
