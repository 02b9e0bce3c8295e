package sqlite

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// purgeNeededSQL and purgeDoneSQL read done_at from its old end.
const purgeNeededSQL = `
SELECT EXISTS (SELECT 1 FROM {done} WHERE done_at <= ` + now + ` - ?1)`

const purgeDoneSQL = `
DELETE FROM {done} WHERE pos IN (
  SELECT pos FROM {done} WHERE done_at <= ` + now + ` - ?1 ORDER BY done_at, pos LIMIT ?2)`

// Purge implements [dialect.Operator].
func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return s.purge(ctx, db, s.sql.purgeNeeded, s.sql.purgeDone, olderThan, limit)
}

const purgeableSQL = `
SELECT count(*) FROM (SELECT 1 FROM {done} WHERE done_at <= ` + now + ` - ?1 LIMIT ?2)`

// Purgeable implements [dialect.Operator].
func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	err = db.QueryRowContext(ctx, s.sql.purgeable, olderThan.Microseconds(), limit).Scan(&n)
	return n, err
}

// purgeIsDue reports whether the next purge is due. If it is more than the interval ?1 away,
// the clock was set back.
const purgeIsDue = `(purge_at <= ` + now + ` OR purge_at > ` + now + ` + ?1)`

const claimPurgeNeededSQL = `
SELECT EXISTS (SELECT 1 FROM {meta} WHERE ` + purgeIsDue + `)`

const claimPurgeSQL = `
UPDATE {meta} SET purge_at = ` + now + ` + ?1 WHERE ` + purgeIsDue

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
