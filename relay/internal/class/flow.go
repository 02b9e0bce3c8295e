package class

import "time"

const (
	// Quick is the time within which a call must end to count as quick.
	Quick = 250 * time.Millisecond
	// stuckAfter is how long a flow may have calls under way without a quick success before it is stuck.
	stuckAfter = time.Second
	// overLimitEvery is the time between two calls beyond a flow's limit. That floods no broker, and
	// keeps messages that fail slowly from holding up the healthy ones of their class.
	overLimitEvery = 10 * time.Millisecond
)

// Flow is either the new messages or the retries of a class. They are apart so that messages that
// keep failing do not lower the limit of new ones.
type Flow struct {
	Class        *Class
	limit, calls int
	failed, hung bool          // the last message failed; it did so by a timeout
	began, ended time.Time     // the last start and the last end of a call
	moved        time.Time     // the last quick success, or start from idle
	spent        time.Duration // the duration of its calls, for taking turns
}

// Call is a publish call under way.
type Call struct {
	Flow  *Flow
	Began time.Time
	// Hanging reports whether the call is likely to hang, as the one before it did.
	Hanging bool
}

// Flow returns the flow of the class's retries, or of its new messages.
func (c *Class) Flow(retry bool) *Flow {
	if retry {
		return &c.retries
	}
	return &c.fresh
}

func (f *Flow) isRetries() bool { return f == &f.Class.retries }

// Limit returns how many calls the flow may have under way before further ones are spaced out.
func (f *Flow) Limit() int { return f.limit }

// NextCall returns the time from which the flow may start another call. ok is false if a call must end first.
func (f *Flow) NextCall() (at time.Time, ok bool) {
	s := f.Class.set
	if f.calls >= f.limit {
		at = f.began.Add(overLimitEvery)
	}
	return at, !f.Class.Capped() && !f.Class.txFull() && (!f.hung || s.hanging < MostHanging(s.cfg.Calls))
}

// MostHanging returns how many of n calls may be likely to hang.
func MostHanging(n int) int { return max(1, n*3/4) }

// Yields reports whether the flow must leave something to others before its next call. Its first call is
// free, and the new messages of a relay's only topic may take all, unless they hang.
func (f *Flow) Yields() bool {
	if f.Idle() {
		return false
	}
	return f.Class.Shared() || f.isRetries() || f.hung
}

// Greedy reports whether the flow's class has seven eighths of the calls that it could get.
func (f *Flow) Greedy() bool { return f.Class.calls() >= 7*(f.Class.room()-1) }

// First reports whether the flow gets the next call out of turn: it has none, and has had no more
// time than the others. The time of one quick call does not count.
func (f *Flow) First() bool { return f.calls == 0 && f.spent <= f.Class.set.clock+Quick }

// Single reports whether the flow's next call gets one message, so that no others fail or hang with it.
func (f *Flow) Single() bool {
	failing := f.failed || !f.Class.breaker.closed()
	return f.hung || f.isRetries() && failing
}

// Idle reports whether the flow has no call under way.
func (f *Flow) Idle() bool { return f.calls == 0 }

// Failed reports whether the flow's last message failed.
func (f *Flow) Failed() bool { return f.failed }

// Hung reports whether the flow's last message timed out.
func (f *Flow) Hung() bool { return f.hung }

// Stuck reports whether the flow's own calls keep its messages waiting, because they fail, are slow or are throttled.
func (f *Flow) Stuck(now time.Time) bool {
	if f.Class.Throttle.lasts(now) {
		return true
	}
	return (f.calls > 0 || f.hung) && now.Sub(f.moved) >= stuckAfter
}

// Begin records the start of a call. When the call returns, report each of its results, and then call End.
func (f *Flow) Begin(now time.Time) Call {
	s := f.Class.set
	endedWell := !f.failed && f.moved.Equal(f.ended)
	if f.calls == 0 && !f.hung && (endedWell || now.Sub(f.ended) >= stuckAfter) {
		f.moved = now
	}
	f.spent = max(f.spent, s.clock) // an idle flow saves no time up
	s.clock = f.spent
	f.began = now
	call := Call{Flow: f, Began: now, Hanging: f.hung}
	call.count(1)
	return call
}

// End records the end of a call.
func (c Call) End(now time.Time) {
	c.count(-1)
	c.Flow.ended = now
	c.Flow.Class.used = now
	c.Flow.spent += now.Sub(c.Began)
}

func (c Call) count(n int) {
	s := c.Flow.Class.set
	c.Flow.calls += n
	s.calls += n
	if c.Flow.Class.hasTx() {
		s.inTx += n
	}
	if c.Hanging {
		s.hanging += n
	}
}

// Accept records that the broker accepted a message of a call that began at the given time. That
// raises both limits of the class by one.
func (f *Flow) Accept(now, began time.Time) {
	c := f.Class
	s := f.Class.set
	c.fresh.limit = min(c.fresh.limit+1, s.cfg.Calls)
	c.retries.limit = min(c.retries.limit+1, s.cfg.Calls)
	f.failed = false
	f.hung = false
	c.accepted = now
	s.accepted = now
	if now.Sub(began) < Quick {
		f.moved = now
	}
	c.Answered(now)
}

// Fail records a failure or a timeout. It lowers the flow's limit by a quarter, down to one.
func (f *Flow) Fail(timeout bool) {
	f.limit = max(1, f.limit*3/4)
	f.failed = true
	f.hung = timeout
}
