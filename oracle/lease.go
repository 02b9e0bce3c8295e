package oracle

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Poll returns lanes to claim. It locks nothing.
func (s *store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) ([]dialect.Candidate, error) {
	return s.Stamped(noControls, func(stamped bool) ([]dialect.Candidate, error) {
		poll := s.sql.poll
		if stamped {
			poll = s.sql.pollStamped
		}
		return sqlstore.List(ctx, db, read, sqlstore.CandidateColumns, poll, raw(owner), limit)
	})
}

// Pending reports whether any lane has work, and whether other relays own such a lane.
func (s *store) Pending(ctx context.Context, db dialect.DB, owner string) (work, held bool, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&work, &held}, s.sql.pending, raw(owner))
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
		ok, err = sqlstore.QueryRow(ctx, tx, []any{&epoch}, s.sql.free, lane, raw(owner))
		if err != nil || !ok {
			return false, err
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.own, raw(owner), micros(ttl), lane)
	})
	if !ok {
		return 0, false, err
	}
	return epoch + 1, true, nil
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

// lockLane takes the lane row's lock for the rest of the transaction.
func (s *store) lockLane(ctx context.Context, tx *sql.Tx, lane int) error {
	_, err := sqlstore.QueryRow(ctx, tx, []any{new(int)}, s.sql.lockLane, lane)
	return err
}
