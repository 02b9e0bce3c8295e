package postgres

import (
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Poll returns lanes to claim. It locks nothing.
func (s *store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) ([]dialect.Candidate, error) {
	return s.PollAbove(ctx, db, owner, dialect.Floors{}, limit)
}

// PollAbove implements [dialect.Sweeper].
func (s *store) PollAbove(ctx context.Context, db dialect.DB, owner string, floors dialect.Floors, limit int) ([]dialect.Candidate, error) {
	return query(ctx, s.on(db), sqlstore.CandidateColumns, s.sql.poll, owner, limit, floors.Lanes, floors.Server)
}

// Horizon implements [dialect.Sweeper]. It reads the sequence first. Any transaction with a
// seq by then already has a transaction id, so the second statement sees it.
func (s *store) Horizon(ctx context.Context, db dialect.DB, floors dialect.Floors) (h dialect.Horizon, err error) {
	h.Sure = true
	var first int64
	if _, err := query1(ctx, s.on(db), []any{&h.Newest, &first}, s.sql.lastSeq, s.name("{ready}")); err != nil {
		return h, err
	}
	_, err = query1(ctx, s.on(db), []any{&h.Begun, &h.Running, &h.Server, &h.Oldest}, s.sql.horizon, floors.Lanes, floors.Server)
	if first != h.Server {
		h.Newest = 0 // the two statements reached different servers
	}
	return h, err
}

// Pending reports whether there is work, and whether other relays hold some.
func (s *store) Pending(ctx context.Context, db dialect.DB, owner string) (work, held bool, err error) {
	_, err = query1(ctx, s.on(db), []any{&work, &held}, s.sql.pending, owner)
	return work, held, err
}

// Claim takes a lane in one statement, skipping it if it is locked.
func (s *store) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	ok, err = query1(ctx, s.on(db), []any{&epoch}, s.sql.claim, lane, owner, sqlstore.Micros(ttl))
	return epoch, ok, err
}

func (s *store) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	n, err := exec(ctx, s.on(db), s.sql.extend, lease.Lane, lease.Owner, lease.Epoch, sqlstore.Micros(ttl))
	return n == 1, err
}

func (s *store) Release(ctx context.Context, db dialect.DB, lease dialect.Lease) error {
	_, err := exec(ctx, s.on(db), s.sql.release, lease.Lane, lease.Owner, lease.Epoch)
	return err
}

// surfacedTwice is the reason recorded for a scheduled message whose id is taken.
const surfacedTwice = "a message with this id is ready already"

// Surface locks nothing unless a message is due. It then moves the due messages in one
// fenced statement. A long lock wait fails with a [dialect.Conflict].
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	var due bool
	if _, err := query1(ctx, s.on(db), []any{&ok, &due}, s.sql.surfaceDue, lease.Lane, lease.Owner, lease.Epoch); err != nil || !ok || !due {
		return 0, ok && err == nil, err
	}
	ok, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		if _, err := exec(ctx, tx, surfaceTimeoutSQL); err != nil {
			return false, err
		}
		var held bool
		_, err := query1(ctx, tx, []any{&moved, &held}, s.sql.surface,
			lease.Lane, lease.Owner, lease.Epoch, limit, s.name("{ready}"), surfacedTwice)
		return held, err
	})
	if err != nil || !ok {
		return 0, false, err
	}
	return moved, true, nil
}

// Ready first assumes that no row exceeds an even share of the bytes, which is cheaper to check
// than their sum.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	batch, bytes := batchOf{lane, limit, readyColumns, decodeReady}, sqlstore.MaxBytes(limit)
	if len(limit.Except) == 0 && s.summing.Add(-1) < 0 {
		share := (bytes - 1) / int64(max(1, limit.Rows))
		rows, err := messages(ctx, s.on(db), batch, s.sql.readySmall, lane, after, limit.Rows, share, limit.Server)
		if err != nil || !slices.ContainsFunc(rows, func(r dialect.Row) bool { return r.Seq == 0 }) {
			return rows, err
		}
		s.summing.Store(64) // the next batches are likely to be similar
	}
	return messages(ctx, s.on(db), batch, s.sql.ready,
		lane, after, limit.Rows, bytes, limit.Server, limit.Except, sqlstore.Reach(limit))
}

// Due reads the due heads and the rows held after them in one statement.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	return messages(ctx, s.on(db), batchOf{lane, limit, parkedColumns, decodeParked}, s.sql.due, lane, limit.Rows, sqlstore.MaxBytes(limit), limit.Except, limit.Paused)
}

// Settle takes one statement in the usual case, when it only has published ready rows.
// Otherwise it takes a transaction.
func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (_ bool, err error) {
	defer func() { err = settleError(err) }()
	if len(t.PublishedParked)+len(t.Hold)+len(t.Failed)+len(t.FailedParked) == 0 {
		return s.settlePublished(ctx, s.on(db), lease, ttl, t)
	}
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		ok, err := s.settlePublished(ctx, tx, lease, ttl, t)
		if err != nil || !ok {
			return false, err
		}
		return true, s.settleParked(ctx, tx, lease.Lane, t)
	})
}

// settlePublished runs the fence and settles the published ready rows.
func (s *store) settlePublished(ctx context.Context, on querier, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (ok bool, err error) {
	text := s.sql.settle
	if t.Archive {
		text = s.sql.settleArchive
	}
	named := refs(t.Published)
	var least, greatest any // NULL if there are no rows
	if place := named[0].([]int64); len(place) > 0 {
		least, greatest = slices.Min(place), slices.Max(place)
	}
	var idle string
	_, err = query1(ctx, on, []any{&ok, &idle}, text,
		lease.Lane, lease.Owner, lease.Epoch, sqlstore.Micros(ttl), named[0], named[1], least, greatest)
	return ok && err == nil, err
}

// settleParked changes the parked rows and then updates their keys' heads.
func (s *store) settleParked(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) error {
	publishParked := s.sql.publishParked
	if t.Archive {
		publishParked = s.sql.publishParkedArchive
	}
	steps := []struct {
		rows int
		text string
		args []any
	}{
		{len(t.PublishedParked), publishParked, refs(t.PublishedParked)},
		{len(t.Failed), s.sql.fail, failures(t.Failed)},
		{len(t.FailedParked), s.sql.failParked, failures(t.FailedParked)},
		{len(t.Hold), s.sql.hold, refs(t.Hold)},
	}
	var keys []int64
	for _, step := range steps {
		if step.rows == 0 {
			continue
		}
		changed, err := query(ctx, tx, sqlstore.One[int64], step.text, append([]any{lane}, step.args...)...)
		if err != nil {
			return err
		}
		keys = append(keys, changed...)
	}
	return s.promote(ctx, tx, lane, keys)
}

// promote makes the first row of each key its head. The caller holds the lane row's lock.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	_, err := exec(ctx, tx, s.sql.promote, lane, slices.Compact(keys))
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

// failures returns one array per column.
func failures(list []dialect.Failure) []any {
	var (
		row, delay     []int64
		id             []pgtype.UUID
		attempts       []int32
		dead, blocking []bool
		reason         []string
	)
	for _, f := range list {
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
