package sqlserver

import (
	"cmp"
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Poll returns lanes to claim. It waits for no lock. It reads the stamp in the schema that Inspect found,
// because looking that up would take another statement.
func (s *store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) ([]dialect.Candidate, error) {
	return s.Stamped(lacksControls, func(stamped bool) ([]dialect.Candidate, error) {
		text := s.sql.poll
		if stamped {
			text = cmp.Or(s.own.Load(), s).sql.pollStamped
		}
		return sqlstore.List(ctx, db, read, sqlstore.CandidateColumns, text, []byte(owner), int64(limit))
	})
}

// Pending reports whether any lane has work, and whether other relays own such a lane.
func (s *store) Pending(ctx context.Context, db dialect.DB, owner string) (work, held bool, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		snapshots, err := s.loadSnapshots(ctx, tx)
		if err != nil {
			return err
		}
		if snapshots {
			_, err = sqlstore.QueryRow(ctx, tx, []any{&work, &held}, s.sql.pending, []byte(owner))
		} else {
			work, held, err = s.pendingUnlocked(ctx, tx, owner)
		}
		return err
	})
	return work, held, err
}

// Claim takes a lane in one transaction, skipping it if it is locked.
func (s *store) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	ok, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		free, err := sqlstore.QueryRow(ctx, tx, []any{&epoch}, s.sql.claim, number(lane), []byte(owner))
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

// fenced runs do in a transaction that begins with the fence. ok is false when the
// lease is lost.
func (s *store) fenced(ctx context.Context, db dialect.DB, lease dialect.Lease, do func(tx *sql.Tx) error) (ok bool, err error) {
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var epoch int64
		held, err := sqlstore.QueryRow(ctx, tx, []any{&epoch}, s.sql.fence, number(lease.Lane), []byte(lease.Owner), lease.Epoch)
		if err != nil || !held {
			return false, err
		}
		return true, do(tx)
	})
}

// lockLane takes the lane row's lock for the rest of the transaction.
func (s *store) lockLane(ctx context.Context, tx *sql.Tx, lane int) error {
	var locked int
	_, err := sqlstore.QueryRow(ctx, tx, []any{&locked}, s.sql.lockLane, number(lane))
	return err
}
