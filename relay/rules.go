package relay

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file learns operators' rules, and confirms them. Each poll brings their stamp, so a relay reads
// them only when they change, and always before it claims a lane.

// controls is what a relay knows about the rules.
type controls struct {
	rules    []control.Rule
	handlers control.Handlers
	readable bool // the last poll has brought a stamp
	halted   atomic.Bool
	// polled is when the last successful poll began, and followed when the rules last changed here.
	polled, followed time.Time

	confirmed  *int64 // the stamp that the relay last confirmed
	confirming bool
	failures   int       // confirmations in a row that failed
	confirmAt  time.Time // the earliest time for the next confirmation
	renewAt    time.Time // when to check that the confirmation is still there
}

func (c *controls) state() control.State { return control.State{Rules: c.rules, Handlers: c.handlers} }

// rulesRead is the part of a poll that reads rules and shelves.
type rulesRead struct {
	control.State
	readable, changed bool // changed is about the rules
	// survey reports whether to read the shelves, and afterwards whether that was done.
	survey  bool
	shelves []dialect.LaneShelf
}

// readRules runs after a poll. It fails if the rules have changed and cannot be read, unless a grant is missing.
// It also fails if the relay is refused.
func (r *Relay) readRules(ctx context.Context, l *rulesRead) error {
	var stamp int64
	if r.controller != nil {
		stamp, l.readable = r.controller.Stamp()
	}
	if l.readable && stamp != l.Stamp() {
		state, err := control.Read(ctx, r.controller, r.db)
		if err == nil {
			err = r.syncClock(ctx)
		}
		switch {
		case err == nil:
			l.changed = len(l.Rules) > 0 || len(state.Rules) > 0
			l.State = state
			l.survey = true
		case r.classify(err) == dialect.Missing:
			r.erred(ctx, "read controls", err)
		default:
			return err
		}
	}
	if l.readable {
		if err := r.admit(ctx, l.Handlers); err != nil {
			return err
		}
	}
	l.survey = l.survey && l.readable && r.survey(ctx, l)
	return nil
}

// applyRules takes the result of a look.
func (d *driver) applyRules(l *rulesRead) {
	d.relay.controls.readable = l.readable
	d.relay.controls.handlers = l.Handlers
	if l.changed {
		d.follow(l.Rules)
	}
	if l.survey {
		d.surveyed(l.shelves)
	}
}

// doubt stops a lane whose claim has come so late that an operator who waits for the relays may have missed it.
// The lane is read only after the next poll, which shows whether the rules have changed.
func (d *driver) doubt(h *hold) {
	if c := &d.relay.controls; c.readable && d.now.Sub(c.polled) > control.ClaimWithin {
		h.doubted = d.now
		d.pollNow()
	}
}

// reassure ends the doubts that a poll has settled. If it has failed, those lanes are left to other relays.
func (d *driver) reassure(began time.Time, err error) {
	if err == nil {
		d.relay.controls.polled = began
	}
	for _, h := range d.holds {
		if !h.doubted.IsZero() && !began.Before(h.doubted) {
			h.doubted = (time.Time{})
			if err != nil {
				h.close()
			}
		}
	}
}

// follow applies the rules, also to the messages in the windows.
func (d *driver) follow(rules []control.Rule) {
	r := d.relay
	now := d.relay.clock.now()
	r.controls.rules = rules
	r.controls.followed = d.now
	r.gates.Update(rules, now)
	r.controls.halted.Store(r.gates.Halted())
	for _, h := range d.holds {
		h.window.Regroup(func(it *window.Item) { it.Gate = r.gates.Of(it.Row.Topic, it.Row.Type) })
	}
	var e Controlled
	for i := range rules {
		if rule := &rules[i]; rule.InForce(now) {
			c := outbox.Control{Scope: outbox.Scope(rule.Scope), Paused: rule.Paused(now), Rate: rule.Rate, MaxAge: rule.MaxAge}
			c.Since, c.Left, c.Who, c.Why = rule.PauseAt(now)
			e.Controls = append(e.Controls, c)
		}
	}
	r.observe(e)
}

// followHalt closes a hold while the whole outbox is paused. If a call outlasts the pause, the hold opens again,
// so that the lane's other keys do not wait for that call.
func (d *driver) followHalt(h *hold) {
	switch halted := d.relay.controls.halted.Load(); {
	case halted && !h.closed:
		h.close()
		h.halted = true
	case !halted && h.halted && len(h.calls) > 0 && !h.reading: // a read from before the close would skip what has left the window
		h.closed = false
		h.halted = false
		d.pollNow()
	}
}

// endPauses applies the rules again when a pause ends by itself.
func (d *driver) endPauses() {
	r := d.relay
	if end := r.gates.NextEnd(); !end.IsZero() && d.reachedOrWake(r.clock.local(end)) {
		d.follow(r.controls.rules)
		r.shelves.surveyAt = time.Time{}
		d.pollNow()
	}
}

// confirm tells operators which rules the relay follows, once its calls with paused messages have ended. Delivery
// does not depend on that, so its failures are not [Erred] events.
func (d *driver) confirm() {
	r := d.relay
	c := &d.relay.controls
	stamp := c.state().Stamp()
	noRules := len(c.rules) == 0
	current := c.confirmed != nil && *c.confirmed == stamp
	switch {
	case !c.readable, c.confirming, current && (noRules || d.now.Before(c.renewAt)), d.cfg.UntilEmpty && noRules:
		return
	case d.stop.Err() != nil, !d.reachedOrWake(c.confirmAt), slices.ContainsFunc(d.holds, d.publishesPaused):
		return
	}
	c.confirming = true
	f := control.Follower{Stamp: stamp, Sleeps: d.enough != nil}
	d.start(func() func() {
		ctx, cancel := context.WithTimeout(d.stop, d.cfg.Lease/3)
		defer cancel()
		err := r.connected(ctx, func(ctx context.Context) error {
			return control.Confirm(ctx, r.controller, r.roster, r.db, d.cfg.Owner, f)
		})
		return func() {
			c.confirming = false
			if err == nil {
				c.confirmed = &f.Stamp
				c.failures = 0
				c.renewAt = d.now.Add(recheckEvery)
				return
			}
			c.failures++
			c.confirmAt = d.now.Add(backoff.Ceiling(c.failures, maxShortWait, recheckEvery))
		}
	})
}

// publishesPaused reports whether a call of the lane may have a paused message. A handler's call with a revision
// may also handle its predecessors, and knows only the pauses from when it began.
func (d *driver) publishesPaused(h *hold) bool {
	return slices.ContainsFunc(h.calls, func(c *call) bool {
		unaware := c.Flow.Class.Rules != nil && !c.Began.After(d.relay.controls.followed)
		return slices.ContainsFunc(c.items, func(it *window.Item) bool { return it.Gate.Paused() || unaware && it.Row.Revision > 0 })
	})
}

// leave deletes the relay's confirmation at the end of a run. If that fails, another relay does it later.
func (r *Relay) leave(ctx context.Context) {
	if r.controls.confirmed != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(r.cfg.Grace, time.Second))
		defer cancel()
		_ = control.Leave(ctx, r.controller, r.db, r.cfg.Owner)
	}
}
