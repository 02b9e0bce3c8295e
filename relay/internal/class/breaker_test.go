package class

import (
	"testing"
	"time"
)

func TestBreakerTransitions(t *testing.T) {
	type event func(*rig, *Class)
	newFails := func(r *rig, c *Class) { r.outage(&c.fresh, Outage{}) }
	retryFails := func(r *rig, c *Class) { r.outage(&c.retries, Outage{}) }
	delayEnds := func(r *rig, c *Class) { r.pass(r.wait(c)) }
	asks := func(r *rig, c *Class) { r.outage(&c.fresh, Outage{Asked: time.Minute}) }
	accepts := func(r *rig, c *Class) { r.accept(&c.fresh) }
	answers := func(r *rig, c *Class) { c.Answered(r.now) }
	reconnects := func(r *rig, _ *Class) { r.Reconnected(r.now) }
	sweeps := func(r *rig, c *Class) { c.Sweep(r.now) }
	forgotten := func(r *rig, _ *Class) { r.prune(r.now.Add(time.Hour)) }
	reach := map[breakerState][]event{
		breakerOpen: {newFails},
		breakerDown: {newFails, delayEnds, retryFails},
	}

	for _, tt := range []struct {
		name       string
		from       breakerState
		events     []event
		to         breakerState
		wait       time.Duration // of a retry that comes due afterwards
		recoveries int
	}{
		{"closed/answer", breakerClosed, []event{answers}, breakerClosed, 0, 0},
		{"closed/reconnect", breakerClosed, []event{reconnects}, breakerClosed, 0, 0},
		{"closed/new message fails", breakerClosed, []event{newFails}, breakerOpen, time.Second, 0},
		{"closed/retry fails", breakerClosed, []event{retryFails}, breakerOpen, time.Second, 0},
		{"closed/retry fails while others pass", breakerClosed, []event{accepts, retryFails}, breakerClosed, 0, 0},
		{"closed/asked delay", breakerClosed, []event{asks}, breakerOpen, time.Minute, 0},

		{"open/answer", breakerOpen, []event{answers}, breakerClosed, 0, 0},
		{"open/reconnect", breakerOpen, []event{reconnects}, breakerOpen, 0, 0},
		{"open/sweep", breakerOpen, []event{sweeps}, breakerOpen, 0, 0},
		{"open/new message fails", breakerOpen, []event{delayEnds, newFails}, breakerOpen, 0, 0},
		{"open/retry fails during the delay", breakerOpen, []event{retryFails}, breakerOpen, time.Second, 0},
		{"open/probe fails", breakerOpen, []event{delayEnds, retryFails}, breakerDown, 2 * time.Second, 0},
		{"open/asked delay", breakerOpen, []event{asks}, breakerDown, time.Minute, 0},

		{"down/answer", breakerDown, []event{answers}, breakerClosed, 0, 1},
		{"down/answer during an asked delay", breakerDown, []event{asks, answers}, breakerDown, time.Minute, 0},
		{"down/next outage", breakerDown, []event{answers, newFails}, breakerOpen, time.Second, 1},
		{"down/reconnect", breakerDown, []event{reconnects}, breakerDown, 0, 0},
		{"down/sweep", breakerDown, []event{sweeps}, breakerDown, 0, 0},
		{"down/class is forgotten", breakerDown, []event{forgotten}, breakerClosed, 0, 0},
		{"down/probe fails", breakerDown, []event{delayEnds, retryFails}, breakerDown, 4 * time.Second, 0},
		{"down/probe fails after a reconnect", breakerDown, []event{reconnects, retryFails}, breakerDown, time.Second, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			c := r.topic("a")
			for _, happen := range reach[tt.from] {
				happen(r, c)
			}
			r.want("the state before", c.breaker.state, tt.from)
			for _, happen := range tt.events {
				happen(r, c)
			}
			r.want("the state", c.breaker.state, tt.to)
			r.want("the wait", r.wait(c), tt.wait)
			r.want("recoveries", r.Recoveries(), tt.recoveries)
		})
	}
}
