package sqlserver

import (
	"context"
	"database/sql"
	"iter"
	"math"
	"slices"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Poll returns lanes to claim. It waits for no lock.
func (s *store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) (lanes []dialect.Candidate, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		lanes, err = sqlstore.Query(ctx, tx, sqlstore.CandidateColumns, s.sql.poll, []byte(owner), int64(limit))
		return err
	})
	return lanes, err
}

// Pending reports whether there is work, and whether other relays hold some.
func (s *store) Pending(ctx context.Context, db dialect.DB, owner string) (work, held bool, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		_, err := query1(ctx, tx, []any{&work, &held}, s.sql.pending, []byte(owner))
		return err
	})
	return work, held, err
}

// Claim takes a lane in one transaction, skipping it if it is locked.
func (s *store) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	ok, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		free, err := query1(ctx, tx, []any{&epoch}, s.sql.claim, number(lane), []byte(owner))
		if err != nil || !free {
			return false, err
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.own, []byte(owner), sqlstore.Micros(ttl), number(lane))
	})
	if !ok {
		return 0, false, err
	}
	return epoch + 1, true, nil
}

// fenced runs do in a transaction that begins with the fence. ok is false when the
// lease is lost.
func (s *store) fenced(ctx context.Context, db dialect.DB, lease dialect.Lease, do func(tx *sql.Tx) error) (ok bool, err error) {
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var epoch int64
		held, err := query1(ctx, tx, []any{&epoch}, s.sql.fence, number(lease.Lane), []byte(lease.Owner), lease.Epoch)
		if err != nil || !held {
			return false, err
		}
		return true, do(tx)
	})
}

// lockLane takes the lane row's lock for the rest of the transaction.
func (s *store) lockLane(ctx context.Context, tx *sql.Tx, lane int) error {
	var locked int
	_, err := query1(ctx, tx, []any{&locked}, s.sql.lockLane, number(lane))
	return err
}

// lockToRead is lockLane before a read of messages. It refuses a secondary, which ignores the
// lock and may still show published messages. Inspect sees only one connection of the pool.
func (s *store) lockToRead(ctx context.Context, tx *sql.Tx, lane int) error {
	var updateability string
	if _, err := query1(ctx, tx, []any{&updateability}, s.sql.updateability); err != nil {
		return err
	}
	if updateability == readOnly {
		return errSecondary
	}
	return s.lockLane(ctx, tx, lane)
}

func (s *store) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	return s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.extend, sqlstore.Micros(ttl), number(lease.Lane))
	})
}

func (s *store) Release(ctx context.Context, db dialect.DB, lease dialect.Lease) error {
	_, err := s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.release, number(lease.Lane))
	})
	return err
}

// surfacedTwice is the reason recorded for a scheduled message whose id is taken.
const surfacedTwice = "a message with this id is ready already"

// Surface moves due messages after the fence.
//
// If an open transaction has inserted the same id, the insert would wait for it with the
// lane row locked. So an id that matches a locked row is left for a later call. A producer
// that inserts just after the check makes Surface wait up to LOCK_TIMEOUT and fail with a
// [dialect.Conflict] or [dialect.Duplicate] error.
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	ok, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		type scheduled struct {
			dialect.Ref
			taken, there bool // a ready row has its id: a committed one, or any
		}
		due, err := sqlstore.Query(ctx, tx, func(r *scheduled) []any { return []any{&r.Place, sqlstore.ID(&r.ID), &r.taken, &r.there} },
			s.sql.dueScheduled, number(lease.Lane), int64(limit))
		if err != nil {
			return err
		}
		var fresh, twice []dialect.Ref
		for _, r := range due {
			switch {
			case r.taken:
				twice = append(twice, r.Ref)
			case !r.there:
				fresh = append(fresh, r.Ref)
			}
		}
		if len(twice) > 0 {
			if err := sqlstore.Exec(ctx, tx, s.sql.surfacedTwice, entries(twice), number(lease.Lane), []byte(surfacedTwice)); err != nil {
				return err
			}
		}
		if len(fresh) == 0 {
			return nil
		}
		if err := sqlstore.Exec(ctx, tx, s.sql.surface, entries(fresh), number(lease.Lane)); err != nil {
			return err
		}
		moved = len(fresh)
		return sqlstore.Exec(ctx, tx, s.sql.deleteParked, entries(fresh), number(lease.Lane))
	})
	if !ok {
		return 0, false, err
	}
	return moved, true, nil
}

// choice is a ready row as Ready chooses it.
type choice struct {
	dialect.Ref
	key              sql.Null[int64]
	headers, payload int64
}

// Ready finds the last seq, the rows' sizes and the blocked keys, and then reads the rows
// that fit limit. See boundReadySQL for the reasons.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		choices, err := s.chooseReady(ctx, tx, lane, after, limit)
		if err != nil || len(choices) == 0 {
			return err
		}
		if err := s.lockToRead(ctx, tx, lane); err != nil {
			return err
		}
		blocked, err := s.blocked(ctx, tx, lane, choices)
		if err != nil {
			return err
		}
		type blockedEntry struct {
			entry
			Blocked int `json:"b"`
		}
		var list []blockedEntry
		for b := sqlstore.NewBudget(limit); len(list) < len(choices) && b.Left(); {
			c := choices[len(list)]
			e := blockedEntry{entry: entryOf(len(list), c.Ref)}
			if c.key.Valid && blocked[c.key.V] {
				e.Blocked = 1
				b.Spend(c.headers)
			} else {
				b.Spend(c.headers + c.payload)
			}
			list = append(list, e)
		}
		rows, err = sqlstore.Query(ctx, tx, sqlstore.RowColumns, s.sql.ready, asJSON(list), number(lane))
		return err
	})
	return rows, err
}

// chooseReady returns the first ready rows whose keys are not in limit.Except.
func (s *store) chooseReady(ctx context.Context, tx *sql.Tx, lane int, after int64, limit dialect.Limit) ([]choice, error) {
	choose, examined := s.sql.chooseReady, int64(limit.Rows)
	var args []any
	if len(limit.Except) > 0 {
		choose, args = s.sql.chooseExcept, []any{keyEntries(limit.Except)}
		examined += dialect.MaxExcepted
	}
	var last sql.Null[int64]
	if _, err := query1(ctx, tx, []any{&last}, s.sql.boundReady, number(lane), after, examined); err != nil || !last.Valid {
		return nil, err
	}
	return sqlstore.Query(ctx, tx, func(c *choice) []any { return []any{&c.Place, sqlstore.ID(&c.ID), &c.key, &c.headers, &c.payload} },
		choose, append(args, number(lane), after, last.V, int64(limit.Rows))...)
}

// blocked returns the rows' blocked keys. The caller holds the lane row's lock.
func (s *store) blocked(ctx context.Context, tx *sql.Tx, lane int, choices []choice) (map[int64]bool, error) {
	var keys []int64
	for _, c := range choices {
		if c.key.Valid {
			keys = append(keys, c.key.V)
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	slices.Sort(keys)
	list, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.blocked, keyEntries(slices.Compact(keys)), number(lane))
	blocked := make(map[int64]bool, len(list))
	for _, key := range list {
		blocked[key] = true
	}
	return blocked, err
}

func dueColumns(p *sqlstore.Due) []any {
	return []any{&p.Place, sqlstore.ID(&p.ID), &p.Seq, &p.Key, &p.Blocking, &p.Size}
}

// Due reads heads and their held rows under the lane row's lock. Otherwise a concurrent
// discard could promote the next row, and the result would miss it.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		if err := s.lockToRead(ctx, tx, lane); err != nil {
			return err
		}
		heads, err := sqlstore.DueHeads(limit, func(n int) ([]sqlstore.Due, error) {
			if len(limit.Paused) > 0 {
				return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueUnpaused, topicEntries(limit.Paused), number(lane), int64(n))
			}
			return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads, number(lane), int64(n))
		})
		if err != nil || len(heads) == 0 {
			return err
		}
		runs, err := sqlstore.ChooseDue(heads, limit, func(head sqlstore.Due, n int) ([]sqlstore.Due, error) {
			return s.heldAfter(ctx, tx, lane, head, n)
		})
		if err != nil {
			return err
		}
		var list []dialect.Ref
		for _, run := range runs {
			for _, p := range run {
				list = append(list, p.Ref)
			}
		}
		rows, err = sqlstore.Query(ctx, tx, sqlstore.RowColumns, s.sql.readParked, entries(list), number(lane))
		return err
	})
	return rows, err
}

// heldAfter returns the first held rows of head's key, up to the next blocking row.
func (s *store) heldAfter(ctx context.Context, tx *sql.Tx, lane int, head sqlstore.Due, limit int) ([]sqlstore.Due, error) {
	barrier := int64(math.MaxInt64)
	if _, err := query1(ctx, tx, []any{&barrier}, s.sql.dueBarrier, number(lane), head.Key.V, head.Seq); err != nil {
		return nil, err
	}
	return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeld, number(lane), head.Key.V, barrier, int64(limit))
}

func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (bool, error) {
	return s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.settle, sqlstore.Micros(ttl), number(lease.Lane)); err != nil {
			return err
		}
		return markConstraint(s.move(ctx, tx, lease.Lane, t))
	})
}

// move applies a settlement to one lane.
func (s *store) move(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) error {
	keys, err := s.keysOf(ctx, tx, lane, t)
	if err != nil {
		return err
	}
	// Published, failed and held rows all leave the ready table.
	left := slices.Concat(t.Published, sqlstore.Refs(t.Failed), t.Hold)
	var archived, archivedParked []dialect.Ref
	if t.Archive {
		archived, archivedParked = t.Published, t.PublishedParked
	}
	for _, step := range []struct {
		text  string
		lists iter.Seq[mssql.NVarCharMax]
	}{
		{s.sql.archiveReady, lists(archived, entries)},
		{s.sql.archiveParked, lists(archivedParked, entries)},
		{s.sql.deleteParked, lists(t.PublishedParked, entries)},
		{s.sql.fail, lists(t.Failed, failures)},
		{s.sql.failParked, lists(t.FailedParked, failures)},
		{s.sql.hold, lists(t.Hold, entries)},
		{s.sql.deleteReady, lists(left, entries)},
	} {
		for list := range step.lists {
			if err := sqlstore.Exec(ctx, tx, step.text, list, number(lane)); err != nil {
				return err
			}
		}
	}
	return s.promote(ctx, tx, lane, keys)
}

// lists encodes rows, maxRows at a time. With the longest reasons a list has about 8 MiB.
// The server accepts 65,536 packets in a request, which is at least 32 MiB.
func lists[T any](rows []T, encode func([]T) mssql.NVarCharMax) iter.Seq[mssql.NVarCharMax] {
	return func(yield func(mssql.NVarCharMax) bool) {
		for some := range slices.Chunk(rows, maxRows) {
			if !yield(encode(some)) {
				return
			}
		}
	}
}

// keysOf returns the keys whose parked rows a settlement changes.
func (s *store) keysOf(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) (keys []int64, err error) {
	if ready := slices.Concat(sqlstore.Refs(t.Failed), t.Hold); len(ready) > 0 {
		if keys, err = sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.keysOfReady, entries(ready), number(lane)); err != nil {
			return nil, err
		}
	}
	if parked := slices.Concat(t.PublishedParked, sqlstore.Refs(t.FailedParked)); len(parked) > 0 {
		more, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.keysOfParked, entries(parked), number(lane))
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
	}
	return keys, nil
}

// promote makes the first row of each key its head. The caller holds the lane row's lock.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	if len(keys) == 0 {
		return nil
	}
	type firstRow struct {
		key                     int64
		blocking, held, heldPos sql.Null[int64]
		heldID                  []byte
	}
	slices.Sort(keys)
	list, err := sqlstore.Query(ctx, tx, func(r *firstRow) []any {
		return []any{&r.key, &r.blocking, &r.held, &r.heldPos, &r.heldID}
	}, s.sql.firstRows, keyEntries(slices.Compact(keys)), number(lane))
	if err != nil {
		return err
	}
	type headEntry struct {
		keyEntry
		Head int64 `json:"h"`
	}
	var demote []headEntry
	var promote []dialect.Ref
	for _, r := range list {
		head := r.blocking.V
		if r.held.Valid && (!r.blocking.Valid || r.held.V < r.blocking.V) {
			head = r.held.V
			promote = append(promote, dialect.Ref{Place: r.heldPos.V, ID: [16]byte(r.heldID)})
		}
		if r.blocking.Valid {
			demote = append(demote, headEntry{keyEntry{r.key}, head})
		}
	}
	if len(demote) > 0 {
		if err := sqlstore.Exec(ctx, tx, s.sql.demote, asJSON(demote), number(lane)); err != nil {
			return err
		}
	}
	if len(promote) == 0 {
		return nil
	}
	return sqlstore.Exec(ctx, tx, s.sql.promote, entries(promote), number(lane))
}

// failures returns the list for failSQL and failParkedSQL.
func failures(list []dialect.Failure) mssql.NVarCharMax {
	type failure struct {
		entry
		Attempts int    `json:"a"`
		Dead     int    `json:"d"`
		Blocking int    `json:"b"`
		Wait     int64  `json:"w"`
		Reason   string `json:"r"`
	}
	rows := make([]failure, len(list))
	for i, f := range list {
		rows[i] = failure{
			entry: entryOf(i, f.Ref), Attempts: min(f.Attempts, math.MaxInt32),
			Dead: sqlstore.Bit(f.Dead), Blocking: sqlstore.Bit(f.Blocking), Wait: sqlstore.Micros(f.Delay), Reason: sqlstore.Hex(f.Reason),
		}
	}
	return asJSON(rows)
}
