package class

import "time"

func (c *Class) working(now time.Time) bool { return now.Sub(c.accepted) < c.set.cfg.Most }

// Failing reports whether this relay cannot publish the class: its breaker is open, or it fails and has had no success lately.
func (c *Class) Failing(now time.Time) bool {
	failed := c.fresh.failed || c.retries.failed
	return c.BreakerOpen(now) || failed && !c.working(now)
}

// downAfter is how many failed calls in a row tell a handler's outage from an occasional error.
const downAfter = 5

// HandlerDown reports whether the class's handler keeps failing, or has asked for a delay.
func (c *Class) HandlerDown(now time.Time) bool {
	keepsFailing := c.failedCalls >= downAfter && c.Failing(now)
	return c.IsHandler() && (keepsFailing || c.Asked(now) > 0)
}

// BreakerOpen reports whether the class's circuit breaker keeps its retries back.
func (c *Class) BreakerOpen(now time.Time) bool { return !c.breaker.closed() || c.Asked(now) > 0 }

// Asked returns the rest of the delay that the broker asked for. Nothing is tried during it.
func (c *Class) Asked(now time.Time) time.Duration {
	if c.asked.IsZero() && c.destination.asked.IsZero() { // the usual case, which each step asks about for each queue
		return 0
	}
	return max(0, c.asked.Sub(now), c.destination.asked.Sub(now))
}

// Wait returns how long a retry that came due at the given time must wait. After each delay, any one retry is tried: the probe.
func (c *Class) Wait(now, due time.Time) time.Duration {
	if !c.IsProbe(due) {
		return c.Asked(now)
	}
	return max(c.Asked(now), c.breaker.probeAt.Sub(now))
}

// SweepIfDue gives each due retry a try now and then, in case the probes meet only bad messages.
func (c *Class) SweepIfDue(now time.Time) { c.breaker.sweepIfDue(now, &c.set.cfg) }

// IsProbe reports whether a retry that came due at the given time can be tried only as a probe, which goes alone.
func (c *Class) IsProbe(due time.Time) bool { return c.breaker.holds(due) }

// Sweep gives each retry that is due by now a try, because some were parked without one.
func (c *Class) Sweep(now time.Time) { c.breaker.sweep(now) }

// Answered records an answer that shows a working broker, and closes the breaker. A delay that the broker
// asked for stays, since the answer may belong to an earlier call.
func (c *Class) Answered(now time.Time) {
	if c.Asked(now) > 0 {
		return
	}
	d := c.destination
	c.answered = now
	d.answered = now
	c.set.silentUntil = time.Time{}
	if c.breaker.down() {
		c.set.recoveries++
	}
	c.breaker.answer(now)
	c.reportClosed()
	if !d.reported {
		return
	}
	d.reported = false
	c.set.cfg.Report(Change{Destination: d.name})
}

func (c *Class) reportClosed() {
	if c.reported {
		c.reported = false
		c.set.cfg.Report(Change{Topic: c.topic, Class: c.Name})
	}
}

// Outage describes a failure that costs no attempt.
type Outage struct {
	Err error
	// Began is when the call began, and Age the message's age if it has failed before.
	Began time.Time
	Age   time.Duration
	// Local reports that the error says nothing about the destination's other classes.
	Local bool
	// Asked is the delay that the broker asks for.
	Asked time.Duration
}

// RecordOutage records an outage, and returns how long to park its message. That does not include the breaker's
// delay, because another relay or the next run may be able to publish the message.
func (f *Flow) RecordOutage(now time.Time, o Outage) time.Duration {
	c := f.Class
	cfg := &f.Class.set.cfg
	o.Local = o.Local || c.Name != ""
	longer := o.Asked >= c.Asked(now)+cfg.Least
	if o.Asked > c.Asked(now) {
		if o.Local {
			c.asked = now.Add(o.Asked)
		} else {
			c.destination.asked = now.Add(o.Asked)
		}
	}
	othersPass := c.answered.After(o.Began) || f.isRetries() && c.working(now)
	switch {
	case !c.breaker.closed():
		if longer || f.isRetries() && !now.Before(c.breaker.probeAt) {
			c.trip(now, o)
		}
	case o.Asked > 0, !othersPass:
		if !c.accepted.Before(c.breaker.since) { // otherwise only a refusal has interrupted the outage
			c.breaker.beginOutage(now)
		}
		c.trip(now, o)
	}
	if c.working(now) { // successes keep closing the breaker, so only its own delay slows the message
		return max(c.Asked(now), cfg.Dice.Delay(1, max(c.breaker.failedAlone(now, o.Age), cfg.Least), cfg.Most))
	}
	return c.Asked(now)
}

// trip trips the breaker, and reports the outage as the class's or its destination's.
func (c *Class) trip(now time.Time, o Outage) {
	d := c.destination
	wait := c.breaker.trip(now, &c.set.cfg)
	c.Cause = o.Err
	if !o.Local && c.breaker.probeAt.After(c.set.delayedUntil) {
		c.set.delayedUntil = c.breaker.probeAt
	}
	change := Change{Wait: max(wait, c.Asked(now)), Err: o.Err}
	silent := !d.answered.After(c.breaker.since) && !d.answered.After(o.Began)
	if !o.Local && silent && c.breaker.down() {
		c.set.silentUntil = c.set.delayedUntil
	}
	if !o.Local && (o.Asked > 0 || silent) {
		change.Destination = d.name
		d.reported = true
	} else {
		change.Topic = c.topic
		change.Class = c.Name
		c.reported = true
	}
	c.set.cfg.Report(change)
}
