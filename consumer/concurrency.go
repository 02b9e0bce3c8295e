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
		calls = max(calls, c.wantedCalls(withoutTx))
		calls = cmp.Or(c.cfg.Concurrency, max(calls, 2*len(withTx))) // each type may have a call that waits for the budget
	}
	if calls > fit && len(withTx) > 0 {
		c.fitted.Do(func() { c.fitToPool(withTx, fit) }) // the relay of an earlier Run may be reading the rules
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

// fitToPool gives each type that enters the budget only the calls that fit there. Further calls would
// only wait, and handlers without a transaction can use them.
func (c *Consumer) fitToPool(withTx []*handler, fit int) {
	if len(withTx) > 1 {
		fit = max(1, fit-1) // a slow type leaves a place to the others
	}
	for _, h := range append(withTx, &c.skipped, &c.others) {
		h.rules.Calls = min(cmp.Or(h.rules.Calls, fit), fit)
	}
}

// workersFor returns the most workers that share the calls evenly with at least four each, or else 1.
func workersFor(calls int) int {
	workers := max(1, calls/4)
	for calls%workers != 0 {
		workers--
	}
	return workers
}
