package class

import "time"

const (
	// shareFor is how long a shared transaction should last, and shareAtMost how long it may.
	shareFor    = 200 * time.Millisecond
	shareAtMost = time.Second

	// A fallback lasts fallbackFactor times as long as the batch that caused it. While
	// batches keep failing, that factor is applied again, up to maxFallbackFactor.
	fallbackFactor    = 4
	maxFallbackFactor = 64
	maxFallback       = 10 * time.Minute
)

// batching is what a handler's calls have shown about the right size of its batches.
type batching struct {
	each time.Duration // the time for one message, or 0 before the first success

	singlyUntil time.Time // the end of the last fallback
	factor      int       // its length, as a multiple of the time that its batch had lost
}

// BatchSize returns the most messages for the next call of a handler.
func (c *Class) BatchSize(now time.Time) int {
	b := &c.batching
	switch {
	case c.Rules.Batch <= 1, now.Before(b.singlyUntil):
		return 1
	case !c.Rules.Shares:
		return c.Rules.Batch
	case b.each == 0:
		return 1
	default:
		fit := int(shareFor / b.each)
		return max(1, min(fit, c.Rules.Batch))
	}
}

// Handled records that a handler's call has succeeded with n messages.
func (c *Class) Handled(now, began time.Time, n int) {
	b := &c.batching
	took := now.Sub(began)
	each := max(1, took/time.Duration(n))
	b.each = max(each, (3*b.each+each)/4) // it rises at once, and falls slowly
	if c.Rules.Shares && n > 1 && took > shareAtMost {
		c.FallBack(now, began) // it has probably waited for the locks of other shared transactions
	}
}

// FallBack gives the handler single messages for a while, because a batch has lost the time since it began.
func (c *Class) FallBack(now, began time.Time) {
	b := &c.batching
	lost := max(now.Sub(began), Quick) // even a quick failure rolls back work, and may close connections
	worked := began.Sub(b.singlyUntil)
	switch {
	case worked < 0: // the batch is older than the last fallback
	case worked > fallbackFactor*lost:
		b.factor = fallbackFactor
	default:
		b.factor = min(fallbackFactor*b.factor, maxFallbackFactor)
	}
	until := now.Add(min(time.Duration(b.factor)*lost, maxFallback))
	if until.After(b.singlyUntil) {
		b.singlyUntil = until
	}
}
