package oracle

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// SET TRANSACTION READ ONLY would give several queries one snapshot, but they may fail with
// ORA-01466 within a second of DDL. Reads of several queries verify their results instead;
// see Ready and Due.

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

// Ready finds the last seq that fits limit and reads up to it. Rows committed between the
// two queries are included, so it applies the limit again.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	except := exceptKeys(limit.Except)
	choose, args := s.sql.chooseReady, []any{lane, after, limit.Rows}
	if len(limit.Except) > 0 {
		choose = s.sql.chooseExcept.with(&except)
		args = except.Between([]any{lane, after, limit.Rows + dialect.MaxExcepted, lane, after}, limit.Rows)
	}
	err = s.readCurrent(ctx, db, func(tx *sql.Tx) error {
		type choice struct{ seq, size int64 }
		choices, err := sqlstore.Query(ctx, tx, func(c *choice) []any { return []any{&c.seq, &c.size} }, choose, args...)
		if err != nil || len(choices) == 0 {
			return err
		}
		b := sqlstore.NewBudget(limit)
		last := after
		for i := 0; i < len(choices) && b.Left(); i++ {
			last = choices[i].seq
			b.Spend(choices[i].size)
		}
		rows, err = sqlstore.Query(ctx, tx, readyOf, s.sql.ready.with(&except), except.Between([]any{lane, after, last})...)
		return err
	})
	if err != nil {
		return nil, err
	}
	b := sqlstore.NewBudget(limit)
	for i := range rows {
		if !b.Left() {
			return rows[:i], nil
		}
		b.Spend(sqlstore.Size(&rows[i]))
	}
	return rows, nil
}

// exceptKeys returns the conditions that leave out the ready rows of these keys.
func exceptKeys(hashes []int64) sqlstore.Where {
	return notIn("(r.key_hash IS NULL OR r.key_hash NOT IN (%s))", hashes)
}

// exceptPaused returns the conditions that leave out the parked rows of paused topics and types. It
// drops entries with an empty text: that would be NULL, and NOT IN would then match no row.
func exceptPaused(limit dialect.Limit) sqlstore.Where {
	var topics [][]byte
	for _, topic := range limit.Paused {
		if topic != "" {
			topics = append(topics, raw(topic))
		}
	}
	w := notIn("p.topic NOT IN (%s)", topics)
	types := slices.DeleteFunc(slices.Clone(limit.PausedTypes), func(t dialect.TopicType) bool { return t.Topic == "" || t.Type == "" })
	for part := range slices.Chunk(types, mostInList/2) {
		var args []any
		for i := range padded(len(part)) {
			t := part[min(i, len(part)-1)]
			args = append(args, raw(t.Topic), raw(t.Type))
		}
		w.Add("(p.topic, p.type) NOT IN ("+sqlstore.Pairs(len(args)/2)+")", args...)
	}
	return w
}

// notIn splits values into lists and returns one condition per list. In format, %s stands for the list.
func notIn[T any](format string, values []T) (w sqlstore.Where) {
	for part := range slices.Chunk(values, mostInList) {
		args := make([]any, padded(len(part)))
		for i := range args {
			args[i] = part[min(i, len(part)-1)]
		}
		w.Add(fmt.Sprintf(format, sqlstore.Marks(len(args))), args...)
	}
	return w
}

func dueColumns(p *sqlstore.Due) []any { return []any{&p.Place, &p.Seq, &p.Key, &p.Size, &p.Followed} }

// readParkedSQL finds its rows by parked's primary key.
var readParkedSQL = `
SELECT /*+ INDEX(p (pos)) */ ` + parkedColumns + `
FROM {parked} p
WHERE p.pos IN ({list})`

// Due chooses heads and their held rows, then reads them in one statement. It leaves a key
// for a later call if its head changed meanwhile: after an operator's discard or requeue,
// the chosen rows may lack the new head.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = s.readCurrent(ctx, db, func(tx *sql.Tx) error {
		chosen, err := s.chooseDue(ctx, tx, lane, limit)
		if err != nil {
			return err
		}
		list := sqlstore.Places(sqlstore.DueRefs(chosen))
		found, err := queryList(ctx, tx, parkedOf, s.sql.readParked, nil, list, numberTuple)
		if err != nil {
			return err
		}
		byPos := make(map[int64]*dialect.Parked, len(found))
		for i := range found {
			byPos[found[i].Pos] = &found[i]
		}
		for _, run := range chosen {
			if head := byPos[run[0].Place]; head == nil || head.State != dialect.Retry {
				continue
			}
			for _, p := range run {
				if parked := byPos[p.Place]; parked != nil {
					parked.Overdue, parked.LastReason = max(0, -parked.DueIn.V), parked.Reason
					rows = append(rows, parked.Row)
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// placeColumns selects what Due needs to choose a parked row.
const placeColumns = `p.pos, p.seq, p.key_hash, NVL(DBMS_LOB.GETLENGTH(p.headers), 2) + NVL(DBMS_LOB.GETLENGTH(p.payload), 0) AS weight`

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

// chooseDue chooses the rows for Due, grouped by key.
func (s *store) chooseDue(ctx context.Context, tx *sql.Tx, lane int, limit dialect.Limit) (chosen [][]sqlstore.Due, err error) {
	paused := exceptPaused(limit)
	heads, err := sqlstore.DueHeads(limit, func(n int) ([]sqlstore.Due, error) {
		return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads.with(&paused), paused.Between([]any{lane}, n)...)
	})
	if err != nil {
		return nil, err
	}
	heads, err = sqlstore.AddShelved(heads, limit, func(shelf, n int) ([]sqlstore.Due, error) {
		return sqlstore.Query(ctx, tx, dueColumns, s.sql.shelfHeads, lane, sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), n)
	})
	if err != nil {
		return nil, err
	}
	return sqlstore.ChooseDue(heads, limit, func(heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
		return s.heldAfter(ctx, tx, lane, heads, each)
	})
}

// heldKeys is how many copies of dueHeldSQL one statement has, each for one key.
const heldKeys = 8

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

// heldAfter is a [sqlstore.HeldReader]. The unused parts of its last statement ask for no rows.
func (s *store) heldAfter(ctx context.Context, tx *sql.Tx, lane int, heads []sqlstore.Due, each int) (held []sqlstore.Due, err error) {
	for part := range slices.Chunk(heads, heldKeys) {
		var args []any
		for i := range heldKeys {
			head := part[min(i, len(part)-1)]
			rows := each
			if i >= len(part) {
				rows = 0
			}
			args = append(args, lane, head.Key.V, lane, head.Key.V, head.Seq, rows)
		}
		more, err := sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeld, args...)
		if err != nil {
			return nil, err
		}
		held = append(held, more...)
	}
	return held, nil
}
