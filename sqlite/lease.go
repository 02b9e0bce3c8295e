package sqlite

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Poll implements [dialect.Lanes]. It is one read and never waits for a writer.
func (s *store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) ([]dialect.Candidate, error) {
	missing := func(err error) bool { return Dialect{}.Classify(err) == dialect.Missing }
	return s.Stamped(missing, func(stamped bool) ([]dialect.Candidate, error) {
		poll := s.sql.poll
		if stamped {
			poll = s.sql.stampedPoll
		}
		return sqlstore.Query(ctx, s.prepare(ctx, db, poll).on(db), sqlstore.CandidateColumns, poll, owner, limit)
	})
}

// Pending implements [dialect.Lanes].
func (s *store) Pending(ctx context.Context, db dialect.DB, owner string) (work, held bool, err error) {
	err = db.QueryRowContext(ctx, s.sql.pending, owner).Scan(&work, &held)
	return work, held, err
}

// Claim implements [dialect.Lanes]. SQLite cannot skip a lock: Claim waits for the
// file's writer, up to busy_timeout.
func (s *store) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	s.repairStatistics(ctx, db)
	var epochs []int64
	err = s.write(ctx, db, func(tx *sql.Tx) (err error) {
		epochs, err = values[int64](ctx, tx, s.sql.claim, lane, owner, ttl.Microseconds())
		return err
	})
	if err != nil || len(epochs) == 0 {
		return 0, false, err
	}
	return epochs[0], true, nil
}

// Extend implements [dialect.Lanes].
func (s *store) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	n, err := s.exec(ctx, db, s.sql.extend, lease.Lane, lease.Owner, lease.Epoch, ttl.Microseconds())
	return n == 1, err
}

// Release implements [dialect.Lanes].
func (s *store) Release(ctx context.Context, db dialect.DB, lease dialect.Lease) error {
	_, err := s.exec(ctx, db, s.sql.release, lease.Lane, lease.Owner, lease.Epoch)
	return err
}

// fenced runs f in a transaction that starts with the fence, a write to the lane row. If
// the lease is lost, the fence matches no row and f does not run.
func (s *store) fenced(ctx context.Context, db dialect.DB, lease dialect.Lease, f func(tx *sql.Tx) error) (ok bool, err error) {
	err = s.write(ctx, db, func(tx *sql.Tx) (err error) {
		ok, err = fence(ctx, tx, s.sql.fence, lease)
		if err != nil || !ok {
			return err
		}
		return f(tx)
	})
	return ok && err == nil, err
}

// fence writes to the lane row and reports whether the lease is held.
func fence(ctx context.Context, tx dialect.Tx, statement string, lease dialect.Lease, more ...any) (held bool, err error) {
	n, err := affected(tx.ExecContext(ctx, statement, append([]any{lease.Lane, lease.Owner, lease.Epoch}, more...)...))
	return n > 0, err
}
