package sqlite

import (
	"context"
	"database/sql"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Ready implements [dialect.Turn]. It reads the batch packed into one row, which is faster,
// and falls back to plain columns.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = s.read(ctx, db, func(tx *sql.Tx) (err error) {
		rows, err = s.readReady(ctx, tx, lane, after, limit)
		return err
	})
	s.remember(lane, rows, limit)
	return rows, err
}

func (s *store) readReady(ctx context.Context, db sqlstore.Querier, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	left := s.unpackable.Add(-1)
	if left < 0 {
		rows, ok, err := s.readPacked(ctx, db, lane, after, limit)
		if ok || err != nil {
			return rows, err
		}
		s.unpackable.Store(16) // the next batches are likely to be similar
	}
	return s.readColumns(ctx, db, lane, after, limit)
}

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

// readColumns reads one row per message, which always works.
func (s *store) readColumns(ctx context.Context, db sqlstore.Querier, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	into := newScanner()
	into.row.Lane = lane
	return readRows(ctx, db, sqlstore.NewBudget(limit), into, s.sql.ready, lane, after, limit.Rows, excepted(limit), sqlstore.Reach(limit))
}

// excepted returns limit.Except as a list, or NULL if it is empty.
func excepted(limit dialect.Limit) any {
	if len(limit.Except) == 0 {
		return nil
	}
	return list(limit.Except)
}

// largestPacked bounds the payload and headers of a packed message, and so the size of one
// read. Packing saves little on larger ones.
const largestPacked = 2048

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

// readPacked returns false if a message is too large or has text that cannot be packed.
func (s *store) readPacked(ctx context.Context, db sqlstore.Querier, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, ok bool, err error) {
	var (
		p            packed
		complete     bool
		fields       sql.Null[string]
		ids, payload sql.RawBytes
	)
	err = query(ctx, db, func(r *sql.Rows) (bool, error) {
		if err := r.Scan(&complete, &p.now, &fields, &ids, &payload); err != nil {
			return false, err
		}
		p.fields, p.ids, p.payloads = fields.V, ids, payload
		ok = complete && p.whole()
		if ok {
			rows, err = p.rows(lane, limit)
		}
		return false, err
	}, s.sql.packed, lane, after, limit.Rows, excepted(limit), sqlstore.Reach(limit), largestPacked)
	if err != nil {
		return nil, false, err
	}
	return rows, ok, nil
}

// packed holds a row of packedSQL.
type packed struct {
	now           int64
	fields        string
	ids, payloads []byte
}

// fieldsPacked is how many fields a message has.
const fieldsPacked = 12

// whole reports whether the fields can be split, because none contains U+0000.
func (p *packed) whole() bool {
	n := len(p.ids) / len(dialect.Ref{}.ID)
	return n == 0 || strings.Count(p.fields, "\x00") == n*fieldsPacked-1
}

// field takes the next field.
func (p *packed) field() (text string) {
	text, p.fields, _ = strings.Cut(p.fields, "\x00")
	return text
}

// rows unpacks messages until the budget is spent. It copies their data, so retaining one
// does not retain the batch.
func (p *packed) rows(lane int, limit dialect.Limit) ([]dialect.Row, error) {
	n := len(p.ids) / len(dialect.Ref{}.ID)
	if n == 0 {
		return nil, nil
	}
	all := slices.Grow(limit.Room[:0], n)
	texts := make(map[string]string) // interned strings
	shared := func(text string) string {
		known, ok := texts[text]
		if !ok {
			known = strings.Clone(text)
			texts[known] = known
		}
		return known
	}
	var headers string // of the previous message
	for b := sqlstore.NewBudget(limit); len(all) < n && b.Left(); {
		var numbers [6]int64
		for i := range numbers {
			var err error
			numbers[i], err = strconv.ParseInt(p.field(), 10, 64)
			if err != nil {
				return nil, err
			}
		}
		flags, size := numbers[4], numbers[5]
		row := dialect.Row{Seq: numbers[0], CreatedAt: time.UnixMicro(numbers[1]).UTC(), Age: max(0, micros(p.now-numbers[2])), Blocked: flags&2 != 0}
		row.Lane, row.ID, row.Revision, row.Replay = lane, [16]byte(p.ids), numbers[3], int(flags>>2)
		p.ids = p.ids[len(dialect.Ref{}.ID):]
		if hash := p.field(); hash != "" {
			h, err := strconv.ParseInt(hash, 10, 64)
			if err != nil {
				return nil, err
			}
			row.KeyHash = sql.Null[int64]{V: h, Valid: true}
		}
		row.Key = sql.Null[string]{V: strings.Clone(p.field()), Valid: row.KeyHash.Valid}
		row.Topic, row.Type, row.ContentType = shared(p.field()), shared(p.field()), shared(p.field())
		if text := p.field(); text != headers {
			headers = strings.Clone(text)
		}
		row.Headers = headers
		if !row.Blocked && flags&1 == 0 {
			row.Payload = append(make([]byte, 0, size), p.payloads[:size]...)
			p.payloads = p.payloads[size:]
		}
		b.Spend(sqlstore.Size(&row))
		all = append(all, row)
	}
	return all, nil
}

// readRows reads rows until the budget is spent.
func readRows(ctx context.Context, q sqlstore.Querier, b *sqlstore.Budget, into *scanner, statement string, args ...any) ([]dialect.Row, error) {
	var all []dialect.Row
	err := query(ctx, q, func(rows *sql.Rows) (bool, error) {
		if err := into.scan(rows); err != nil {
			return false, err
		}
		b.Spend(sqlstore.Size(&into.row))
		all = append(all, into.row)
		return b.Left(), nil
	}, statement, args...)
	if err != nil {
		return nil, err
	}
	return all, nil
}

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

// Due reads heads and their held rows from one snapshot. Otherwise a concurrent discard
// could promote the next row, and the result would miss it.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	columns := func(p *sqlstore.Due) []any { return []any{&p.Place, &p.Seq, &p.Key, &p.Size, &p.Followed} }
	err = s.read(ctx, db, func(tx *sql.Tx) error {
		heads, err := sqlstore.Query(ctx, tx, columns, s.sql.dueHeads,
			lane, limit.Rows, list(limit.Except), sqlstore.JSON(limit.Paused), sqlstore.JSON(limit.PausedTypes))
		if err != nil {
			return err
		}
		heads, err = sqlstore.AddShelved(heads, limit, func(shelf, n int) ([]sqlstore.Due, error) {
			return sqlstore.Query(ctx, tx, columns, s.sql.shelfHeads, lane, sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), n)
		})
		if err != nil || len(heads) == 0 {
			return err
		}
		runs, err := sqlstore.ChooseDue(heads, limit, func(heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
			return sqlstore.Query(ctx, tx, columns, s.sql.dueHeld, lane, placesOf(heads), each)
		})
		if err != nil {
			return err
		}
		rows, err = readRows(ctx, tx, sqlstore.NewBudget(limit), dueScanner(), s.sql.readParked, placesOf(runs...))
		return err
	})
	return rows, err
}

func placesOf(runs ...[]sqlstore.Due) string { return list(sqlstore.Places(sqlstore.DueRefs(runs))) }

// scanner scans ready or parked rows into one reused row. Append to into for more columns.
type scanner struct {
	row                 dialect.Row
	created, age, flags int64
	into                []any
}

func newScanner() *scanner {
	s := &scanner{}
	r := &s.row
	s.into = []any{
		&r.Seq, sqlstore.ID(&r.ID), &r.Topic, &r.Key, &r.KeyHash, &r.Type, &r.ContentType, &r.Headers,
		&s.created, &r.Revision, &s.age, &s.flags, &r.Payload,
	}
	return s
}

// parkedScanner reads parkedColumns.
func parkedScanner() *scanner {
	s := newScanner()
	s.into = append(s.into, &s.row.Lane, &s.row.Pos, &s.row.Attempts)
	return s
}

// dueScanner reads dueColumns.
func dueScanner() *scanner {
	s := parkedScanner()
	s.into = append(s.into, sqlstore.Duration(&s.row.Overdue), &s.row.LastReason)
	return s
}

func (s *scanner) scan(rows *sql.Rows) error {
	r := &s.row
	r.Payload = nil // a driver may scan into the bytes that the last row has kept
	if err := rows.Scan(s.into...); err != nil {
		return err
	}
	r.CreatedAt = time.UnixMicro(s.created).UTC()
	r.Age = micros(s.age)
	r.Replay = int(s.flags >> 2)
	r.Blocked = s.flags&2 != 0
	switch {
	case r.Blocked:
		r.Payload = nil // it was not read
	case r.Payload == nil && s.flags&1 == 0:
		r.Payload = []byte{} // the driver reads an empty blob as nil
	}
	return nil
}

// micros converts microseconds to a duration.
func micros(n int64) time.Duration { return time.Duration(n) * time.Microsecond }
