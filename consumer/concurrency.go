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
	if c.cfg.Concurrency > 0 {
		r.Workers, r.PublishConcurrency = 0, 0 // derived below
	}
	withTx, withoutTx := c.handlersByKind()
	wanted := c.wantedCalls(withTx)
	fit, u := c.budget.size()
	calls := min(wanted, fit)
	if calls < wanted && len(withTx) > 0 && !c.outbox.Dialect().Capabilities().SingleWriter {
		c.notes.log.InfoContext(ctx, "the pool limits how many handlers of all its consumers run at a time: enlarge it for more", "handlers", calls, "connections", u.Size)
	}
	if len(withoutTx) > 0 {
		c.identity.TxCalls.Store(int64(calls))
		calls = max(calls, c.wantedCalls(withoutTx))
	}
	if fit == math.MaxInt { // even records may all come at once
		c.notes.log.InfoContext(ctx, "the pool has no known limit, so handlers may take all its connections: call SetMaxOpenConns, or give the dialect the pool behind the sql.DB", "handlers", calls)
	}
	if r.Workers == 0 {
		r.Workers = workersFor(calls)
		r.PublishConcurrency = cmp.Or(r.PublishConcurrency, calls/r.Workers)
	}
	r.PublishConcurrency = cmp.Or(r.PublishConcurrency, min(4, max(1, calls/r.Workers)))
	return r
}

func (c *Consumer) handlersByKind() (withTx, withoutTx []*handler) {
	for _, h := range c.handlers {
		if h.withoutTx {
			withoutTx = append(withoutTx, h)
		} else {
			withTx = append(withTx, h)
		}
	}
	return withTx, withoutTx
}

// wantedCalls returns how many of the handlers would run at a time if the pool had no limit.
func (c *Consumer) wantedCalls(handlers []*handler) int {
	wanted := defaultConcurrency
	for _, h := range handlers {
		wanted = max(wanted, h.settings.or(c.cfg.Handlers).Concurrency)
	}
	return cmp.Or(c.cfg.Concurrency, wanted)
}

// workersFor returns the most workers that share the calls evenly with at least four each, or else 1.
func workersFor(calls int) int {
	workers := max(1, calls/4)
	for calls%workers != 0 {
		workers--
	}
	return workers
}
