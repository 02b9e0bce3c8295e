package sqlite

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// Purge implements [dialect.Operator].
func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return s.purge(ctx, db, s.sql.purgeNeeded, s.sql.purgeDone, olderThan, limit)
}

// Purgeable implements [dialect.Operator].
func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	err = db.QueryRowContext(ctx, s.sql.purgeable, olderThan.Microseconds(), limit).Scan(&n)
	return n, err
}

// ClaimPurge implements [dialect.Operator].
func (s *store) ClaimPurge(ctx context.Context, db dialect.DB, every time.Duration) (bool, error) {
	var due bool
	if err := db.QueryRowContext(ctx, s.sql.claimPurgeNeeded, every.Microseconds()).Scan(&due); err != nil || !due {
		return false, err
	}
	n, err := s.exec(ctx, db, s.sql.claimPurge, every.Microseconds())
	return n == 1, err
}

// purge deletes in batches, one transaction each, so that producers can write in between.
// If a batch fails, earlier ones remain deleted and are counted.
func (s *store) purge(ctx context.Context, db dialect.DB, needed, statement string, olderThan time.Duration, limit int) (int, error) {
	const most = 500 // rows per batch, which take a few milliseconds
	s.repairStatistics(ctx, db)
	total := 0
	for total < limit {
		var some bool
		if err := db.QueryRowContext(ctx, needed, olderThan.Microseconds()).Scan(&some); err != nil || !some {
			return total, err
		}
		n, err := s.exec(ctx, db, statement, olderThan.Microseconds(), min(most, limit-total))
		if err != nil {
			return total, err
		}
		total += n
	}
	return total, nil
}
