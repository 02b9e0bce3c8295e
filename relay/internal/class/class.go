package class

import "time"

// firstSweep is the length of an outage, in longest delays, after which all its retries get another try.
const firstSweep = 20

// Class is the state of messages that are likely to fail together.
type Class struct {
	Traits
	// Cause is the last failure that tripped the class's breaker.
	Cause error
	// Throttle limits the class while its broker's quota is used up.
	Throttle Throttle

	set                      *Set
	topic                    string // the topic of its first message
	destination              *destination
	batching                 batching
	fresh, retries           Flow
	used, accepted, answered time.Time

	trips          int       // how often the breaker has tripped in a row, or 0 if it is closed
	delays         int       // like trips, but since the broker was last unreachable
	since, probeAt time.Time // when the outage began, and when its last delay ends
	recovered      time.Time // when the class last came back after it was down
	sweep          time.Time // retries that were due by this time are tried in spite of the breaker
	asked          time.Time // the end of the delay that the broker asked for
	reported       bool      // its breaker was last reported as open
}

func (c *Class) calls() int { return c.fresh.calls + c.retries.calls }

// IsHandler reports whether the class's messages go to a consumer's handler.
func (c *Class) IsHandler() bool { return c.Rules != nil }

// Ignored reports whether a consumer skips the class's messages.
func (c *Class) Ignored() bool { return c.IsHandler() && c.Rules.Ignored }

// SharesTx reports whether the class's batches are shared transactions.
func (c *Class) SharesTx() bool { return c.IsHandler() && c.Rules.Shares }

// Free returns how many more calls the class could have.
func (c *Class) Free() int {
	if c.IsHandler() && c.Rules.Calls > 0 {
		return min(c.set.Free(), c.Rules.Calls-c.calls())
	}
	return c.set.Free()
}

// Capped reports whether the class has all the calls that its rules allow.
func (c *Class) Capped() bool {
	return c.Rules != nil && c.Rules.Calls > 0 && c.calls() >= c.Rules.Calls
}

// Shared reports whether other classes may need the relay's calls.
func (c *Class) Shared() bool { return c.Name != "" || c.set.Several() }

func (c *Class) working(now time.Time) bool { return now.Sub(c.accepted) < c.set.cfg.Most }

// Failing reports whether this relay cannot publish the class: its breaker is open, or it fails and has had no success lately.
func (c *Class) Failing(now time.Time) bool {
	failed := c.fresh.failed || c.retries.failed
	return c.BreakerOpen(now) || failed && !c.working(now)
}

// BreakerOpen reports whether the class's circuit breaker keeps its retries back.
func (c *Class) BreakerOpen(now time.Time) bool { return c.trips > 0 || c.Asked(now) > 0 }

// isDown reports whether a probe has failed too, so that the outage is more than one message's.
func (c *Class) isDown() bool { return c.trips > 1 }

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
	return max(c.Asked(now), c.probeAt.Sub(now))
}

// SweepIfDue gives each due retry a try, in case the probes meet only bad messages. Such a sweep
// comes when an outage begins, and whenever it has lasted four times as long.
func (c *Class) SweepIfDue(now time.Time) {
	if now.Sub(c.sweep) >= max(firstSweep*c.set.cfg.Most, 3*c.sweep.Sub(c.since)) {
		c.sweep = now
	}
}

// IsProbe reports whether a retry that came due at the given time can be tried only as a probe, which goes alone.
func (c *Class) IsProbe(due time.Time) bool { return c.trips > 0 && !due.Before(c.sweep) }

// Sweep gives each retry that is due by now a try, because some were parked without one.
func (c *Class) Sweep(now time.Time) { c.sweep = now.Add(1) }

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
	if c.isDown() {
		c.recovered = now
		c.set.recoveries++
	}
	c.closeBreaker()
	if !d.reported {
		return
	}
	d.reported = false
	c.set.cfg.Report(Change{Destination: d.name})
}

func (c *Class) closeBreaker() {
	c.trips = 0
	c.delays = 0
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
	case c.trips > 0:
		if longer || f.isRetries() && !now.Before(c.probeAt) {
			c.trip(now, o)
		}
	case o.Asked > 0, !othersPass:
		if !c.accepted.Before(c.since) { // otherwise only a refusal has interrupted the outage
			c.since = now
			c.sweep = now
		}
		c.trip(now, o)
	}
	if c.working(now) { // successes keep closing the breaker, so only its own delay slows the message
		return max(c.Asked(now), cfg.Dice.Delay(1, max(c.failedAlone(now, o.Age), cfg.Least), cfg.Most))
	}
	return c.Asked(now)
}

// failedAlone returns for how much of a message's age its class was not down. If the
// rest counted, the message would stay parked long after an outage.
func (c *Class) failedAlone(now time.Time, age time.Duration) time.Duration {
	if c.isDown() {
		return 0
	}
	return min(age, now.Sub(c.recovered))
}

// trip opens the breaker, or keeps it open for longer.
func (c *Class) trip(now time.Time, o Outage) {
	cfg := &c.set.cfg
	d := c.destination
	c.trips++
	c.delays++
	wait := cfg.Dice.Delay(c.delays, cfg.Least, cfg.Most)
	c.probeAt = now.Add(wait)
	c.Cause = o.Err
	if !o.Local && c.probeAt.After(c.set.delayedUntil) {
		c.set.delayedUntil = c.probeAt
	}
	change := Change{Wait: max(wait, c.Asked(now)), Err: o.Err}
	silent := !d.answered.After(c.since) && !d.answered.After(o.Began)
	if !o.Local && silent && c.isDown() {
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
	cfg.Report(change)
}
