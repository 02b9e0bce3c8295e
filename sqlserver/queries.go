package sqlserver

import (
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// All statements follow these rules. They come from Microsoft's reference, cited by page
// title, and from others' published probes. We have not confirmed them on a real server.
//
//   - Every statement runs in a READ COMMITTED transaction. A pooled session may have been
//     left at SNAPSHOT or SERIALIZABLE, which refuse READPAST.
//   - Polls, stats, samples, claims, purges, FindReady and Surface use READPAST. A read for delivery
//     that uses it must then find the rows that it skipped; see locking.go. READPAST
//     needs READCOMMITTEDLOCK if READ_COMMITTED_SNAPSHOT is ON, and ROWLOCK because it
//     skips only row locks ("Table hints"). That page allows only one of the two per table,
//     but Rebus.SqlServer's lease transport and others use both.
//   - READPAST alone skips the rows that are being written. Only with UPDLOCK does it also skip those that
//     another UPDLOCK holds. A read without a lock hint waits for writers only if READ_COMMITTED_SNAPSHOT is OFF.
//   - READUNCOMMITTED only lists lanes and finds reasons to leave a row for later. Nothing it reads is kept.
//   - UPDLOCK holds until the transaction ends. It locks one row by primary key, or the TOP
//     rows in index order. A sort would lock every row before TOP applies. If an index has all the
//     columns that a query needs, only its entries are locked.
//   - FORCESEEK, INDEX and LOOP JOIN fix the plan even if statistics are stale. A scan
//     would wait for and lock producers' rows. INDEX (1) is the clustered index.
//   - FORCESEEK needs a condition on the index's first column, or the statement fails with error 8622. A literal
//     that a CHECK implies may not count. A correlated MAX may fail too, so lookups use TOP (1).
//   - Any such condition satisfies FORCESEEK. With lane = @p2 beside a join, the server could read the whole
//     lane for each joined row. So a list's entries carry even the leading columns that are the same in all.
//     .ci/tsql checks these two rules.
//   - A list is one ASCII JSON parameter, which OPENJSON turns into rows, so neither the
//     text nor the number of parameters (at most 2,100) depends on it. A table-valued
//     parameter would need a type, which cannot be altered. Elements are objects, bytes are
//     hexadecimal, and n is the index, which OPENJSON ... WITH does not provide.
//   - A parameter has its column's type: int, bigint or varbinary. An id is binary(16), and
//     varchar columns are compared with literals.
//   - OUTPUT fails on a table with triggers. Triggers inflate row counts, and NOCOUNT hides
//     them. So rows are selected under the lock before they are changed. A few statements read
//     @@ROWCOUNT, which triggers and NOCOUNT leave alone.
//   - SYSUTCDATETIME is fixed for a statement, even while it waits for a lock, so one
//     statement locks and the next one writes. Its seven digits are always rounded to six
//     in the same way.
//   - The server ignores trailing zero bytes when it compares binary values, so comparisons
//     of a user's text also check DATALENGTH.

const (
	// now is the server's time.
	now = `CAST(SYSUTCDATETIME() AS datetime2(6))`
	// epoch is the Unix epoch.
	epoch = `CAST('1970-01-01T00:00:00' AS datetime2(6))`
)

// firstShelf is the start of shelf 0.
var firstShelf = `CAST('` + dialect.ShelfStart(0).Format(time.DateOnly) + `T00:00:00' AS datetime2(6))` //nolint:forbidigo // a fixed date

// after adds microseconds, a bigint expression, to a time. DATEADD takes an int, which
// holds only 36 minutes of them, so it adds days, seconds and microseconds separately.
func after(time, micros string) string {
	return `DATEADD(microsecond, CAST(` + micros + ` % 1000000 AS int), DATEADD(second, CAST(` + micros +
		` / 1000000 % 86400 AS int), DATEADD(day, CAST(` + micros + ` / 1000000 / 86400 AS int), ` + time + `)))`
}

// since converts Unix microseconds to a time.
func since(micros string) string { return `CAST(` + after(epoch, micros) + ` AS datetime2(6))` }

// fromNow adds microseconds to now, in the type of the time columns.
func fromNow(micros string) string { return `CAST(` + after(now, micros) + ` AS datetime2(6))` }

// micros1970 converts a time to Unix microseconds.
func micros1970(time string) string { return `DATEDIFF_BIG(microsecond, ` + epoch + `, ` + time + `)` }

// age is how many microseconds ago a time was.
func age(time string) string { return `DATEDIFF_BIG(microsecond, ` + time + `, ` + now + `)` }

// hexID converts a hexadecimal id to the column's type.
func hexID(text string) string { return `CONVERT(binary(16), ` + text + `, 2)` }

// hexBytes decodes hexadecimal to bytes of any length, so an oversized value fails instead
// of being truncated.
func hexBytes(text string) string { return `CONVERT(varbinary(max), ` + text + `, 2)` }

// The hints.
const (
	seekPK    = `WITH (FORCESEEK, INDEX (1))`
	glancePK  = `WITH (FORCESEEK, INDEX (1), READCOMMITTED)`
	probePK   = `WITH (FORCESEEK, INDEX (1), READPAST, ROWLOCK, READCOMMITTEDLOCK)`
	dirtyPK   = `WITH (FORCESEEK, INDEX (1), READUNCOMMITTED)`
	lockOne   = `WITH (FORCESEEK, INDEX (1), ` + lockRows + `)`
	lockRows  = `UPDLOCK, ROWLOCK, READCOMMITTEDLOCK`
	lockPast  = `UPDLOCK, READPAST, ROWLOCK, READCOMMITTEDLOCK`
	probePast = `READPAST, ROWLOCK, READCOMMITTEDLOCK`
)

// seek returns the table hints that force an index seek.
func seek(index string) string { return `WITH (FORCESEEK, INDEX ({name:` + index + `}))` }

// probe returns the table hints that force an index and skip locked rows.
func probe(index string) string {
	return `WITH (FORCESEEK, INDEX ({name:` + index + `}), ` + probePast + `)`
}

// dirty returns the table hints that force an index and read uncommitted rows.
func dirty(index string) string {
	return `WITH (FORCESEEK, INDEX ({name:` + index + `}), READUNCOMMITTED)`
}

// The lists.
const (
	refList    = `OPENJSON(@p1) WITH (nth int '$.n', lane int '$.l', place bigint '$.p', id varchar(32) '$.i')`
	keyList    = `OPENJSON(@p1) WITH (key_hash bigint '$.k')`
	headList   = `OPENJSON(@p1) WITH (blocking int '$.b', lane int '$.l', key_hash bigint '$.k', head bigint '$.h')`
	pausedList = `OPENJSON(@p1) WITH (topic varchar(max) '$.t', type varchar(max) '$.y')`
	swapList   = `OPENJSON(@p1) WITH (kind varchar(32) '$.kind', name varchar(256) '$.name', old_number bigint '$.old', number bigint '$.number',
    value varchar(max) '$.value')`
	failureList = `OPENJSON(@p1) WITH (nth int '$.n', lane int '$.l', place bigint '$.p', id varchar(32) '$.i', attempts int '$.a',
    dead int '$.d', blocking int '$.b', delay bigint '$.w', reason varchar(max) '$.r')`
	messageList = `OPENJSON(CAST(@p1 AS nvarchar(max))) WITH (nth int '$.n', lane int '$.lane', id varchar(32) '$.id', topic varchar(max) '$.topic',
    message_key varchar(max) '$.key', key_hash bigint '$.hash', type varchar(max) '$.type', content_type varchar(max) '$.content_type',
    payload varchar(max) '$.payload', headers varchar(max) '$.headers', revision bigint '$.revision', replay int '$.replay', delay bigint '$.delay')`
)

// readyOf and parkedOf join a list to its rows, by primary key, lane and id.
var (
	readyOf = `INNER LOOP JOIN {ready} AS r ` + seekPK + `
   ON r.lane = n.lane AND r.seq = n.place AND r.id = ` + hexID(`n.id`)
	parkedOf = `INNER LOOP JOIN {parked} AS p ` + seekPK + `
   ON p.pos = n.place AND p.id = ` + hexID(`n.id`) + ` AND p.lane = n.lane`
)

// someDue reports whether a lane has a parked row that is due, from the first entries of
// parked_due_at. someReady finds a lane's newest ready row.
func someDue(hints string) string {
	first := func(state string) string {
		return `(SELECT TOP (1) p.available_at FROM {parked} AS p ` + hints + `
         WHERE p.lane = l.lane AND p.state = '` + state + `' ORDER BY p.available_at) <= ` + now
	}
	return first(dialect.Retry) + `
    OR ` + first(dialect.Scheduled)
}

func someReady(hints string) string {
	return `(SELECT TOP (1) r.seq FROM {ready} AS r ` + hints + `
         WHERE r.lane = l.lane ORDER BY r.seq DESC)`
}

// laneFree is the condition that the owner @p1 can claim a lane. laneOwned is 1 if the lane has an owner.
const (
	laneFree  = `(l.owner = 0x OR l.lease_until <= ` + now + ` OR l.owner = @p1)`
	laneOwned = `CASE WHEN l.owner = 0x THEN 0 ELSE 1 END`
)

// served orders the lanes of a poll.
const served = `CASE WHEN l.served_at <= ` + now + ` THEN l.served_at ELSE ` + epoch + ` END`

// pollLanes returns the query of a poll. The text more follows its columns.
func pollLanes(more string) string {
	return `SELECT TOP (@p2) l.lane, l.epoch, CASE WHEN ` + someDue(probe("parked_due_at")) + ` THEN 1 ELSE 0 END AS due,
    ` + laneOwned + ` AS owned` + more + `
FROM {lane} AS l WITH (` + probePast + `)
WHERE ` + laneFree + `
  AND (` + someReady(probePK) + ` > 0
    OR ` + someDue(probe("parked_due_at")) + `)
ORDER BY ` + served + `, l.lane`
}

var pollSQL = `
-- Reads each lane's row, one entry of ready's primary key and two of parked_due_at. It
-- looks for the newest ready row, because ghost records collect at the old end. It skips
-- rows that are being written, such as an uncommitted message. It may return a lane whose row
-- is only locked, which claim then skips. A served_at in the future means that the clock was
-- set back. So does a lease_until there without an owner.
` + pollLanes("")

var pollStampedSQL = `
-- Like poll, with a row for the stamp. It skips a rule that is being changed. That costs the
-- relay a read of the rules.
SELECT u.lane, u.epoch, u.due, u.owned FROM (
SELECT f.lane, f.epoch, f.due, f.owned, f.served FROM (
` + pollLanes(`, `+served+` AS served`) + `) AS f
UNION ALL
SELECT -1, COALESCE(SUM(c.number), 0), 0, 0, ` + epoch + `
FROM {control} AS c ` + probePK + ` WHERE c.kind = 0x` + sqlstore.Hex(dialect.RuleKind) + `
) AS u
ORDER BY u.served, u.lane`

var pendingSQL = `
-- Like poll, but covers all lanes and skips no row, because a settle may leave work behind.
` + pendingWork(seekPK, seek("parked_due_at"))

var pendingUnlockedSQL = `
-- Like pending, but skips locked messages.
` + pendingWork(probePK, probe("parked_due_at"))

const lockIdleLanesSQL = `
-- Locks the lane rows that no other session has locked.
SELECT l.lane FROM {lane} AS l WITH (` + lockPast + `)`

// pendingWork returns the query of Pending, with the hints for ready and parked.
func pendingWork(ready, parked string) string {
	return `SELECT COALESCE(MAX(w.work), 0), COALESCE(MAX(w.held), 0)
FROM (
    SELECT
        CASE WHEN ` + someReady(ready) + ` > 0
    OR ` + someDue(parked) + ` THEN 1 ELSE 0 END AS work,
        CASE WHEN l.owner <> 0x AND l.lease_until > ` + now + ` AND l.owner <> @p1 THEN 1 ELSE 0 END AS held
    FROM {lane} AS l
) AS w`
}

const claimSQL = `
-- Locks one lane row by primary key. Skips it if another session holds the lock.
SELECT l.epoch FROM {lane} AS l WITH (FORCESEEK, INDEX (1), ` + lockPast + `)
WHERE l.lane = @p1 AND (l.owner = 0x OR l.lease_until <= ` + now + ` OR l.owner = @p2)`

var ownSQL = `
-- Runs under claim's lock.
UPDATE {lane}
SET owner = @p1, epoch = epoch + 1, served_at = ` + now + `, lease_until = ` + after(now, `@p2`) + `
WHERE lane = @p3`

const fenceSQL = `
-- The fence. Locks the lane row and reads its latest version, even under
-- READ_COMMITTED_SNAPSHOT. Returns a row only if the lease is still held.
SELECT l.epoch FROM {lane} AS l ` + lockOne + `
WHERE l.lane = @p1 AND l.owner = @p2 AND l.epoch = @p3`

var extendSQL = `
-- Runs after the fence.
UPDATE {lane} SET lease_until = ` + after(now, `@p1`) + ` WHERE lane = @p2`

const releaseSQL = `
-- Runs after the fence. Once the owner is cleared, the epoch no longer passes the fence.
-- Older relays look only at the time, so it must stay past if the clock is set back.
UPDATE {lane} SET owner = 0x, lease_until = ` + epoch + ` WHERE lane = @p1`

const updateabilitySQL = `
-- READ_ONLY on a secondary.
SELECT CAST(DATABASEPROPERTYEX(DB_NAME(), 'Updateability') AS nvarchar(128))`

const lockLaneSQL = `
-- Locks the lane row, waiting for any other writer.
SELECT l.lane FROM {lane} AS l ` + lockOne + ` WHERE l.lane = @p1`

// messageColumns are the columns of messageList as insert and schedule take them.
var messageColumns = `m.lane, ` + hexID(`m.id`) + `, ` + hexBytes(`m.topic`) + `, ` + hexBytes(`m.message_key`) + `, m.key_hash,
    ` + hexBytes(`m.type`) + `, ` + hexBytes(`m.content_type`) + `, ` + hexBytes(`m.payload`) + `, ` + hexBytes(`m.headers`) + `, m.revision, m.replay`

var insertSQL = `
-- ORDER BY makes the server assign seqs in list order ("INSERT", limitations). CONVERT
-- keeps NULL and empty values distinct.
INSERT INTO {ready} (` + enqueued + `)
SELECT ` + messageColumns + `
FROM ` + messageList + ` AS m
ORDER BY m.nth`

var scheduleSQL = `
-- Like insert.
INSERT INTO {parked} (` + enqueued + `, available_at)
SELECT ` + messageColumns + `,
    ` + after(now, `m.delay`) + `
FROM ` + messageList + ` AS m
ORDER BY m.nth`

// cancelText deletes the scheduled row with an id, and sets result to the number of deleted rows. It needs
// the variable @pos. If it waited for a transaction that rescheduled the message, only a second run finds the new row.
//
// Like Surface, it locks the row by its primary key before it locks an entry of parked_id. A single DELETE would
// take them in the other order, and the two could deadlock. READCOMMITTEDLOCK reads the latest version and locks no
// range, at any isolation level. So a read could not show at every level what the DELETE finds, but the count does.
func cancelText(id, result string) string {
	return `SET @pos = (SELECT p.pos FROM {parked} AS p WITH (FORCESEEK, INDEX ({name:parked_id}), READCOMMITTEDLOCK)
        WHERE p.id = ` + id + ` AND p.twin = 0);
    DELETE p FROM {parked} AS p WITH (FORCESEEK, INDEX (1), READCOMMITTEDLOCK) WHERE p.pos = @pos AND p.twin = 0;
    SET ` + result + ` = @@ROWCOUNT`
}

var cancelSQL = `
-- Only a scheduled row has twin 0. @p2 is an output parameter.
DECLARE @pos bigint;
` + cancelText(`CAST(@p1 AS binary(16))`, `@p2`)

// Surface's statements run after the fence.

var dueScheduledSQL = `
-- Scans parked_due_at and skips rows that an open transaction has inserted or canceled. The
-- lookup of id locks the row itself, so a later cancel waits. Two lookups by id report whether
-- the id is already ready, and whether an open transaction has inserted it. It never waits,
-- because the caller holds the lane row's lock.
SELECT TOP (@p2) p.pos, p.id,
    CASE WHEN (SELECT TOP (1) r.seq FROM {ready} AS r ` + probe("id") + ` WHERE r.id = p.id) IS NULL THEN 0 ELSE 1 END,
    CASE WHEN (SELECT TOP (1) r.seq FROM {ready} AS r ` + dirty("id") + ` WHERE r.id = p.id) IS NULL THEN 0 ELSE 1 END
FROM {parked} AS p WITH (FORCESEEK, INDEX ({name:parked_due_at}), ` + lockPast + `)
WHERE p.lane = @p1 AND p.state = 'scheduled' AND p.available_at <= ` + now + `
ORDER BY p.available_at, p.pos`

var surfaceSQL = `
-- By parked's primary key, in the order of the list.
INSERT INTO {ready} (` + content + `)
SELECT ` + contentOf(`p`) + `
FROM ` + refList + ` AS n
` + parkedOf + `
ORDER BY n.nth`

var surfacedTwiceSQL = `
-- By parked's primary key.
UPDATE p
SET state = 'dead', available_at = NULL, reason = @p2, twin = -p.pos
FROM ` + refList + ` AS n
` + parkedOf

var deleteParkedSQL = `
-- By parked's primary key.
DELETE p
FROM ` + refList + ` AS n
` + parkedOf

// With READ_COMMITTED_SNAPSHOT ON, Ready reads in five steps. They keep the order even if the setting has been
// turned OFF since it was read. A scan then has no snapshot, so it could pass message n's place before it is
// inserted and still find n + 1. Therefore boundReady first fixes the last seq to read. Every row up to it already
// had its seq, so the previous message of its key committed before chooseReady starts.
//
// Blocked keys are read under the lane row's lock, or a key's head could move during the
// read. Every change to parked rows, except scheduled ones, holds that lock.

const boundReadySQL = `
-- One range of ready's primary key.
SELECT MAX(b.seq) FROM (
    SELECT TOP (@p3) r.seq FROM {ready} AS r ` + seekPK + `
    WHERE r.lane = @p1 AND r.seq > @p2
    ORDER BY r.seq
) AS b`

const chooseReadySQL = `
-- One range of ready's primary key.
SELECT TOP (@p4) r.seq, r.id, r.key_hash, DATALENGTH(r.headers), COALESCE(DATALENGTH(r.payload), 0)
FROM {ready} AS r ` + seekPK + `
WHERE r.lane = @p1 AND r.seq > @p2 AND r.seq <= @p3
ORDER BY r.seq`

const chooseExceptSQL = `
-- Like chooseReady, without the listed keys.
SELECT TOP (@p5) r.seq, r.id, r.key_hash, DATALENGTH(r.headers), COALESCE(DATALENGTH(r.payload), 0)
FROM {ready} AS r ` + seekPK + `
WHERE r.lane = @p2 AND r.seq > @p3 AND r.seq <= @p4
  AND NOT EXISTS (SELECT 1 FROM ` + keyList + ` AS n WHERE n.key_hash = r.key_hash)
ORDER BY r.seq`

const snapshotsSQL = `
SELECT CAST(d.is_read_committed_snapshot_on AS int) FROM sys.databases AS d WHERE d.name = DB_NAME()`

const chooseUnlockedSQL = `
-- Like boundReady and chooseExcept, but skips locked rows. Runs under the lane row's lock.
SELECT TOP (@p5) b.seq, b.id, b.key_hash, b.headers_size, b.payload_size FROM (
    SELECT TOP (@p4) r.seq, r.id, r.key_hash, DATALENGTH(r.headers) AS headers_size, COALESCE(DATALENGTH(r.payload), 0) AS payload_size
    FROM {ready} AS r ` + probePK + `
    WHERE r.lane = @p2 AND r.seq > @p3
    ORDER BY r.seq
) AS b
WHERE NOT EXISTS (SELECT 1 FROM ` + keyList + ` AS n WHERE n.key_hash = b.key_hash)
ORDER BY b.seq`

const presentSQL = `
-- One range of ready's primary key, with its locked rows. An ordered seek follows the index, so
-- a page split hides no row from it.
SELECT r.seq, r.key_hash FROM {ready} AS r ` + dirtyPK + `
WHERE r.lane = @p1 AND r.seq > @p2 AND r.seq < @p3 AND r.key_hash IS NOT NULL
ORDER BY r.seq`

var blockedSQL = `
-- Reads one entry of parked_blocked per key.
SELECT n.key_hash
FROM ` + headList + ` AS n
WHERE (SELECT TOP (1) p.seq FROM {parked} AS p ` + seek("parked_blocked") + `
       WHERE p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash ORDER BY p.seq) IS NOT NULL`

var readySQL = `
-- By ready's primary key. Omits the payloads of blocked rows.
SELECT r.seq, 0, 0, r.lane, r.id, ` + envelopeOf(`r`) + `,
    CASE WHEN n.blocked = 0 THEN r.payload END, r.headers,
    ` + micros1970(`r.created_at`) + `, COALESCE(r.revision, 0), r.replay,
    ` + age(`r.ready_at`) + `, n.blocked
FROM OPENJSON(@p1) WITH (nth int '$.n', lane int '$.l', place bigint '$.p', id varchar(32) '$.i', blocked int '$.b') AS n
` + readyOf + `
ORDER BY n.nth`

// The statements of Due run under the lane row's lock.

const placeColumns = `p.pos, p.id, p.seq, p.key_hash, DATALENGTH(p.headers) + COALESCE(DATALENGTH(p.payload), 0) AS weight`

// headColumns adds whether the key has a held row, by parked_key. The lane equals a parameter of the outer query,
// which has no list to take it from. So the hint names the columns to seek.
var headColumns = placeColumns + `,
    COALESCE((SELECT TOP (1) 1 FROM {parked} AS h WITH (FORCESEEK ({name:parked_key} (lane, key_hash)))
        WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 'held' ORDER BY h.seq), 0)`

var dueHeadsSQL = `
-- Scans parked_due_at.
SELECT TOP (@p2) ` + headColumns + `
FROM {parked} AS p ` + seek("parked_due_at") + `
WHERE p.lane = @p1 AND p.state = 'retry' AND p.available_at <= ` + now + `
ORDER BY p.available_at, p.pos`

var dueUnpausedSQL = `
-- Like dueHeads, without the listed topics and types. An entry without a type matches any.
SELECT TOP (@p3) ` + headColumns + `
FROM {parked} AS p ` + seek("parked_due_at") + `
WHERE p.lane = @p2 AND p.state = 'retry' AND p.available_at <= ` + now + `
  AND NOT EXISTS (SELECT 1 FROM ` + pausedList + ` AS n
    WHERE p.topic = ` + hexBytes(`n.topic`) + ` AND DATALENGTH(p.topic) = DATALENGTH(` + hexBytes(`n.topic`) + `)
      AND (n.type IS NULL OR (p.type = ` + hexBytes(`n.type`) + ` AND DATALENGTH(p.type) = DATALENGTH(` + hexBytes(`n.type`) + `))))
ORDER BY p.available_at, p.pos`

var shelfHeadsSQL = `
-- Like dueHeads, for a shelf.
SELECT TOP (@p4) ` + headColumns + `
FROM {parked} AS p ` + seek("parked_due_at") + `
WHERE p.lane = @p1 AND p.state = 'retry' AND p.available_at >= ` + since(`@p2`) + ` AND p.available_at < ` + since(`@p3`) + `
ORDER BY p.available_at, p.pos`

var dueHeldSQL = `
-- Finds each key's next blocking row in parked_blocked, and the first held rows before that in parked_key.
SELECT h.pos, h.id, h.seq, h.key_hash, h.weight, 0
FROM ` + headList + ` AS n
OUTER APPLY (
    SELECT TOP (1) p.seq FROM {parked} AS p ` + seek("parked_blocked") + `
    WHERE p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash AND p.seq > n.head ORDER BY p.seq) AS b
CROSS APPLY (
    SELECT TOP (@p2) ` + placeColumns + ` FROM {parked} AS p ` + seek("parked_key") + `
    WHERE p.lane = n.lane AND p.key_hash = n.key_hash AND p.state = 'held' ORDER BY p.seq) AS h
WHERE b.seq IS NULL OR h.seq < b.seq`

// parkedColumns selects a parked row.
var parkedColumns = `COALESCE(p.seq, 0), p.pos, p.attempts, p.lane, p.id, ` + envelopeOf(`p`) + `,
    p.payload, p.headers,
    ` + micros1970(`p.created_at`) + `, COALESCE(p.revision, 0), p.replay,
    ` + age(`p.created_at`) + `, 0`

var readParkedSQL = `
-- By parked's primary key, in the order of the list.
SELECT ` + parkedColumns + `,
    ` + age(`p.available_at`) + `, COALESCE(p.reason, 0x)
FROM ` + refList + ` AS n
` + parkedOf + `
ORDER BY n.nth`

var settleSQL = `
-- Runs after the fence.
UPDATE {lane} SET lease_until = ` + after(now, `@p1`) + `, served_at = ` + now + ` WHERE lane = @p2`

// The statements below run after the fence, in its transaction, and use the primary key.

var keysOfReadySQL = `
SELECT DISTINCT r.key_hash
FROM ` + refList + ` AS n
` + readyOf + `
WHERE r.key_hash IS NOT NULL`

var keysOfParkedSQL = `
SELECT DISTINCT p.key_hash
FROM ` + refList + ` AS n
` + parkedOf + `
WHERE p.key_hash IS NOT NULL`

var archiveReadySQL = `
INSERT INTO {done} (seq, ` + content + `, attempts, outcome)
SELECT r.seq, ` + contentOf(`r`) + `, 1, 'published'
FROM ` + refList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var archiveParkedSQL = `
INSERT INTO {done} (seq, ` + content + `, attempts, outcome, reason)
SELECT p.seq, ` + contentOf(`p`) + `, p.attempts + 1, 'published', p.reason
FROM ` + refList + ` AS n
` + parkedOf + `
ORDER BY n.nth`

var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `0x` + sqlstore.Hex(s) },
	Concat:    `%s + %s`,
	Substring: `SUBSTRING(%s, %v, %v)`,
}

var expireReadySQL = `
INSERT INTO {done} (seq, ` + content + `, attempts, outcome, reason)
SELECT r.seq, ` + contentOf(`r`) + `, 0, 'discarded', ` + reasons.Literal(dialect.ExpiredReason) + `
FROM ` + refList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var expireParkedSQL = discardParked(reasons.Expired(`p.reason`))

var failSQL = `
INSERT INTO {parked} (seq, ` + content + `, attempts, reason, blocking, state, available_at, twin)
SELECT r.seq, ` + contentOf(`r`) + `, n.attempts, ` + hexBytes(`n.reason`) + `,
    CASE WHEN n.blocking = 1 AND r.key_hash IS NOT NULL THEN 1 ELSE 0 END,
    CASE WHEN n.dead = 1 THEN 'dead' ELSE 'retry' END,
    CASE WHEN n.dead = 0 THEN ` + after(now, `n.delay`) + ` END, r.seq
FROM ` + failureList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var failParkedSQL = `
UPDATE p
SET attempts = n.attempts, reason = ` + hexBytes(`n.reason`) + `,
    blocking = CASE WHEN n.blocking = 1 AND p.key_hash IS NOT NULL THEN 1 ELSE 0 END,
    state = CASE WHEN n.dead = 1 THEN 'dead' ELSE 'retry' END, parked_at = ` + now + `,
    available_at = CASE WHEN n.dead = 0 THEN ` + after(now, `n.delay`) + ` END
FROM ` + failureList + ` AS n
` + parkedOf

var holdSQL = `
INSERT INTO {parked} (seq, ` + content + `, state, twin)
SELECT r.seq, ` + contentOf(`r`) + `, 'held', r.seq
FROM ` + refList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var deleteReadySQL = `
DELETE r
FROM ` + refList + ` AS n
` + readyOf

// firstRows, demote and promote make the first row of each key its head again. They run
// under the lane row's lock, in every transaction that changed parked rows of these
// keys.

var firstRowsSQL = `
-- Finds each key's first blocking row in parked_blocked, and its first held row in
-- parked_key.
SELECT n.key_hash, b.seq, h.seq, h.pos, h.id
FROM ` + headList + ` AS n
OUTER APPLY (
    SELECT TOP (1) p.seq FROM {parked} AS p ` + seek("parked_blocked") + `
    WHERE p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash ORDER BY p.seq) AS b
OUTER APPLY (
    SELECT TOP (1) p.seq, p.pos, p.id FROM {parked} AS p ` + seek("parked_key") + `
    WHERE p.lane = n.lane AND p.key_hash = n.key_hash AND p.state = 'held' ORDER BY p.seq) AS h`

var demoteSQL = `
-- Holds each blocking retry that is not the first row of its key.
UPDATE p
SET state = 'held', blocking = 0, available_at = NULL
FROM ` + headList + ` AS n
INNER LOOP JOIN {parked} AS p ` + seek("parked_blocked") + `
   ON p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash AND p.seq > n.head
WHERE p.state = 'retry'`

var promoteSQL = `
-- By parked's primary key.
UPDATE p
SET state = 'retry', blocking = 1, available_at = ` + now + `
FROM ` + refList + ` AS n
` + parkedOf

// These conditions select the two kinds of retries. Each is a range of parked_due_at.
var (
	retrying = `p.state = 'retry' AND p.available_at < ` + firstShelf
	shelved  = `p.state = 'retry' AND p.available_at >= ` + firstShelf
)

// countParked counts the parked rows that meet a condition along parked_due_at, lane by lane, up
// to the limit.
func countParked(condition string) string {
	return `(SELECT COUNT_BIG(*) FROM (
        SELECT TOP (@p1) p.pos FROM {lane} AS l INNER LOOP JOIN {parked} AS p ` + probe("parked_due_at") + `
           ON p.lane = l.lane AND ` + condition + `) AS c)`
}

var statsSQL = `
-- Counts entries of ready's primary key, parked_due_at and parked_blocked, up to the limit.
-- Skips locked rows, because a health check must not wait for a producer.
SELECT
    (SELECT COUNT_BIG(*) FROM (
        SELECT TOP (@p1) r.seq FROM {lane} AS l INNER LOOP JOIN {ready} AS r ` + probePK + ` ON r.lane = l.lane) AS c),
    ` + countParked(`p.state = 'scheduled'`) + `,
    ` + countParked(retrying) + `,
    ` + countParked(`p.state = 'held'`) + `,
    ` + countParked(`p.state = 'dead'`) + `,
    (SELECT COUNT_BIG(*) FROM (
        SELECT DISTINCT TOP (@p1) p.lane, p.key_hash FROM {parked} AS p ` + probe("parked_blocked") + ` WHERE p.blocking = 1) AS c),
    (SELECT COALESCE(MAX(o.age), 0) FROM (
        SELECT ` + age(`(SELECT TOP (1) r.ready_at FROM {ready} AS r `+probePK+` WHERE r.lane = l.lane ORDER BY r.seq)`) + ` AS age
        FROM {lane} AS l
        UNION ALL
        SELECT ` + age(`(SELECT TOP (1) p.available_at FROM {parked} AS p `+probe("parked_due_at")+`
            WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.available_at)`) + `
        FROM {lane} AS l) AS o
     WHERE o.age > 0),
    (SELECT COUNT(*) FROM {lane} AS l WHERE l.owner <> 0x AND l.lease_until > ` + now + `),
    (SELECT COUNT(*) FROM {lane} AS l WHERE l.owner <> 0x AND l.lease_until <= ` + now + `),
    (SELECT COUNT(*) FROM {lane} AS l),
    ` + countParked(shelved)

// In the operators' statements, {filter} stands for the conditions of a [dialect.Filter];
// see [sqlstore.Filtered]. Their parameters follow the statement's own.

var parkedSQL = `
-- Scans parked's primary key, or an index that suits the filter.
SELECT TOP (@p2) ` + parkedColumns + `,
    p.state, p.blocking, COALESCE(p.reason, 0x),
    DATEDIFF_BIG(microsecond, ` + now + `, p.available_at),
    ` + micros1970(`p.parked_at`) + `
FROM {parked} AS p
WHERE p.pos > @p1{filter}
ORDER BY p.pos`

// requeueable matches the rows that Requeue changes. A message that was never ready is
// scheduled again, and an id can be scheduled only once.
const requeueable = `
      AND (p.state = 'dead' OR (p.state IN ('scheduled', 'retry') AND p.available_at > ` + now + `))
      AND (p.seq IS NOT NULL OR p.state = 'scheduled' OR NOT EXISTS (
        SELECT 1 FROM {parked} AS o
        WHERE o.id = p.id AND o.seq IS NULL AND (o.state = 'scheduled' OR o.pos < p.pos)))`

// everyLane selects the lanes' numbers. They never change, so it need not wait for a lane that is being written.
const everyLane = `SELECT l.lane FROM {lane} AS l ` + dirtyPK + `
WHERE l.lane >= 0`

const requeueLanesSQL = `
-- Finds the lanes with rows to requeue.
` + everyLane + `
  AND EXISTS (SELECT 1 FROM {parked} AS p WHERE p.lane = l.lane` + requeueable + `{filter})
ORDER BY l.lane`

const discardLanesSQL = `
-- Finds the lanes with rows to discard.
` + everyLane + `
  AND EXISTS (SELECT 1 FROM {parked} AS p WHERE p.lane = l.lane{filter})
ORDER BY l.lane`

// chosenColumns selects a row for an operator to change.
const chosenColumns = `p.pos, p.id, CASE WHEN p.seq IS NULL THEN 0 ELSE 1 END, p.key_hash, CASE WHEN p.state = 'dead' THEN 1 ELSE 0 END`

const chooseRequeueSQL = `
-- Runs under the lane row's lock. Sorts by seq, so that a limit leaves out a key's newest
-- rows.
SELECT TOP (@p2) ` + chosenColumns + `
FROM {parked} AS p
WHERE p.lane = @p1` + requeueable + `{filter}
ORDER BY CASE WHEN p.seq IS NULL THEN 1 ELSE 0 END, p.seq, p.pos`

const chooseDiscardSQL = `
-- Like chooseRequeue.
SELECT TOP (@p2) ` + chosenColumns + `
FROM {parked} AS p
WHERE p.lane = @p1{filter}
ORDER BY CASE WHEN p.seq IS NULL THEN 1 ELSE 0 END, p.seq, p.pos`

var editSQL = `
-- By parked's primary key, under the lane row's lock.
UPDATE p
SET headers = @p2, payload = @p3
FROM ` + refList + ` AS n
` + parkedOf

// The steps of Requeue run under the lane row's lock, by parked's primary key.

var requeueWaitingSQL = `
UPDATE p
SET available_at = ` + now + `
FROM ` + refList + ` AS n
` + parkedOf

var requeueUnplacedSQL = `
UPDATE p
SET state = 'scheduled', twin = 0, available_at = ` + now + `, attempts = 0
FROM ` + refList + ` AS n
` + parkedOf

var requeueKeylessSQL = `
UPDATE p
SET state = 'retry', available_at = ` + now + `, attempts = 0
FROM ` + refList + ` AS n
` + parkedOf

var requeueKeyedSQL = `
-- Holds the rows. Then demote and promote pick each key's head.
UPDATE p
SET state = 'held', blocking = 0, available_at = NULL, attempts = 0
FROM ` + refList + ` AS n
` + parkedOf

var discardSQL = discardParked(`
    CASE WHEN p.state = 'scheduled' THEN CAST(CONCAT('` + frozen.DueMark + `', ` + micros1970(`p.available_at`) + `) AS varbinary(2000)) ELSE p.reason END`)

// discardParked returns the statement that copies parked rows to done as discarded.
func discardParked(reason string) string {
	return `
-- By parked's primary key, under the lane row's lock.
INSERT INTO {done} (seq, ` + content + `, attempts, outcome, reason)
SELECT p.seq, ` + contentOf(`p`) + `, p.attempts, 'discarded', ` + reason + `
FROM ` + refList + ` AS n
` + parkedOf + `
ORDER BY n.nth`
}

const findReadySQL = `
-- Scans ready's primary key, or its index on id. Skips uncommitted rows, and those that are
-- being settled.
SELECT TOP (@p3) r.seq, r.id
FROM {ready} AS r WITH (` + probePast + `)
WHERE r.lane = @p1 AND r.seq > @p2{filter}
ORDER BY r.seq`

var countReadySQL = `
-- By ready's primary key, under the lane row's lock.
SELECT COUNT(*)
FROM ` + refList + ` AS n
` + readyOf

var discardReadySQL = `
-- Like countReady.
INSERT INTO {done} (seq, ` + content + `, attempts, outcome)
SELECT r.seq, ` + contentOf(`r`) + `, 0, 'discarded'
FROM ` + refList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var clockSQL = `
-- The server's time in microseconds since 1970.
SELECT ` + micros1970(now)

var chooseReplaySQL = `
-- Scans a range of done's primary key, or its index on id. Takes only an id's newest row,
-- so that each id is replayed once. Skips ids that were done again since the replay began.
SELECT TOP (@p4) ` + micros1970(`d.done_at`) + `, d.pos, d.id,
    CASE WHEN (SELECT TOP (1) r.seq FROM {ready} AS r ` + seek("id") + ` WHERE r.id = d.id) IS NULL
      AND (SELECT TOP (1) p.pos FROM {parked} AS p ` + seek("parked_id") + ` WHERE p.id = d.id) IS NULL THEN 0 ELSE 1 END
FROM {done} AS d
WHERE d.done_at >= ` + since(`@p1`) + `
  AND (d.done_at > ` + since(`@p1`) + ` OR d.pos > @p2)
  AND d.done_at < ` + since(`@p6`) + `{filter}
  AND NOT EXISTS (
    SELECT 1 FROM {done} AS n ` + seek("done_id") + `
    WHERE n.id = d.id AND (n.done_at < ` + since(`@p3`) + ` OR n.done_at >= ` + since(`@p5`) + `)
      AND (n.done_at > d.done_at OR (n.done_at = d.done_at AND n.pos > d.pos)))
ORDER BY d.done_at, d.pos`

// doneList names done rows by their primary key.
const doneList = `OPENJSON(@p1) WITH (nth int '$.n', done_at bigint '$.t', pos bigint '$.p')`

var doneOf = `INNER LOOP JOIN {done} AS d ` + seekPK + `
   ON d.done_at = ` + since(`n.done_at`) + ` AND d.pos = n.pos`

var replaySQL = `
-- By done's primary key. Like a producer, it locks no lane. The replay count exceeds that
-- of all the id's done rows, so each replay is distinct.
INSERT INTO {ready} (` + content + `)
SELECT ` + strings.TrimSuffix(contentOf(`d`), ` d.replay`) + `
    1 + (SELECT TOP (1) o.replay FROM {done} AS o ` + seek("done_id") + ` WHERE o.id = d.id ORDER BY o.replay DESC)
FROM ` + doneList + ` AS n
` + doneOf + `
ORDER BY n.nth`

var choosePurgeSQL = `
-- Scans done's primary key, oldest first. Without a sort, TOP locks only the rows it
-- returns.
SELECT TOP (@p2) ` + micros1970(`d.done_at`) + `, d.pos
FROM {done} AS d WITH (FORCESEEK, INDEX (1), ` + lockPast + `)
WHERE d.done_at <= ` + fromNow(`@p1`) + `
ORDER BY d.done_at, d.pos`

var purgeSQL = `
-- By done's primary key; the rows are locked.
DELETE d
FROM ` + doneList + ` AS n
` + doneOf

var purgeableSQL = `
-- Scans done's primary key, oldest first.
SELECT COUNT(*) FROM (
    SELECT TOP (@p2) d.pos FROM {done} AS d WITH (FORCESEEK, INDEX (1))
    WHERE d.done_at <= ` + fromNow(`@p1`) + `) AS c`

var purgeDueSQL = `
-- A session that waited for the lock sees the new purge_at and gets no row. That time may
-- be after the session's own. Only one that is an interval ahead shows a clock set back.
-- A table of one row needs no plan hint.
SELECT m.one FROM {meta} AS m WITH (` + lockRows + `)
WHERE m.purge_at <= ` + fromNow(`@p1`) + `
   OR m.purge_at > ` + fromNow(`@p2`)

const claimPurgeSQL = `
-- Runs under purgeDue's lock.
UPDATE {meta} SET purge_at = ` + now + ` WHERE one = 1`

// Revisions. All use the primary key. An exact revision is read under the row's lock, and
// the write that follows goes to the same row.

const beginRevisionSQL = `
-- Creates a key's row. If another transaction wins the race, only this statement fails; see
-- record.
SET XACT_ABORT OFF;
INSERT INTO {revision} (key_hash, [key], revision)
SELECT @p1, @p2, 0
WHERE NOT EXISTS (SELECT 1 FROM {revision} AS k ` + seekPK + ` WHERE k.key_hash = @p1 AND k.[key] = @p2)`

const raiseRevisionSQL = `
-- Waits for another producer of the key.
UPDATE {revision} SET revision = revision + @p3 WHERE key_hash = @p1 AND [key] = @p2`

const lastRevisionSQL = `
-- Waits like raiseRevision, and keeps the lock.
SELECT k.revision FROM {revision} AS k ` + lockOne + ` WHERE k.key_hash = @p1 AND k.[key] = @p2`

var reviseSQL = `
-- Like insert, but runs after raiseRevision. In the list, revision counts the key's later
-- messages.
INSERT INTO {ready} (` + enqueued + `)
SELECT ` + strings.Replace(messageColumns, `m.revision`, `
    (SELECT k.revision FROM {revision} AS k `+seekPK+`
     WHERE k.key_hash = m.key_hash AND k.[key] = CAST(`+hexBytes(`m.message_key`)+` AS varbinary(512))) - m.revision`, 1) + `
FROM ` + messageList + ` AS m
ORDER BY m.nth`

const beginProgressSQL = `
-- Like beginRevision.
SET XACT_ABORT OFF;
INSERT INTO {progress} (consumer, key_hash, [key], revision)
SELECT @p1, @p2, @p3, 0
WHERE NOT EXISTS (SELECT 1 FROM {progress} AS k ` + seekPK + ` WHERE k.consumer = @p1 AND k.key_hash = @p2 AND k.[key] = @p3)`

const lastProgressSQL = `
-- Waits for any other transaction with the same consumer and key.
SELECT k.revision FROM {progress} AS k ` + lockOne + ` WHERE k.consumer = @p1 AND k.key_hash = @p2 AND k.[key] = @p3`

const setProgressSQL = `
UPDATE {progress} SET revision = @p4 WHERE consumer = @p1 AND key_hash = @p2 AND [key] = @p3`

const progressSQL = `
SELECT k.revision FROM {progress} AS k ` + seekPK + ` WHERE k.consumer = @p1 AND k.key_hash = @p2 AND k.[key] = @p3`

const recordSQL = `
-- Waits for any transaction that inserted the same primary key. Checking first would lock
-- the range around the key. With XACT_ABORT OFF, a duplicate fails only this statement. The
-- session's setting is restored when sp_executesql returns ("SET statements").
SET XACT_ABORT OFF;
INSERT INTO {inbox} (consumer_hash, message_hash, consumer, message_id) VALUES (@p1, @p2, @p3, @p4)`

var recordAllSQL = `
-- Like record. A duplicate undoes all rows. Without TOP, the server would ignore ORDER BY. If it
-- still inserts in another order, two such statements can deadlock, and the caller runs one again.
SET XACT_ABORT OFF;
INSERT INTO {inbox} (consumer_hash, message_hash, consumer, message_id)
SELECT TOP (@p4) @p2, CONVERT(binary(32), n.message, 2), @p3, ` + hexBytes(`n.id`) + `
FROM OPENJSON(@p1) WITH (nth int '$.n', message varchar(64) '$.m', id varchar(max) '$.i') AS n
ORDER BY n.nth`

const recordedAllSQL = `
-- By the primary key, at any isolation level. It can wait only for a transaction that has written
-- one of these records.
SELECT i.message_id
FROM OPENJSON(@p1) WITH (consumer varchar(64) '$.c', message varchar(64) '$.m') AS n
INNER LOOP JOIN {inbox} AS i ` + glancePK + `
   ON i.consumer_hash = CONVERT(binary(32), n.consumer, 2) AND i.message_hash = CONVERT(binary(32), n.message, 2)`

// witnessed is the condition that a witness holds. READCOMMITTED keeps no lock, whatever the handler's level.
const witnessed = `(@p3 = 0 OR EXISTS (SELECT 1 FROM {lane} AS l ` + glancePK + ` WHERE l.lane = @p1 AND l.owner = @p2 AND l.epoch = @p3))
  AND @p5 = (SELECT COUNT(*)
    FROM OPENJSON(@p4) WITH (consumer varchar(64) '$.c', message varchar(64) '$.m') AS n
    INNER LOOP JOIN {inbox} AS i ` + glancePK + `
       ON i.consumer_hash = CONVERT(binary(32), n.consumer, 2) AND i.message_hash = CONVERT(binary(32), n.message, 2))`

const verifySQL = `
SELECT CASE WHEN ` + witnessed + ` THEN 1 ELSE 0 END`

const recordAfterSQL = `
-- Like record. If the witness fails, the id is NULL, which is error 515. NOCOUNT would hide a count of rows.
SET XACT_ABORT OFF;
INSERT INTO {inbox} (consumer_hash, message_hash, consumer, message_id)
SELECT @p6, @p7, @p8, CASE WHEN ` + witnessed + ` THEN @p9 END`

const recordedSQL = `
-- By the primary key. Skips uncommitted rows.
SELECT COUNT(*) FROM {inbox} AS i ` + probePK + `
WHERE i.consumer_hash = CAST(@p1 AS binary(32)) AND i.message_hash = CAST(@p2 AS binary(32))`

var choosePurgeInboxSQL = `
-- Scans inbox_recorded_at, oldest first. It locks the index's entries, so that another purge
-- skips them. It does not lock the rows.
SELECT TOP (@p2) i.consumer_hash, i.message_hash
FROM {inbox} AS i WITH (FORCESEEK, INDEX ({name:inbox_recorded_at}), ` + lockPast + `)
WHERE i.recorded_at <= ` + fromNow(`@p1`) + `
ORDER BY i.recorded_at`

var purgeInboxSQL = `
-- By the primary key. It waits for any session that has locked one of the rows.
DELETE i
FROM OPENJSON(@p1) WITH (consumer varchar(64) '$.c', message varchar(64) '$.m') AS n
INNER LOOP JOIN {inbox} AS i ` + seekPK + `
   ON i.consumer_hash = CONVERT(binary(32), n.consumer, 2) AND i.message_hash = CONVERT(binary(32), n.message, 2)`

// forgetSQL counts the deleted rows in the output parameter @p2. They do not count in a nested transaction, whose
// commit only lowers @@TRANCOUNT.
var forgetSQL = purgeInboxSQL + `;
SET @p2 = @@ROWCOUNT;
SET @p2 = (SELECT CASE WHEN @@TRANCOUNT > 1 THEN 0 ELSE @p2 END)`

// The audit log and the views.

const writeAuditSQL = `
INSERT INTO {audit} (id, ended, who, action, selection, why, changed, failure)
VALUES (@p1, @p2, @p3, @p4, @p5, @p6, @p7, @p8)`

var auditSQL = `
-- Scans audit's primary key backwards, and finds each action's end in audit_id.
SELECT TOP (@p2) b.pos, b.id, b.who, b.action, b.selection, b.why, ` + micros1970(`b.written_at`) + `,
    ` + micros1970(`e.written_at`) + `, COALESCE(e.changed, 0), COALESCE(e.failure, 0x)
FROM {audit} AS b ` + seekPK + `
OUTER APPLY (
    SELECT a.written_at, a.changed, a.failure FROM {audit} AS a ` + seek("audit_id") + `
    WHERE a.id = b.id AND a.ended = 1) AS e
WHERE b.pos < @p1 AND b.ended = 0
ORDER BY b.pos DESC`

var viewLanesSQL = `
-- Skips no lane. With READ_COMMITTED_SNAPSHOT OFF, it waits for any session that is changing one.
SELECT l.lane, l.owner, l.epoch, DATEDIFF_BIG(microsecond, ` + now + `, l.lease_until),
    CASE WHEN l.served_at > ` + epoch + ` THEN ` + age(`l.served_at`) + ` END
FROM {lane} AS l
ORDER BY l.lane`

var viewDoneSQL = `
-- Scans done's primary key backwards and skips locked rows.
SELECT TOP (@p1) d.pos, ` + age(`d.done_at`) + `, DATEDIFF_BIG(microsecond, d.created_at, d.done_at),
    CASE WHEN d.outcome = 'published' AND d.replay = 0 THEN 1 ELSE 0 END
FROM {done} AS d ` + probePK + `
WHERE d.done_at > ` + epoch + `
ORDER BY d.done_at DESC, d.pos DESC`

const viewReasonsSQL = `
-- Scans parked's primary key backwards and skips locked rows.
SELECT TOP (@p1) p.state, p.topic, COALESCE(p.reason, 0x)
FROM {parked} AS p ` + probePK + `
WHERE p.pos > 0
ORDER BY p.pos DESC`

// waitSince is the start of a retry's wait. A replay keeps the created_at of the original.
const waitSince = `CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END`

// laneWaits selects the first rows that a query finds in each lane.
func laneWaits(state, query string) string {
	return `SELECT s.topic, '` + state + `' AS state, s.since FROM {lane} AS l CROSS APPLY (
        SELECT TOP (` + sqlstore.WaitRows + `) ` + query + `) AS s`
}

var viewWaitsSQL = `
-- Reads the first rows of each lane by ready's primary key and parked_due_at, and the first
-- rows of parked's primary key. Like stats, it skips locked messages.
SELECT w.topic, w.state, ` + age(`MIN(w.since)`) + `
FROM (
    ` + laneWaits(dialect.Ready, `r.topic, r.ready_at AS since FROM {ready} AS r `+probePK+`
        WHERE r.lane = l.lane ORDER BY r.seq`) + `
    UNION ALL
    ` + laneWaits(dialect.Ready, `p.topic, p.available_at AS since FROM {parked} AS p `+probe("parked_due_at")+`
        WHERE p.lane = l.lane AND p.state = 'scheduled' AND p.available_at <= `+now+` ORDER BY p.available_at`) + `
    UNION ALL
    ` + laneWaits(dialect.Retry, `p.topic, `+waitSince+` AS since FROM {parked} AS p `+probe("parked_due_at")+`
        WHERE p.lane = l.lane AND `+retrying+` ORDER BY p.available_at`) + `
    UNION ALL
    ` + laneWaits(dialect.Retry, `p.topic, `+waitSince+` AS since FROM {parked} AS p `+probe("parked_due_at")+`
        WHERE p.lane = l.lane AND `+retrying+` ORDER BY p.available_at DESC`) + `
    UNION ALL
    SELECT f.topic, 'retry', f.since FROM (
        SELECT TOP (` + sqlstore.WaitParked + `) p.topic, p.state, p.available_at, ` + waitSince + ` AS since FROM {parked} AS p ` + probePK + `
        WHERE p.pos > 0 ORDER BY p.pos) AS f
    WHERE f.state = 'retry' AND f.available_at < ` + firstShelf + `
) AS w
GROUP BY w.topic, w.state`

var viewMessageSQL = `
-- By the three indexes on id.
SELECT 'ready', r.lane, r.seq, r.topic, r.[key], r.type, 0, r.replay, 0x, ` + age(`r.created_at`) + `, ` + age(`r.ready_at`) + `, CAST(NULL AS bigint),
    ` + micros1970(`r.created_at`) + `
FROM {ready} AS r ` + seek("id") + ` WHERE r.id = CAST(@p1 AS binary(16))
UNION ALL
SELECT p.state, p.lane, COALESCE(p.seq, 0), p.topic, p.[key], p.type, p.attempts, p.replay, COALESCE(p.reason, 0x), ` + age(`p.created_at`) + `, ` + age(`p.parked_at`) + `, DATEDIFF_BIG(microsecond, ` + now + `, p.available_at),
    ` + micros1970(`p.created_at`) + `
FROM {parked} AS p ` + seek("parked_id") + ` WHERE p.id = CAST(@p1 AS binary(16))
UNION ALL
SELECT d.outcome, d.lane, COALESCE(d.seq, 0), d.topic, d.[key], d.type, d.attempts, d.replay, COALESCE(d.reason, 0x), ` + age(`d.created_at`) + `, ` + age(`d.done_at`) + `, CAST(NULL AS bigint),
    ` + micros1970(`d.created_at`) + `
FROM {done} AS d ` + seek("done_id") + ` WHERE d.id = CAST(@p1 AS binary(16))`

var viewContentSQL = `
-- Like viewMessage.
SELECT TOP (1) c.content_type, c.headers, COALESCE(DATALENGTH(c.payload), 0), CASE WHEN @p2 = 1 THEN c.payload END
FROM (
    SELECT 1 AS nth, ` + epoch + ` AS done_at, r.seq AS pos, r.content_type, r.headers, r.payload
    FROM {ready} AS r ` + seek("id") + ` WHERE r.id = CAST(@p1 AS binary(16))
    UNION ALL
    SELECT 2, ` + epoch + `, p.pos, p.content_type, p.headers, p.payload
    FROM {parked} AS p ` + seek("parked_id") + ` WHERE p.id = CAST(@p1 AS binary(16))
    UNION ALL
    SELECT 3, d.done_at, d.pos, d.content_type, d.headers, d.payload
    FROM {done} AS d ` + seek("done_id") + ` WHERE d.id = CAST(@p1 AS binary(16))
) AS c
ORDER BY c.nth, c.done_at DESC, c.pos DESC`

// The roster.

var renewRelaySQL = `
UPDATE {relay} SET seen_at = ` + now + `, expires_at = ` + fromNow(`@p2`) + ` WHERE owner = @p1`

var addRelaySQL = `
-- Like beginRevision.
SET XACT_ABORT OFF;
INSERT INTO {relay} (owner, seen_at, expires_at)
SELECT @p1, ` + now + `, ` + fromNow(`@p2`) + `
WHERE NOT EXISTS (SELECT 1 FROM {relay} AS r WHERE r.owner = @p1)`

const expiredRelaysSQL = `
SELECT r.owner FROM {relay} AS r WITH (` + lockPast + `) WHERE r.expires_at <= ` + now

const deleteRelaySQL = `
DELETE FROM {relay} WHERE owner = @p1`

var relaysSQL = `
SELECT r.owner, ` + age(`r.seen_at`) + ` FROM {relay} AS r WHERE r.expires_at > ` + now

// Reports of receivers.

var renewReportSQL = `
UPDATE {receiver} SET report = @p2, seen_at = ` + now + ` WHERE owner = @p1`

var addReportSQL = `
-- Like beginRevision.
SET XACT_ABORT OFF;
INSERT INTO {receiver} (owner, report, seen_at)
SELECT @p1, @p2, ` + now + `
WHERE NOT EXISTS (SELECT 1 FROM {receiver} AS r WHERE r.owner = @p1)`

var oldReportsSQL = `
-- @p1 is negative.
SELECT r.owner FROM {receiver} AS r WITH (` + lockPast + `) WHERE r.seen_at < ` + fromNow(`@p1`)

const deleteReportSQL = `
DELETE FROM {receiver} WHERE owner = @p1`

var reportsSQL = `
SELECT r.owner, r.report, ` + age(`r.seen_at`) + ` FROM {receiver} AS r`

// Controls and shelves.

const controlsSQL = `
-- One range of the primary key. It skips no row, because a rule that is being changed still holds.
SELECT c.kind, c.name, c.number, c.value FROM {control} AS c ` + seekPK + ` WHERE c.kind = @p1`

const addEntrySQL = `
-- Like record.
SET XACT_ABORT OFF;
INSERT INTO {control} (kind, name, number, value) VALUES (@p1, @p2, @p3, @p4)`

const lockEntrySQL = `
-- A session that waited for the lock sees the new number and gets no row.
SELECT c.number FROM {control} AS c ` + lockOne + `
WHERE c.kind = @p1 AND c.name = @p2 AND c.number = @p3`

const changeEntrySQL = `
-- Runs under lockEntry's lock.
UPDATE {control} SET number = @p3, value = @p4 WHERE kind = @p1 AND name = @p2`

const deleteEntrySQL = `
-- Runs under lockEntry's lock.
DELETE FROM {control} WHERE kind = @p1 AND name = @p2`

var swapAllSQL = `
-- A session that waited for a row sees its new number, or fails under SNAPSHOT. @p2 is an output parameter.
UPDATE c
SET number = n.number, value = ` + hexBytes(`n.value`) + `
FROM ` + swapList + ` AS n
INNER LOOP JOIN {control} AS c ` + seekPK + `
   ON c.kind = CONVERT(varbinary(16), n.kind, 2) AND c.name = CONVERT(varbinary(128), n.name, 2) AND c.number = n.old_number;
SET @p2 = @@ROWCOUNT`

var shelvesSQL = `
-- Reads each lane's row and one entry of parked_due_at. It skips no row, because a shelf would
-- then seem empty. With READ_COMMITTED_SNAPSHOT OFF, it waits for the rows that are being written.
SELECT l.lane, l.epoch, ` + laneOwned + `, CASE WHEN ` + laneFree + ` THEN 1 ELSE 0 END,
    ` + micros1970(`s.available_at`) + `
FROM {lane} AS l CROSS APPLY (
    SELECT TOP (1) p.available_at FROM {parked} AS p ` + seek("parked_due_at") + `
    WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at >= ` + since(`@p2`) + `
    ORDER BY p.available_at) AS s
ORDER BY l.lane`

var chooseShelvedSQL = `
-- Runs after the fence. Scans one range of parked_due_at.
SELECT TOP (@p4) p.pos, p.id
FROM {parked} AS p ` + seek("parked_due_at") + `
WHERE p.lane = @p1 AND p.state = 'retry' AND p.available_at >= ` + since(`@p2`) + `
  AND p.available_at < ` + since(`@p3`) + `
ORDER BY p.available_at, p.pos`

// Counters. A sample reads a bounded number of rows and waits for no lock. Only a repair scans or locks a table.

const readableSQL = `
-- @p2 is the class of @p1: OBJECT or SCHEMA.
SELECT HAS_PERMS_BY_NAME(@p1, @p2, 'SELECT')`

var sampleReadySQL = `
-- Parked rows keep their seq, but no index orders them by it. So this samples the newest.
SELECT MAX(u.seq) FROM (
    SELECT ` + someReady(probePK) + ` AS seq
    FROM {lane} AS l WITH (` + probePast + `)
    UNION ALL
    SELECT n.seq FROM (SELECT TOP (1000) p.seq FROM {parked} AS p ` + probePK + ` WHERE p.pos > 0 ORDER BY p.pos DESC) AS n
) AS u`

const sampleDoneSQL = `
SELECT MAX(n.pos) FROM (
    SELECT TOP (1000) d.pos FROM {done} AS d ` + probePK + `
    WHERE d.done_at > ` + epoch + ` ORDER BY d.done_at DESC, d.pos DESC) AS n`

// sampleSQL returns the query that samples the counter of a table whose primary key is pos.
func sampleSQL(table string) string {
	return `SELECT TOP (1) t.pos FROM ` + table + ` AS t ` + probePK + ` WHERE t.pos > 0 ORDER BY t.pos DESC`
}

const highestReadySQL = `
SELECT MAX(u.seq) FROM (SELECT seq FROM {ready} UNION ALL SELECT seq FROM {parked}) AS u`

func highestSQL(table string) string { return `SELECT MAX(pos) FROM ` + table }

func lockTableSQL(table string) string {
	return `SELECT TOP (1) 1 FROM ` + table + ` WITH (TABLOCKX, HOLDLOCK)`
}

const nextNumberSQL = `
-- Until the first insert into a new or truncated table, IDENT_CURRENT is the next number.
SELECT CAST(IDENT_CURRENT(@p1) AS bigint) + CASE WHEN c.last_value IS NULL THEN 0 ELSE 1 END
FROM sys.identity_columns AS c WHERE c.object_id = OBJECT_ID(@p1, N'U')`

const reseedSQL = `
DBCC CHECKIDENT (@p1, RESEED, @p2) WITH NO_INFOMSGS`

// Migration and inspection.

const laneCheckSQL = `
SELECT c.definition FROM sys.check_constraints AS c WHERE c.parent_object_id = OBJECT_ID(@p1, N'U') AND c.name = @p2`

const restoreMetaSQL = `
-- The columns step and outbox_id, if they exist, take their defaults.
INSERT INTO {meta} (version, lanes) VALUES (@p1, @p2)`

const restoreStepSQL = `
UPDATE {meta} SET step = @p1 WHERE one = 1`

var restoreLanesSQL = `
-- Epochs start at the clock, so that no earlier lease passes the fence.
INSERT INTO {lane} (lane, epoch)
SELECT n.lane, ` + micros1970(now) + ` / 1000
FROM OPENJSON(@p1) WITH (lane int '$.n') AS n
WHERE NOT EXISTS (SELECT 1 FROM {lane} AS l WHERE l.lane = n.lane)`

const whoSQL = `
SELECT USER_NAME(), OBJECT_SCHEMA_NAME(OBJECT_ID(@p1, N'U')), SCHEMA_NAME()`

const neighborsSQL = `
-- Without a schema, names are looked up in the user's default schema and in dbo.
SELECT t.name FROM sys.tables AS t
WHERE (t.schema_id = SCHEMA_ID(@p1) OR @p1 = '' AND t.schema_id IN (SCHEMA_ID(SCHEMA_NAME()), SCHEMA_ID('dbo')))
  AND (t.name LIKE '%meta' OR t.name LIKE '%parked')`

const attachedSQL = `
-- Lists the foreign keys to a table and the security filters on it that this user may see.
SELECT 0, k.name FROM sys.foreign_keys AS k WHERE k.referenced_object_id = OBJECT_ID(@p1, N'U') AND k.is_disabled = 0
UNION ALL
SELECT 1, p.name FROM sys.security_policies AS p
WHERE p.is_enabled = 1 AND p.object_id IN (
    SELECT f.object_id FROM sys.security_predicates AS f WHERE f.target_object_id = OBJECT_ID(@p1, N'U') AND f.predicate_type = 0)`

const migrateLockSQL = `
-- Admits one migration per database. The lock ends with the transaction, so it needs no
-- separate session. A negative result means that it was not granted.
DECLARE @result int;
EXEC @result = sp_getapplock @Resource = 'outbox_migrate', @LockMode = 'Exclusive', @LockOwner = 'Transaction', @LockTimeout = 60000;
SELECT @result`

const tablesSQL = `
-- Finds the tables that exist. OBJECT_ID resolves names as statements do.
SELECT OBJECT_ID(@p1, N'U'), OBJECT_ID(@p2, N'U'), OBJECT_ID(@p3, N'U'), OBJECT_ID(@p4, N'U'), OBJECT_ID(@p5, N'U'), OBJECT_ID(@p6, N'U'),
    OBJECT_ID(@p7, N'U'), OBJECT_ID(@p8, N'U'), OBJECT_ID(@p9, N'U')`

const objectsSQL = `
-- Lists the columns of the tables and views of these names. Durability 1 is SCHEMA_ONLY.
SELECT OBJECT_NAME(c.object_id), c.name, CASE WHEN k.durability IS NULL THEN 1 ELSE 0 END,
    COALESCE(CAST(k.is_memory_optimized AS int), 0), COALESCE(CAST(k.durability AS int), 0)
FROM sys.columns AS c
OUTER APPLY (SELECT t.is_memory_optimized, t.durability FROM sys.tables AS t WHERE t.object_id = c.object_id) AS k
WHERE c.object_id IN (OBJECT_ID(@p1), OBJECT_ID(@p2), OBJECT_ID(@p3), OBJECT_ID(@p4), OBJECT_ID(@p5),
    OBJECT_ID(@p6), OBJECT_ID(@p7), OBJECT_ID(@p8), OBJECT_ID(@p9), OBJECT_ID(@p10), OBJECT_ID(@p11), OBJECT_ID(@p12))`

const indexesSQL = `
-- Lists a table's indexes and whether each allows row locks.
SELECT i.name, i.allow_row_locks FROM sys.indexes AS i
WHERE i.object_id = OBJECT_ID(@p1, N'U') AND i.name IS NOT NULL AND i.is_disabled = 0`

const identitySQL = `
-- Reads the increment of ready.seq.
SELECT CAST(c.increment_value AS bigint) FROM sys.identity_columns AS c
WHERE c.object_id = OBJECT_ID(@p1, N'U') AND c.name = N'seq'`

const schemaExistsSQL = `
SELECT SCHEMA_ID(@p1)`

const createSchemaSQL = `CREATE SCHEMA {schema}`

const metaSQL = `
-- If the table lacks step or outbox_id, the name resolves to the outer query's. The catalog
-- spells the names, because a collation may accept other spellings.
SELECT m.version, m.lanes, (SELECT step FROM {meta}), (SELECT outbox_id FROM {meta}),
    DB_NAME(), OBJECT_SCHEMA_NAME(OBJECT_ID(@p1, N'U')), OBJECT_NAME(OBJECT_ID(@p1, N'U'))
FROM (SELECT version, lanes, 0 AS step, 0x AS outbox_id FROM {meta}) AS m`

const setIDSQL = `
UPDATE {meta} SET outbox_id = @p1 WHERE one = 1`

const restoreIDSQL = `
UPDATE {meta} SET outbox_id = CAST(NEWID() AS binary(16)) WHERE one = 1 AND outbox_id IS NULL`

const serverSQL = `
-- Reads the settings of the server and this database. On Azure SQL, sys.databases has other
-- ids than DB_ID ("DB_ID", remarks).
SELECT CAST(SERVERPROPERTY('ProductVersion') AS nvarchar(128)), CAST(SERVERPROPERTY('EngineEdition') AS int),
    d.compatibility_level, d.delayed_durability, CAST(d.is_read_committed_snapshot_on AS int),
    CAST(DATABASEPROPERTYEX(DB_NAME(), 'Updateability') AS nvarchar(128)), @@TEXTSIZE
FROM sys.databases AS d
WHERE d.name = DB_NAME()`

const lanesSQL = `
-- Counts the lane rows in range and out of range.
SELECT COALESCE(SUM(CASE WHEN l.lane BETWEEN 0 AND @p1 - 1 THEN 1 ELSE 0 END), 0),
    COALESCE(SUM(CASE WHEN l.lane BETWEEN 0 AND @p1 - 1 THEN 0 ELSE 1 END), 0)
FROM {lane} AS l`

// statements holds the SQL rendered for one set of tables. Each field is named after its
// constant.
type statements struct {
	poll, pending, claim, own, fence, extend, release  string
	pollStamped, insert, schedule, cancel              string
	dueScheduled, surface, surfacedTwice, deleteParked string
	boundReady, chooseReady, chooseExcept              string
	snapshots, chooseUnlocked, present                 string
	pendingUnlocked, lockIdleLanes                     string
	blocked, ready                                     string
	dueHeads, dueUnpaused, shelfHeads, dueHeld         string
	readParked                                         string
	settle, keysOfReady, keysOfParked                  string
	archiveReady, archiveParked                        string
	expireReady, expireParked                          string
	fail, failParked, hold, deleteReady                string
	firstRows, demote, promote                         string
	stats, lockLane, updateability                     string
	edit                                               string
	requeueWaiting, requeueUnplaced                    string
	requeueKeyless, requeueKeyed, discard              string
	countReady, discardReady                           string
	clock, replay, choosePurge, purge                  string
	purgeDue, claimPurge, purgeable                    string
	forget, recordAll, recordedAll                     string
	record, recorded, choosePurgeInbox, purgeInbox     string
	verify, recordAfter                                string
	beginRevision, raiseRevision, lastRevision, revise string
	beginProgress, lastProgress, setProgress, progress string
	writeAudit, audit                                  string
	viewLanes, viewDone, viewReasons, viewMessage      string
	renewReport, addReport, oldReports                 string
	deleteReport, reports                              string
	viewContent, viewWaits, renewRelay, addRelay       string
	expiredRelays, deleteRelay, relays                 string
	controls, addEntry, lockEntry, changeEntry         string
	swapAll                                            string
	deleteEntry, shelves, chooseShelved                string
	readable, nextNumber, reseed                       string
	sampleReady, highestReady, lockReady               string
	sampleParked, highestParked, lockParked            string
	sampleDone, highestDone, lockDone                  string
	sampleAudit, highestAudit, lockAudit               string
	neighbors                                          string
	laneCheck, restoreMeta, restoreStep, restoreLanes  string
	who, objects, attached, setID, restoreID           string
	migrateLock, tables, indexes, identity             string
	schemaExists, createSchema, meta, server, lanes    string
	parked, requeueLanes, discardLanes, findReady      sqlstore.Filtered
	chooseRequeue, chooseDiscard, chooseReplay         sqlstore.Filtered
}

func render(t dialect.Tables) statements {
	x := func(text string) string { return dialect.Expand(text, t, quote) }
	f := func(text string) sqlstore.Filtered { return sqlstore.Split(text, x) }
	return statements{
		poll: x(pollSQL), pending: x(pendingSQL), claim: x(claimSQL), own: x(ownSQL),
		fence: x(fenceSQL), extend: x(extendSQL), release: x(releaseSQL),
		pollStamped: x(pollStampedSQL), insert: x(insertSQL), schedule: x(scheduleSQL), cancel: x(cancelSQL),
		dueScheduled: x(dueScheduledSQL), surface: x(surfaceSQL), surfacedTwice: x(surfacedTwiceSQL), deleteParked: x(deleteParkedSQL),
		boundReady: x(boundReadySQL), chooseReady: x(chooseReadySQL), chooseExcept: x(chooseExceptSQL),
		snapshots: snapshotsSQL, chooseUnlocked: x(chooseUnlockedSQL), present: x(presentSQL),
		pendingUnlocked: x(pendingUnlockedSQL), lockIdleLanes: x(lockIdleLanesSQL),
		blocked: x(blockedSQL), ready: x(readySQL),
		dueHeads: x(dueHeadsSQL), dueUnpaused: x(dueUnpausedSQL), shelfHeads: x(shelfHeadsSQL), dueHeld: x(dueHeldSQL), readParked: x(readParkedSQL),
		settle: x(settleSQL), keysOfReady: x(keysOfReadySQL), keysOfParked: x(keysOfParkedSQL),
		archiveReady: x(archiveReadySQL), archiveParked: x(archiveParkedSQL),
		expireReady: x(expireReadySQL), expireParked: x(expireParkedSQL),
		fail: x(failSQL), failParked: x(failParkedSQL), hold: x(holdSQL), deleteReady: x(deleteReadySQL),
		firstRows: x(firstRowsSQL), demote: x(demoteSQL), promote: x(promoteSQL),
		stats: x(statsSQL), lockLane: x(lockLaneSQL), updateability: updateabilitySQL,
		edit:           x(editSQL),
		requeueWaiting: x(requeueWaitingSQL), requeueUnplaced: x(requeueUnplacedSQL),
		requeueKeyless: x(requeueKeylessSQL), requeueKeyed: x(requeueKeyedSQL), discard: x(discardSQL),
		findReady: f(findReadySQL), countReady: x(countReadySQL), discardReady: x(discardReadySQL),
		clock: x(clockSQL), replay: x(replaySQL), choosePurge: x(choosePurgeSQL), purge: x(purgeSQL),
		purgeDue: x(purgeDueSQL), claimPurge: x(claimPurgeSQL), purgeable: x(purgeableSQL),
		forget: x(forgetSQL), recordAll: x(recordAllSQL), recordedAll: x(recordedAllSQL),
		record: x(recordSQL), recorded: x(recordedSQL), choosePurgeInbox: x(choosePurgeInboxSQL), purgeInbox: x(purgeInboxSQL),
		verify: x(verifySQL), recordAfter: x(recordAfterSQL),
		beginRevision: x(beginRevisionSQL), raiseRevision: x(raiseRevisionSQL), lastRevision: x(lastRevisionSQL), revise: x(reviseSQL),
		beginProgress: x(beginProgressSQL), lastProgress: x(lastProgressSQL), setProgress: x(setProgressSQL), progress: x(progressSQL),
		writeAudit: x(writeAuditSQL), audit: x(auditSQL),
		viewLanes: x(viewLanesSQL), viewDone: x(viewDoneSQL), viewReasons: x(viewReasonsSQL), viewMessage: x(viewMessageSQL),
		renewReport: x(renewReportSQL), addReport: x(addReportSQL), oldReports: x(oldReportsSQL),
		deleteReport: x(deleteReportSQL), reports: x(reportsSQL),
		viewContent: x(viewContentSQL), viewWaits: x(viewWaitsSQL), renewRelay: x(renewRelaySQL), addRelay: x(addRelaySQL),
		expiredRelays: x(expiredRelaysSQL), deleteRelay: x(deleteRelaySQL), relays: x(relaysSQL),
		controls: x(controlsSQL), addEntry: x(addEntrySQL), lockEntry: x(lockEntrySQL), changeEntry: x(changeEntrySQL),
		swapAll:     x(swapAllSQL),
		deleteEntry: x(deleteEntrySQL), shelves: x(shelvesSQL), chooseShelved: x(chooseShelvedSQL),
		readable: readableSQL, nextNumber: nextNumberSQL, reseed: reseedSQL,
		sampleReady: x(sampleReadySQL), highestReady: x(highestReadySQL), lockReady: x(lockTableSQL("{ready}")),
		sampleParked: x(sampleSQL("{parked}")), highestParked: x(highestSQL("{parked}")), lockParked: x(lockTableSQL("{parked}")),
		sampleDone: x(sampleDoneSQL), highestDone: x(highestSQL("{done}")), lockDone: x(lockTableSQL("{done}")),
		sampleAudit: x(sampleSQL("{audit}")), highestAudit: x(highestSQL("{audit}")), lockAudit: x(lockTableSQL("{audit}")),
		neighbors: neighborsSQL,
		laneCheck: laneCheckSQL, restoreMeta: x(restoreMetaSQL), restoreStep: x(restoreStepSQL), restoreLanes: x(restoreLanesSQL),
		who: whoSQL, objects: objectsSQL, attached: attachedSQL, setID: x(setIDSQL), restoreID: x(restoreIDSQL),
		migrateLock: migrateLockSQL, tables: tablesSQL, indexes: indexesSQL, identity: identitySQL,
		schemaExists: schemaExistsSQL, createSchema: x(createSchemaSQL), meta: x(metaSQL), server: serverSQL, lanes: x(lanesSQL),
		parked: f(parkedSQL), requeueLanes: f(requeueLanesSQL), discardLanes: f(discardLanesSQL),
		chooseRequeue: f(chooseRequeueSQL), chooseDiscard: f(chooseDiscardSQL), chooseReplay: f(chooseReplaySQL),
	}
}
