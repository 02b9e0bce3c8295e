package oracle

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Poll returns lanes to claim. It locks nothing.
func (s *store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) (lanes []dialect.Candidate, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		lanes, err = sqlstore.Query(ctx, tx, sqlstore.CandidateColumns, s.sql.poll, raw(owner), limit)
		return err
	})
	return lanes, err
}

// Pending reports whether there is work, and whether other relays hold some.
func (s *store) Pending(ctx context.Context, db dialect.DB, owner string) (work, held bool, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{&work, &held}, s.sql.pending, raw(owner))
		return err
	})
	return work, held, err
}

// Claim takes a lane in one transaction, skipping it if it is locked.
func (s *store) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	ok, err = s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var locked int
		ok, err := sqlstore.QueryRow(ctx, tx, []any{&locked}, s.sql.claim, lane, raw(owner))
		if err != nil || !ok {
			return false, err
		}
		if ok, err = sqlstore.QueryRow(ctx, tx, []any{&epoch}, s.sql.free, lane, raw(owner)); err != nil || !ok {
			return false, err
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.own, raw(owner), micros(ttl), lane)
	})
	if !ok {
		return 0, false, err
	}
	return epoch + 1, true, nil
}

// fenced runs do in a transaction that begins with the fence. ok is false when the
// lease is lost.
func (s *store) fenced(ctx context.Context, db dialect.DB, lease dialect.Lease, do func(tx *sql.Tx) error) (ok bool, err error) {
	return s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var epoch int64
		held, err := sqlstore.QueryRow(ctx, tx, []any{&epoch}, s.sql.fence, lease.Lane, raw(lease.Owner), lease.Epoch)
		if err != nil || !held {
			return false, err
		}
		return true, do(tx)
	})
}

func (s *store) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	return s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.extend, micros(ttl), lease.Lane)
	})
}

func (s *store) Release(ctx context.Context, db dialect.DB, lease dialect.Lease) error {
	_, err := s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.release, lease.Lane)
	})
	return err
}

// surfacedTwice is the reason recorded for a scheduled message whose id is taken.
const surfacedTwice = "a message with this id is ready already"

// An insert waits without limit for an open transaction that has inserted the same id, and
// Surface holds the lane's lock meanwhile. So it inserts surfaceRows at a time and sends a
// break when they take surfaceWait. The server may not notice the break, or a closed
// socket, while it waits. The lane then stays locked until the other transaction ends.
const (
	surfaceRows = 20
	surfaceWait = 2 * time.Second
)

// errSurfaceWaits is a [dialect.Conflict].
var errSurfaceWaits = errors.New("a message that is due waits for an open transaction that has inserted its id, and may hold up its lane: " +
	"end that transaction, or set MAX_IDLE_BLOCKER_TIME so that the server does")

// Surface moves due messages after the fence. A concurrent insert of the same id causes a
// [dialect.Duplicate] error, or a [dialect.Conflict] if its transaction stays open. The
// next call finds the id taken or waits again. Uncommitted ids are invisible, so the other
// due messages wait too.
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	// Canceling ends the statement and the transaction. It also closes the connection,
	// where go-ora might report the interruption again.
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ok, err = s.fenced(limited, db, lease, func(tx *sql.Tx) error {
		type row struct {
			pos   int64
			id    [16]byte
			taken bool
		}
		due, err := sqlstore.Query(limited, tx, func(r *row) []any { return []any{&r.pos, sqlstore.ID(&r.id), &r.taken} },
			s.sql.dueScheduled, lease.Lane, limit)
		if err != nil {
			return err
		}
		var fresh, twice []int64
		var ids [][]byte
		for i := range due {
			if due[i].taken {
				twice = append(twice, due[i].pos)
			} else {
				fresh = append(fresh, due[i].pos)
				ids = append(ids, due[i].id[:])
			}
		}
		if err := array(limited, tx, s.sql.surfacedTwice, repeat(raw(surfacedTwice), len(twice)), twice); err != nil {
			return err
		}
		giveUp := time.AfterFunc(surfaceWait, func() { cancel(errSurfaceWaits) })
		defer giveUp.Stop()
		for some := range slices.Chunk(fresh, surfaceRows) {
			giveUp.Reset(surfaceWait)
			if err := array(limited, tx, s.sql.surface, some); err != nil {
				return s.otherKey(err)
			}
		}
		giveUp.Stop()
		moved = len(fresh)
		return array(limited, tx, s.sql.deleteParked, repeat(int64(lease.Lane), len(fresh)), fresh, ids)
	})
	switch waits := context.Cause(limited); {
	case err != nil && errors.Is(waits, errSurfaceWaits):
		return 0, false, fmt.Errorf("%w: %w", waits, err)
	case !ok:
		return 0, false, err
	}
	return moved, true, nil
}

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

// exceptTopics returns the conditions that leave out the parked rows of these topics.
func exceptTopics(topics []string) sqlstore.Where {
	var list [][]byte
	for _, topic := range topics {
		if topic != "" { // it would be NULL, and no row would pass
			list = append(list, raw(topic))
		}
	}
	return notIn("p.topic NOT IN (%s)", list)
}

// notIn returns one condition for each list that values fill. In format, %s is the list.
func notIn[T any](format string, values []T) (w sqlstore.Where) {
	for part := range slices.Chunk(values, mostInList) {
		args := make([]any, padded(len(part)))
		for i := range args {
			args[i] = part[min(i, len(part)-1)]
		}
		w.Add(fmt.Sprintf(format, "?"+strings.Repeat(", ?", len(args)-1)), args...)
	}
	return w
}

func dueColumns(p *sqlstore.Due) []any { return []any{&p.Place, &p.Seq, &p.Key, &p.Size, &p.Blocking} }

// Due chooses heads and their held rows, then reads them in one statement. It leaves a key
// for a later call if its head changed meanwhile: after an operator's discard or requeue,
// the chosen rows may lack the new head.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = s.readCurrent(ctx, db, func(tx *sql.Tx) error {
		chosen, err := s.chooseDue(ctx, tx, lane, limit)
		if err != nil {
			return err
		}
		var list []int64
		for _, run := range chosen {
			for _, p := range run {
				list = append(list, p.Place)
			}
		}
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

// chooseDue chooses the rows for Due, grouped by key.
func (s *store) chooseDue(ctx context.Context, tx *sql.Tx, lane int, limit dialect.Limit) (chosen [][]sqlstore.Due, err error) {
	paused := exceptTopics(limit.Paused)
	heads, err := sqlstore.DueHeads(limit, func(n int) ([]sqlstore.Due, error) {
		return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads.with(&paused), paused.Between([]any{lane}, n)...)
	})
	if err != nil {
		return nil, err
	}
	return sqlstore.ChooseDue(heads, limit, func(head sqlstore.Due, n int) ([]sqlstore.Due, error) {
		if !head.Blocking {
			return nil, nil
		}
		return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeld, lane, head.Key.V, lane, head.Key.V, head.Seq, n)
	})
}

func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (bool, error) {
	ok, err := s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.settle, micros(ttl), lease.Lane); err != nil {
			return err
		}
		return s.move(ctx, tx, lease.Lane, t)
	})
	return ok, refused(err)
}

// move applies a settlement to one lane.
func (s *store) move(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) error {
	keys, err := s.keysOf(ctx, tx, lane, t)
	if err != nil {
		return err
	}
	// Published, failed and held rows all leave the ready table.
	left := slices.Concat(t.Published, sqlstore.Refs(t.Failed), t.Hold)
	for _, step := range []struct {
		needed  bool
		text    string
		columns []any
	}{
		{t.Archive, s.sql.archiveReady, refColumns(lane, t.Published)},
		{t.Archive, s.sql.archiveParked, refColumns(lane, t.PublishedParked)},
		{true, s.sql.deleteParked, refColumns(lane, t.PublishedParked)},
		{true, s.sql.fail, failureColumns(lane, t.Failed)},
		{true, s.sql.failParked, failureColumns(lane, t.FailedParked)},
		{true, s.sql.hold, refColumns(lane, t.Hold)},
		{true, s.sql.deleteReady, refColumns(lane, left)},
	} {
		if !step.needed {
			continue
		}
		if err := array(ctx, tx, step.text, step.columns...); err != nil {
			return err
		}
	}
	return s.promote(ctx, tx, lane, keys)
}

// keysOf returns the keys whose parked rows a settlement changes.
func (s *store) keysOf(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) (keys []int64, err error) {
	for _, look := range []struct {
		q    listed
		rows []dialect.Ref
	}{
		{s.sql.keysOfReady, slices.Concat(sqlstore.Refs(t.Failed), t.Hold)},
		{s.sql.keysOfParked, slices.Concat(t.PublishedParked, sqlstore.Refs(t.FailedParked))},
	} {
		type keyed struct {
			dialect.Ref
			key sql.Null[int64]
		}
		found, err := queryList(ctx, tx, func(k *keyed) []any { return []any{&k.Place, sqlstore.ID(&k.ID), &k.key} },
			look.q, []any{lane}, look.rows, func(r dialect.Ref) []any { return []any{r.Place} })
		if err != nil {
			return nil, err
		}
		named := make(map[dialect.Ref]bool, len(look.rows))
		for _, r := range look.rows {
			named[r] = true
		}
		for _, k := range found {
			if k.key.Valid && named[k.Ref] {
				keys = append(keys, k.key.V)
			}
		}
	}
	return keys, nil
}

// promote makes the first row of each key its head. The caller holds the lane row's lock.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	lanes := repeat(int64(lane), len(keys))
	if err := array(ctx, tx, s.sql.demote, lanes, keys); err != nil {
		return err
	}
	return array(ctx, tx, s.sql.promote, lanes, keys, lanes, keys)
}

// refColumns returns the rows' lanes, places and ids, one slice per column.
func refColumns(lane int, refs []dialect.Ref) []any {
	places, ids := make([]int64, len(refs)), make([][]byte, len(refs))
	for i := range refs {
		places[i], ids[i] = refs[i].Place, refs[i].ID[:]
	}
	return []any{repeat(int64(lane), len(refs)), places, ids}
}

// failureColumns returns the arguments of failSQL and failParkedSQL, one slice per column.
func failureColumns(lane int, list []dialect.Failure) []any {
	var (
		attempts, states, blocking []int64
		reasons                    [][]byte
		delays                     []sql.NullInt64
	)
	for _, f := range list {
		attempts = append(attempts, int64(min(f.Attempts, math.MaxInt32)))
		reasons = append(reasons, raw(f.Reason))
		blocking = append(blocking, bit(f.Blocking))
		if f.Dead {
			states = append(states, dead)
		} else {
			states = append(states, retry)
		}
		delays = append(delays, sql.NullInt64{Int64: micros(f.Delay), Valid: !f.Dead})
	}
	return append([]any{attempts, reasons, states, delays, blocking}, refColumns(lane, sqlstore.Refs(list))...)
}

// The stored states of a parked row.
const (
	scheduled = 1
	retry     = 2
	held      = 3
	dead      = 4
)

// states maps stored states to their names.
var states = [...]string{scheduled: dialect.Scheduled, retry: dialect.Retry, held: dialect.Held, dead: dialect.Dead}

// stateColumn scans a state.
type stateColumn struct{ state *string }

// Scan implements [sql.Scanner].
func (c stateColumn) Scan(value any) error {
	var n sql.Null[int]
	if err := n.Scan(value); err != nil {
		return err
	}
	if n.V < scheduled || n.V > dead {
		return fmt.Errorf("unknown state %d", n.V)
	}
	*c.state = states[n.V]
	return nil
}

// readyOf scans a row of readySQL, and parkedOf scans parkedColumns.
func readyOf(r *dialect.Row) []any {
	return append(rowColumns(r), &r.Blocked, emptyColumn{&r.Payload}, payloadColumn{&r.Payload})
}

func parkedOf(p *dialect.Parked) []any {
	return append(rowColumns(&p.Row), stateColumn{&p.State}, &p.Blocking, textColumn{&p.Reason},
		sqlstore.NullDuration(&p.DueIn), sqlstore.Time(&p.ParkedAt), emptyColumn{&p.Payload}, payloadColumn{&p.Payload})
}
