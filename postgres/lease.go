package postgres

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Poll returns lanes to claim. It locks nothing.
func (s *store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) ([]dialect.Candidate, error) {
	return s.PollAbove(ctx, db, owner, dialect.Floors{}, limit)
}

// Pending reports whether any lane has work, and whether other relays own such a lane.
func (s *store) Pending(ctx context.Context, db dialect.DB, owner string) (work, held bool, err error) {
	_, err = query1(ctx, s.on(db), []any{&work, &held}, s.sql.pending, owner)
	return work, held, err
}

// Claim takes a lane in one statement, skipping it if it is locked.
func (s *store) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return 0, false, err
	}
	ok, err = query1(ctx, s.on(db), []any{&epoch}, v.sql.claim, lane, owner, sqlstore.Micros(ttl))
	if err != nil && serverError(err).Code == "0A000" { // feature_not_supported
		s.detected.Store(nil) // the database may have become a cluster
	}
	return epoch, ok, err
}

func (s *store) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return false, err
	}
	n, err := exec(ctx, s.on(db), v.sql.extend, lease.Lane, lease.Owner, lease.Epoch, sqlstore.Micros(ttl))
	return n == 1, err
}

func (s *store) Release(ctx context.Context, db dialect.DB, lease dialect.Lease) error {
	v, err := s.variant(ctx, db)
	if err != nil {
		return err
	}
	_, err = exec(ctx, s.on(db), v.sql.release, lease.Lane, lease.Owner, lease.Epoch)
	return err
}
