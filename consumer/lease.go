package consumer

import (
	"context"

	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/handling/trail"
)

// nextStep returns the step of a handler's transaction in its lane's trail.
func (c *Consumer) nextStep(ctx context.Context) *trail.Step {
	if c.mayOutlastLease(ctx) {
		return c.trail(ctx).NextPastLease(ctx)
	}
	return c.trail(ctx).Next()
}

// mayOutlastLease reports whether the handler of ctx can keep its relay from renewing the lease until that has expired.
func (c *Consumer) mayOutlastLease(ctx context.Context) bool {
	left := c.lease * 2 / 3 // a relay renews after a third
	if handling.Timeout(ctx) <= left {
		return false
	}
	_, usage := c.budget.size()
	return usage.Size == 1
}
