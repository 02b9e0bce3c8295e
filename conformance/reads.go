package conformance

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// reading wraps d so that its stores pass the rows they read to f, concurrently. op is
// "ready" or "due".
func reading(d dialect.Dialect, f func(op string, rows []dialect.Row)) dialect.Dialect {
	return wrapped(d, func(s dialect.Store) dialect.Store { return &readingStore{s, f} })
}

type readingStore struct {
	dialect.Store
	f func(op string, rows []dialect.Row)
}

// Unwrap keeps the optional interfaces; see [dialect.As].
func (s *readingStore) Unwrap() dialect.Store { return s.Store }

// Due implements [dialect.Turn].
func (s *readingStore) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	rows, err := s.Store.Due(ctx, db, lane, limit)
	s.f("due", rows)
	return rows, err
}

// Ready implements [dialect.Turn].
func (s *readingStore) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	rows, err := s.Store.Ready(ctx, db, lane, after, limit)
	s.f("ready", rows)
	return rows, err
}
