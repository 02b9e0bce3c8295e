package class

import (
	"math"
	"time"
)

const (
	// shareFor is how long a shared transaction should last.
	shareFor = 200 * time.Millisecond

	// A fallback lasts fallbackFactor times as long as the batch that caused it. While
	// batches keep failing, that factor is applied again, up to maxFallbackFactor.
	fallbackFactor    = 8
	maxFallbackFactor = 64
	maxFallback       = 10 * time.Minute
)

// batching is what a handler's calls have shown about the right size of its batches.
type batching struct {
	each             time.Duration // the time for one message, or 0 before the first success
	batches, singles rate

	singlyUntil time.Time // the end of the last fallback
	factor      int       // its length, as a multiple of the time that its batch had lost
}

// A rate measures how many messages the latest calls have handled in their time. Calls that failed count too.
type rate struct{ messages, seconds float64 }

func (r *rate) add(messages int, took time.Duration) {
	const halfLife = 3 // in seconds of calls
	keep := math.Exp2(-took.Seconds() / halfLife)
	r.messages = keep*r.messages + float64(messages)
	r.seconds = keep*r.seconds + took.Seconds()
}

// above reports whether r is known to be higher than other.
func (r *rate) above(other rate) bool { return r.messages*other.seconds > other.messages*r.seconds }

// BatchSize returns the most messages for the next call of a handler.
func (c *Class) BatchSize(now time.Time) int {
	switch {
	case c.Rules.Batch <= 1, c.fallsBack(now):
		return 1
	case !c.Rules.Shares:
		return c.Rules.Batch
	case c.batching.each == 0:
		return 1
	default:
		fit := int(shareFor / c.batching.each)
		return max(1, min(fit, c.Rules.Batch))
	}
}

// fallsBack reports whether the handler gets single messages. A batch handler does not if its batches are faster in spite of their failures.
//
// Smaller batches would not help, because even batches of two deadlock. One batch at a time would still deadlock with
// other instances, and slow a handler that mostly waits.
func (c *Class) fallsBack(now time.Time) bool {
	b := &c.batching
	if !now.Before(b.singlyUntil) {
		return false
	}
	return c.Rules.Shares || !b.batches.above(b.singles)
}

// Called records how long a handler's call with n messages took, and whether it succeeded.
func (c *Class) Called(took time.Duration, n int, succeeded bool) {
	b := &c.batching
	r := &b.singles
	if n > 1 {
		r = &b.batches
	}
	if !succeeded {
		c.failedCalls++
		r.add(0, took)
		return
	}
	c.failedCalls = 0
	r.add(n, took)
	c.measure(took, n)
	each := max(1, took/time.Duration(n))
	b.each = max(each, (3*b.each+each)/4) // it rises at once, and falls slowly
}

// FallBack prefers single messages for a while, because a batch has lost the time since it began.
func (c *Class) FallBack(now, began time.Time) {
	b := &c.batching
	lost := max(now.Sub(began), Quick) // even a quick failure rolls back work
	worked := began.Sub(b.singlyUntil)
	switch {
	case worked < 0: // it belongs to the last fallback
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
