package oracle

import (
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (bool, error) {
	ok, err := s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.settle, micros(ttl), lease.Lane); err != nil {
			return err
		}
		if err := dialect.GuardOf(ctx).Run(ctx, tx); err != nil {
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
	// Published, failed, held and expired rows all leave the ready table.
	left := slices.Concat(t.Published, sqlstore.Refs(t.Failed), t.Hold, t.Expired)
	for _, step := range []struct {
		needed  bool
		text    string
		columns []any
	}{
		{t.Archive, s.sql.archiveReady, refColumns(lane, t.Published)},
		{t.Archive, s.sql.archiveParked, refColumns(lane, t.PublishedParked)},
		{true, s.sql.expireReady, refColumns(lane, t.Expired)},
		{true, s.sql.expireParked, refColumns(lane, t.ExpiredParked)},
		{true, s.sql.deleteParked, refColumns(lane, slices.Concat(t.PublishedParked, t.ExpiredParked))},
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
		{s.sql.keysOfParked, slices.Concat(t.PublishedParked, sqlstore.Refs(t.FailedParked), t.ExpiredParked)},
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
		texts                      [][]byte
		delays                     []sql.NullInt64
	)
	for _, f := range list {
		attempts = append(attempts, int64(min(f.Attempts, math.MaxInt32)))
		texts = append(texts, raw(f.Reason))
		blocking = append(blocking, bit(f.Blocking))
		if f.Dead {
			states = append(states, dead)
		} else {
			states = append(states, retry)
		}
		delays = append(delays, sql.NullInt64{Int64: sqlstore.Micros(f.Delay), Valid: !f.Dead})
	}
	return append([]any{attempts, texts, states, delays, blocking}, refColumns(lane, sqlstore.Refs(list))...)
}
