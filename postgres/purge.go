package postgres

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	n, err := exec(ctx, s.on(db), s.sql.purge, sqlstore.Micros(olderThan), limit)
	return int(n), err
}

func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	_, err = query1(ctx, s.on(db), []any{&n}, s.sql.purgeable, sqlstore.Micros(olderThan), limit)
	return n, err
}

func (s *store) ClaimPurge(ctx context.Context, db dialect.DB, every time.Duration) (bool, error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return false, err
	}
	n, err := exec(ctx, s.on(db), v.sql.claimPurge, sqlstore.Micros(every))
	return n == 1, err
}
