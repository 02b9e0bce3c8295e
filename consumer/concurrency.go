package consumer

import (
	"cmp"
	"context"
	"math"

	"github.com/outbox-suite/outbox/relay"
)

// relayConfig returns the relay's settings, with as many calls as handlers may run.
func (c *Consumer) relayConfig(ctx context.Context) relay.Config {
	r := c.cfg.Relay
	wanted := defaultConcurrency
	for _, h := range c.handlers {
		wanted = max(wanted, h.rules.Calls)
	}
	if c.cfg.Concurrency > 0 {
		wanted = c.cfg.Concurrency
		r.Workers, r.PublishConcurrency = 0, 0 // derived below
	}
	fit, u := c.budget.size()
	calls := min(wanted, fit)
	if calls < wanted && !c.outbox.Dialect().Capabilities().SingleWriter {
		c.notes.log.InfoContext(ctx, "the pool limits how many handlers of all its consumers run at a time: enlarge it for more", "handlers", calls, "connections", u.Size)
	}
	if fit == math.MaxInt {
		c.notes.log.InfoContext(ctx, "the pool has no known limit, so handlers may take all its connections: call SetMaxOpenConns, or give the dialect the pool behind the sql.DB", "handlers", calls)
	}
	if r.Workers == 0 {
		r.Workers = workersFor(calls)
		r.PublishConcurrency = cmp.Or(r.PublishConcurrency, calls/r.Workers)
	}
	r.PublishConcurrency = cmp.Or(r.PublishConcurrency, min(4, max(1, calls/r.Workers)))
	return r
}

// workersFor returns the most workers that share the calls evenly with at least four each, or else 1.
func workersFor(calls int) int {
	workers := max(1, calls/4)
	for calls%workers != 0 {
		workers--
	}
	return workers
}
