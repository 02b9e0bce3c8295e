package postgres

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Roster = (*store)(nil)

// Announce implements [dialect.Roster]. It takes two statements: in one, two relays
// whose entries have expired could each wait for the other's row.
func (s *store) Announce(ctx context.Context, db dialect.DB, owner string, ttl time.Duration) error {
	if err := run(ctx, s.confined(db), s.sql.announce, owner, sqlstore.Micros(ttl)); err != nil {
		return err
	}
	return run(ctx, s.confined(db), s.sql.expireRelays)
}

// Withdraw implements [dialect.Roster].
func (s *store) Withdraw(ctx context.Context, db dialect.DB, owner string) error {
	return run(ctx, s.confined(db), s.sql.withdraw, owner)
}

// Relays implements [dialect.Roster].
func (s *store) Relays(ctx context.Context, db dialect.DB) ([]dialect.RelayState, error) {
	return query(ctx, s.confined(db), sqlstore.RelayColumns, s.sql.relays)
}
