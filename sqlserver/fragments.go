package sqlserver

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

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
