package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Settle takes one statement in the usual case, when the settlement holds only published ready rows and has no guard.
// Otherwise it takes a transaction, as it does to archive on Citus.
func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (_ bool, err error) {
	defer func() { err = settleError(err) }()
	v, err := s.variant(ctx, db)
	if err != nil {
		return false, err
	}
	guard := dialect.GuardOf(ctx)
	others := len(t.PublishedParked) + len(t.Hold) + len(t.Failed) + len(t.FailedParked) + len(t.Expired) + len(t.ExpiredParked)
	f := v.laneFence(lease, ttl, t)
	if others == 0 && guard == nil && f.isOneStatement() {
		lanes, err := byIndex(ctx, s.on(db), f.text, f.args...)
		return len(lanes) > 0 && err == nil, err
	}
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		fenced, err := v.fenceIn(ctx, tx, f)
		if err != nil || len(fenced) == 0 {
			return false, err
		}
		if err := guard.Run(ctx, tx); err != nil {
			return false, err
		}
		if len(t.Expired) > 0 {
			if err := run(ctx, tx, s.sql.expire, append([]any{lease.Lane}, refs(t.Expired)...)...); err != nil {
				return false, err
			}
		}
		return true, settleParked(ctx, tx, v.sql, lease.Lane, t)
	})
}

// A fence renews leases, and settles the published ready rows of those that still hold.
type fence struct {
	text string // ends in settledSQL
	args []any
	// apart holds the rows that a second statement archives, because Citus cannot do that in the first.
	apart []dialect.Delivered
}

func (f fence) isOneStatement() bool { return len(f.apart) == 0 }

// fenceIn runs a fence at the start of tx, and returns the lanes that passed it.
func (v *variant) fenceIn(ctx context.Context, tx *sql.Tx, f fence) ([]int, error) {
	if err := run(ctx, tx, noScanSQL); err != nil {
		return nil, err
	}
	fenced, err := query(ctx, tx, sqlstore.One[int], f.text, f.args...)
	if err != nil || f.isOneStatement() {
		return fenced, err
	}
	return fenced, v.archiveOnCitus(ctx, tx, f.apart, fenced)
}

// laneFence returns the fence of Settle.
func (v *variant) laneFence(lease dialect.Lease, ttl time.Duration, t dialect.Settlement) fence {
	args := func(rows []dialect.Ref) []any {
		named := refs(rows)
		var least, greatest any // NULL if there are no rows
		if place := named[0].([]int64); len(place) > 0 {
			least, greatest = slices.Min(place), slices.Max(place)
		}
		return []any{lease.Lane, lease.Owner, lease.Epoch, sqlstore.Micros(ttl), named[0], named[1], least, greatest}
	}
	switch {
	case !t.Archive:
		return fence{text: v.sql.settle, args: args(t.Published)}
	case v.citus:
		return fence{text: v.sql.settle, args: args(nil), apart: []dialect.Delivered{{Lease: lease, Rows: t.Published}}}
	}
	return fence{text: v.sql.settleArchive, args: args(t.Published)}
}

// settleParked changes the parked rows and then updates their keys' heads.
func settleParked(ctx context.Context, tx *sql.Tx, q *statements, lane int, t dialect.Settlement) error {
	publishParked := q.publishParked
	if t.Archive {
		publishParked = q.publishParkedArchive
	}
	steps := []struct {
		rows int
		text string
		args []any
	}{
		{len(t.PublishedParked), publishParked, refs(t.PublishedParked)},
		{len(t.ExpiredParked), q.expireParked, refs(t.ExpiredParked)},
		{len(t.Failed), q.fail, failures(t.Failed)},
		{len(t.FailedParked), q.failParked, failures(t.FailedParked)},
		{len(t.Hold), q.hold, refs(t.Hold)},
	}
	var keys []int64
	for _, step := range steps {
		if step.rows == 0 {
			continue
		}
		changed, _, err := changeParked(ctx, tx, step.text, append([]any{lane}, step.args...)...)
		if err != nil {
			return err
		}
		keys = append(keys, changed...)
	}
	return chooseHeads(ctx, tx, q, lane, keys, sqlstore.Parks(t))
}

// changeParked runs a statement that returns the key of each row that it changes. Rows without a key are only counted.
func changeParked(ctx context.Context, tx *sql.Tx, text string, args ...any) (keys []int64, rows int, err error) {
	changed, err := query(ctx, tx, sqlstore.One[sql.Null[int64]], text, args...)
	for _, key := range changed {
		if key.Valid {
			keys = append(keys, key.V)
		}
	}
	return keys, len(changed), err
}

// promote makes the first row of each key its head. The caller holds the lane row's lock, and has run noScanSQL.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	v, err := s.variant(ctx, tx)
	if err != nil {
		return err
	}
	const mayDemote = true
	return chooseHeads(ctx, tx, v.sql, lane, keys, mayDemote)
}

// chooseHeads is promote, and saves a lookup for each key if no head can need demoting.
func chooseHeads(ctx context.Context, tx *sql.Tx, q *statements, lane int, keys []int64, mayDemote bool) error {
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	_, err := exec(ctx, tx, q.promote, lane, slices.Compact(keys), mayDemote)
	return err
}

// refs returns an array of places and an array of ids.
func refs(list []dialect.Ref) []any {
	place, id := make([]int64, len(list)), make([]pgtype.UUID, len(list))
	for i := range list {
		place[i], id[i] = list[i].Place, pgtype.UUID{Bytes: list[i].ID, Valid: true}
	}
	return []any{place, id}
}

// failures returns one array per column, sorted by place.
func failures(list []dialect.Failure) []any {
	var (
		row, delay     []int64
		id             []pgtype.UUID
		attempts       []int32
		dead, blocking []bool
		reason         []string
	)
	byPlace := func(a, b dialect.Failure) int { return cmp.Compare(a.Place, b.Place) }
	for _, f := range slices.SortedFunc(slices.Values(list), byPlace) {
		row = append(row, f.Place)
		id = append(id, pgtype.UUID{Bytes: f.ID, Valid: true})
		attempts = append(attempts, int32(min(f.Attempts, math.MaxInt32))) //nolint:gosec // bounded
		dead = append(dead, f.Dead)
		delay = append(delay, sqlstore.Micros(f.Delay))
		blocking = append(blocking, f.Blocking)
		reason = append(reason, f.Reason)
	}
	return []any{row, id, attempts, dead, delay, blocking, reason}
}
