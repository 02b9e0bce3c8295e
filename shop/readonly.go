package shop

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// A check that finds read-only sessions stops the outbox's relay, which would have replaced them. So the checks take that over.

// isReadOnly reports whether the last check has found tables with a problem, and the database refuses writes.
func (m *Member) isReadOnly(ctx context.Context, b *binding) bool {
	found := m.inspection.Load()
	if found == nil || found.Version == 0 || len(found.Problems) == 0 {
		return false
	}
	// This write changes nothing, because no lease has epoch 0.
	err := b.Store().Release(ctx, b.DB(), dialect.Lease{Owner: m.cfg.Owner})
	return err != nil && m.server.dialect.Classify(err) == dialect.ReadOnly
}

// seekPrimary replaces the pool's connections, and plans an early check. Unlike other problems, a switchover ends by itself.
func (m *Member) seekPrimary(ctx context.Context, b *binding) {
	pool.Renew(ctx, engine.Of(b), b.DB())
	m.with(func() {
		stretch := time.Duration(len(m.server.members)) * busyPace
		m.failures = 0
		m.retryAt = time.Now().Add(min(max(time.Second, stretch), checkEvery))
	})
}
