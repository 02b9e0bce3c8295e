package mysql

// epoch is the Unix epoch.
const epoch = `TIMESTAMP'1970-01-01 00:00:00'`

// firstShelf is the start of shelf 0; see [dialect.ShelfStart].
const firstShelf = `TIMESTAMP'2110-01-01 00:00:00'`

// uncovered holds for every parked and done row. If its statistics show an empty table, MySQL scans all of
// an index that has every column of a query with a range. A column outside the index prevents that.
const uncovered = `attempts >= 0`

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

// farAhead is a fixed future time. A purge reads each done time as its distance from farAhead, and sends only such
// values back to the server. In this form they cannot be mistaken for a clock reading.
const farAhead = `TIMESTAMP'2100-01-01 00:00:00'`
