package mysql

import (
	"context"
	"database/sql"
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
	err = sqlstore.Row(ctx, db, read, []any{&work, &held}, s.sql.pending, []byte(owner))
	return work, held, err
}

// Claim takes a lane, skipping it if it is locked. It needs a transaction. Without one, a statement that was abandoned
// while it waited for a table lock would still run later, and end the same owner's next lease.
func (s *store) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	ok, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		free, err := sqlstore.QueryRow(ctx, tx, []any{&epoch}, s.sql.claim, lane, []byte(owner))
		if err != nil || !free {
			return false, err
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.own, []byte(owner), sqlstore.Micros(ttl), lane)
	})
	if !ok {
		return 0, false, err
	}
	s.claimed[lane].Store(epoch + 1)
	return epoch + 1, true, nil
}

func (s *store) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	return s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.extend, sqlstore.Micros(ttl), lease.Lane)
	})
}

// Release ends a lease in one statement. If that statement skips the lane's row, Release uses a fenced transaction,
// which waits for the lock.
func (s *store) Release(ctx context.Context, db dialect.DB, lease dialect.Lease) error {
	done, err := writeOne(ctx, db, s.sql.release, lease.Lane, []byte(lease.Owner), lease.Epoch)
	if done || err != nil && !isOvertaken(err) {
		return err
	}
	_, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.end, lease.Lane)
	})
	return err
}

// fenced runs do in a transaction that begins with the fence. ok is false when the
// lease is lost.
func (s *store) fenced(ctx context.Context, db dialect.DB, lease dialect.Lease, do func(tx *sql.Tx) error) (ok bool, err error) {
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var epoch int64
		held, err := sqlstore.QueryRow(ctx, tx, []any{&epoch}, s.sql.fence, lease.Lane, []byte(lease.Owner), lease.Epoch)
		if err != nil || !held {
			return false, err
		}
		return true, do(tx)
	})
}

// lockLane takes the lane row's lock for the rest of the transaction.
func (s *store) lockLane(ctx context.Context, tx *sql.Tx, lane int) error {
	if err := sqlstore.Exec(ctx, tx, s.sql.lockLane, lane); err != nil {
		return err
	}
	return sqlstore.Exec(ctx, tx, s.sql.keepOwner, lane)
}
