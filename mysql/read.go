package mysql

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A transaction costs three extra round trips, but a read of messages needs one. Without it, the read could be stale,
// or inherit the application's isolation level and see uncommitted messages. A locking read would wait for every open
// producer.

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

// bodyList lists the rows whose headers and, optionally, payload are read separately.
const bodyList = `JSON_TABLE(?, '$[*]' COLUMNS (place BIGINT PATH '$[0]', wanted INT PATH '$[1]')) AS n`

const readyBodiesSQL = `
SELECT n.place, r.headers, CASE WHEN n.wanted = 1 THEN r.payload END
FROM ` + bodyList + `
STRAIGHT_JOIN {ready} AS r FORCE INDEX (PRIMARY) ON r.lane = ? AND r.seq = n.place`

// Ready reads a batch from one snapshot, usually with one statement. If few rows are ready
// overall, it picks the lane's rows from the index on seq. Otherwise it reads a range of the
// primary key, which scans other lanes' deleted rows only if the batch is short.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	u, b := unpacker{lane: lane, rows: limit.Room[:0]}, sqlstore.NewBudget(limit)
	fits, backlog := inlined(limit), s.backlog[lane].Load()
	if backlog {
		u.rows = slices.Grow(u.rows, min(limit.Rows, maxRows))
	}
	err := read(ctx, db, func(tx *sql.Tx) (err error) {
		after, err = floorHere(ctx, tx, after, limit.Server)
		if err != nil {
			return err
		}
		few := false
		if !backlog && len(limit.Except) == 0 {
			few, err = s.fewReady(ctx, tx, after)
			if err != nil {
				return err
			}
		}
		switch {
		case len(limit.Except) > 0:
			err = s.readExcept(ctx, tx, &u, b, after, limit)
		case few:
			err = u.read(ctx, tx, b, s.sql.readyFew, fits, fits, fits, lane, after, limit.Rows)
		default:
			err = u.read(ctx, tx, b, s.sql.ready, lane, fits, fits, fits, lane, after, limit.Rows)
		}
		if err != nil {
			return err
		}
		return u.readBodies(ctx, tx, s.sql.readyBodies)
	})
	if err != nil {
		return nil, err
	}
	full := !b.Left()
	s.backlog[lane].Store(full)
	if full && len(u.rows) >= readyAboveRows {
		s.counted(len(u.rows))
	}
	if n := len(u.rows); n > 0 && u.rows[n-1].Age >= rangeAge {
		s.aged[lane].Store(u.rows[n-1].Seq)
	}
	return u.rows, nil
}

// floorHere returns floor if it is valid for the server that runs tx, and 0 otherwise.
func floorHere(ctx context.Context, tx *sql.Tx, floor, server int64) (int64, error) {
	if floor == 0 || server == 0 {
		return floor, nil
	}
	var here int64
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&here}, identitySQL); err != nil || here != server {
		return 0, err
	}
	return floor, nil
}

const readyCountSQL = `
-- Counts the first ready rows above a floor.
SELECT COUNT(*) FROM (` + firstReady + `) AS m`

// fewReady reports whether all lanes together have few rows above a floor. It trusts a
// recent count: a wrong answer costs only a scan of the index entries committed since.
func (s *store) fewReady(ctx context.Context, tx *sql.Tx, floor int64) (bool, error) {
	if few := s.few.holds(); few || s.many.holds() {
		return few, nil
	}
	var n int
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&n}, s.sql.readyCount, floor, readyAboveRows); err != nil {
		return false, err
	}
	s.counted(n)
	return n < readyAboveRows, nil
}

// counted updates the hints s.few and s.many from the number of ready rows that a query found.
func (s *store) counted(rows int) {
	s.few.set(rows < readyAboveRows)
	s.many.set(rows >= readyAboveRows)
}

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

// readExcept reads ready rows whose keys are not in limit.Except. The server copies every seq in the range that it may
// search, so a lane with a backlog tries a small range first.
func (s *store) readExcept(ctx context.Context, tx *sql.Tx, u *unpacker, b *sqlstore.Budget, after int64, limit dialect.Limit) error {
	margins := []int{dialect.MaxExcepted}
	if s.backlog[u.lane].Load() {
		margins = []int{dialect.MaxExcepted / 10, dialect.MaxExcepted}
	}
	statement, fits, last := s.sql.readyExcept.With(except(limit)), inlined(limit), after
	for _, margin := range margins {
		err := u.read(ctx, tx, b, statement, u.lane, fits, fits, fits, u.lane, after, limit.Rows+margin, last, b.Rows, u.lane)
		if err != nil || !b.Left() {
			return err
		}
		if n := len(u.rows); n > 0 {
			last = u.rows[n-1].Seq
		}
	}
	return nil
}

// except returns the condition for limit.Except. It uses literals, on which the server does a binary search. It lists
// as many keys as fit in listBytes. The relay drops the rows of the remaining keys itself.
func except(limit dialect.Limit) *sqlstore.Where {
	const most = listBytes / len("-9223372036854775808,")
	var w sqlstore.Where
	if keys := limit.Except[:min(len(limit.Except), most)]; len(keys) > 0 {
		w.Add("(key_hash IS NULL OR key_hash NOT IN (" + strings.Trim(sqlstore.JSON(keys), "[]") + "))")
	}
	return &w
}

// dueFilter returns the conditions for limit.Except, limit.Paused and limit.PausedTypes. Of
// each list it names as many entries as fit listBytes.
func dueFilter(limit dialect.Limit) *sqlstore.Where {
	var topics []any
	room := listBytes
	for _, topic := range limit.Paused {
		room -= len(topic)
		if room < 0 {
			break
		}
		topics = append(topics, []byte(topic))
	}
	w := except(limit)
	if len(topics) > 0 {
		w.Add("p.topic NOT IN ("+sqlstore.Marks(len(topics))+")", topics...)
	}
	var pairs []any
	room = listBytes
	for _, paused := range limit.PausedTypes {
		room -= len(paused.Topic) + len(paused.Type)
		if room < 0 {
			break
		}
		pairs = append(pairs, []byte(paused.Topic), []byte(paused.Type))
	}
	if len(pairs) > 0 {
		w.Add("(p.topic, p.type) NOT IN ("+sqlstore.Pairs(len(pairs)/2)+")", pairs...)
	}
	return w
}

func dueColumns(p *sqlstore.Due) []any { return []any{&p.Place, &p.Seq, &p.Key, &p.Followed, &p.Size} }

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

const readParkedSQL = `
-- Returns rows in list order.
SELECT COALESCE(m.seq, 0), 0,
    ` + packed + `, TIMESTAMPDIFF(MICROSECOND, m.created_at, UTC_TIMESTAMP(6)), m.pos, m.attempts,
    TIMESTAMPDIFF(MICROSECOND, m.available_at, UTC_TIMESTAMP(6)), m.reason
FROM ` + posList + `
STRAIGHT_JOIN {parked} AS m FORCE INDEX (PRIMARY) ON m.pos = n.pos
ORDER BY n.nth`

const shelfHeadsSQL = `
SELECT ` + headColumns + firstOfShelf

// Due reads heads and their held rows from one snapshot. Otherwise a concurrent discard
// could promote the next row, and the result would miss it.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	filter := dueFilter(limit)
	err = read(ctx, db, func(tx *sql.Tx) error {
		heads, err := sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads.With(filter), filter.Between([]any{lane}, limit.Rows)...)
		if err != nil {
			return err
		}
		heads, err = sqlstore.AddShelved(heads, limit, func(shelf, n int) ([]sqlstore.Due, error) {
			return sqlstore.Query(ctx, tx, dueColumns, s.sql.shelfHeads, lane, shelfOffset(shelf), shelfOffset(shelf+1), n)
		})
		if err != nil || len(heads) == 0 {
			return err
		}
		runs, err := sqlstore.ChooseDue(heads, limit, func(heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
			return s.heldAfter(ctx, tx, lane, heads, each)
		})
		if err != nil {
			return err
		}
		list := sqlstore.Places(sqlstore.DueRefs(runs))
		u := unpacker{lane: lane, parked: true, rows: slices.Grow(limit.Room[:0], len(list))}
		fits := inlined(limit)
		b := sqlstore.NewBudget(dialect.Limit{Rows: len(list)})
		if err := u.read(ctx, tx, b, s.sql.readParked, fits, fits, fits, sqlstore.JSON(list)); err != nil {
			return err
		}
		rows = u.rows
		return u.readBodies(ctx, tx, s.sql.parkedBodies)
	})
	return rows, err
}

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

// heldAfter is a [sqlstore.HeldReader].
func (s *store) heldAfter(ctx context.Context, tx *sql.Tx, lane int, heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
	var keys []int64
	var args []any
	headSeq := make(map[int64]int64, len(heads))
	for _, head := range heads {
		keys = append(keys, head.Key.V)
		args = append(args, lane, head.Key.V, each)
		headSeq[head.Key.V] = head.Seq
	}
	union := s.sql.dueHeld + strings.Repeat(" UNION ALL "+s.sql.dueHeld, len(heads)-1)
	held, err := sqlstore.Query(ctx, tx, dueColumns, union, args...)
	if err != nil {
		return nil, err
	}
	keyAndSeq := func(b *sqlstore.Due) []any { return []any{&b.Key, &b.Seq} }
	blocking, err := sqlstore.Query(ctx, tx, keyAndSeq, s.sql.dueBarrier, sqlstore.JSON(keys), lane)
	if err != nil {
		return nil, err
	}
	for _, b := range blocking {
		if b.Seq > headSeq[b.Key.V] {
			held = slices.DeleteFunc(held, func(h sqlstore.Due) bool { return h.Key == b.Key && h.Seq >= b.Seq })
		}
	}
	return held, nil
}
