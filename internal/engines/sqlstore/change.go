package sqlstore

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// LaneByLane calls change for each lane until limit rows have changed. Each call is one transaction, and its parameter
// most limits the rows. If a call fails, the changes to earlier lanes remain and are counted.
func LaneByLane(lanes []int, limit int, change func(lane, most int) (int, error)) (total int, err error) {
	for _, lane := range lanes {
		if total >= limit {
			break
		}
		n, err := change(lane, limit-total)
		if err != nil {
			return total, err
		}
		total += n
	}
	return total, nil
}

// A Change requeues or discards parked rows on an engine that chooses rows with one statement
// and changes them with others. Each lane takes one transaction, which holds the lane row's lock.
type Change struct {
	Where    *Where
	Read     Reader
	InTx     Writer
	LockLane func(ctx context.Context, tx *sql.Tx, lane int) error
	// Lanes selects the lanes that have matching rows. It takes the arguments of Where.
	Lanes string
	// Choose returns up to limit matching rows of a lane.
	Choose func(ctx context.Context, tx *sql.Tx, lane, limit int) ([]Chosen, error)
	// Promote makes the first row of each key its head.
	Promote func(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error

	locked []int // see Within
}

// A Chosen is a parked row that an operator's filter selected.
type Chosen struct {
	dialect.Ref
	Key    sql.Null[int64]
	Placed bool // the row has a seq
	Dead   bool
}

// ChosenColumns scans a [Chosen].
func ChosenColumns(r *Chosen) []any { return []any{&r.Place, ID(&r.ID), &r.Placed, &r.Key, &r.Dead} }

// Requeue implements the method of [dialect.Operator]. It passes a lane's rows to update in four
// groups that each need their own statement: not dead, dead without a seq, dead without a key,
// and dead with a key.
func (c *Change) Requeue(ctx context.Context, db dialect.DB, limit int, update func(tx *sql.Tx, lane int, groups [4][]dialect.Ref) error) (int, error) {
	return c.run(ctx, db, limit, func(tx *sql.Tx, lane int, rows []Chosen) (keys []int64, err error) {
		var waiting, unplaced, keyless, keyed []dialect.Ref
		for _, r := range rows {
			switch {
			case !r.Dead:
				waiting = append(waiting, r.Ref)
			case !r.Placed:
				unplaced = append(unplaced, r.Ref)
			case !r.Key.Valid:
				keyless = append(keyless, r.Ref)
			default:
				keyed, keys = append(keyed, r.Ref), append(keys, r.Key.V)
			}
		}
		return keys, update(tx, lane, [4][]dialect.Ref{waiting, unplaced, keyless, keyed})
	})
}

// Discard implements the method of [dialect.Operator]. The function move moves a lane's rows to done.
func (c *Change) Discard(ctx context.Context, db dialect.DB, limit int, move func(tx *sql.Tx, lane int, rows []dialect.Ref) error) (int, error) {
	return c.run(ctx, db, limit, func(tx *sql.Tx, lane int, rows []Chosen) (keys []int64, err error) {
		var refs []dialect.Ref
		for _, r := range rows {
			refs = append(refs, r.Ref)
			if r.Key.Valid {
				keys = append(keys, r.Key.V)
			}
		}
		return keys, move(tx, lane, refs)
	})
}

// run calls change on each lane's rows, and then calls Promote for the keys that change returns.
func (c *Change) run(ctx context.Context, db dialect.DB, limit int, change func(tx *sql.Tx, lane int, rows []Chosen) ([]int64, error)) (int, error) {
	if c.Where.Empty() {
		return 0, nil
	}
	lanes, err := c.lanes(ctx, db)
	if err != nil {
		return 0, err
	}
	return LaneByLane(lanes, limit, func(lane, most int) (int, error) {
		return ChooseAndChange(ctx, db, c.InTx, func(tx *sql.Tx) ([]Chosen, error) {
			if err := c.LockLane(ctx, tx, lane); err != nil {
				return nil, err
			}
			return c.Choose(ctx, tx, lane, most)
		}, func(tx *sql.Tx, rows []Chosen) error {
			keys, err := change(tx, lane, rows)
			if err != nil {
				return err
			}
			return c.Promote(ctx, tx, lane, keys)
		})
	})
}

// Within returns a copy of c that works in tx, which has locked a lane. It changes only that lane, and leaves the commit to its caller.
func (c *Change) Within(tx *sql.Tx, lane int) *Change {
	within := *c
	within.locked = []int{lane}
	within.LockLane = func(context.Context, *sql.Tx, int) error { return nil }
	within.InTx = func(_ context.Context, _ dialect.DB, do func(*sql.Tx) (bool, error)) (bool, error) { return do(tx) }
	return &within
}

// lanes returns the lanes to change.
func (c *Change) lanes(ctx context.Context, db dialect.DB) ([]int, error) {
	if c.locked != nil {
		return c.locked, nil
	}
	return List(ctx, db, c.Read, One[int], c.Lanes, c.Where.After()...)
}
