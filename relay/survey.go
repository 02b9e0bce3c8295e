package relay

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
)

// This file finds the lanes that have shelved messages. A poll cannot see those, since they are
// not due, so some polls are followed by a survey of the shelves.

// shelves is what a relay knows about all lanes' shelves.
type shelves struct {
	current    bool        // a survey has begun since the start, the last end of a pause and the last failure
	surveyAt   time.Time   // the earliest time for the next survey
	offerFirst bool        // the last survey's lanes were offered before the poll's
	some       atomic.Bool // a shelf has messages
	open       atomic.Bool // an open shelf has messages
}

// Shelved reports whether messages wait for a pause or a pace, or the whole outbox is paused, as far as the relay
// knows. Nothing signals the end of that, so a caller of [Relay.Drain] should call it again about every second meanwhile.
func (r *Relay) Shelved() bool { return r.shelves.some.Load() || r.controls.allPaused.Load() }

// noteShelf records that a lane has a message on a shelf.
func (d *driver) noteShelf(l *lane, shelf int) {
	if !slices.Contains(l.shelves, shelf) {
		l.shelves = append(l.shelves, shelf)
	}
	d.relay.shelves.some.Store(true)
	if !d.relay.gates.Closed(shelf) {
		d.relay.shelves.open.Store(true)
	}
}

// surveyDue reports whether the next poll should read the shelves.
func (d *driver) surveyDue() bool {
	s := &d.relay.shelves
	switch {
	case !s.current:
		return true
	case len(d.relay.controls.rules) == 0 && !s.some.Load():
		return false
	case d.endsWhenEmpty() && d.polls.clean: // this poll may be the last
		return true
	default:
		return !d.now.Before(s.surveyAt)
	}
}

// A shelfSet says which shelves a survey reads.
type shelfSet [dialect.MaxShelves]bool

// shelvesWhere returns the plan that reads the wanted shelves.
func shelvesWhere(wanted func(shelf int) bool) *shelfSet {
	var plan shelfSet
	for shelf := range plan {
		plan[shelf] = wanted(shelf)
	}
	plan[0] = true // this query shows whether any shelf has messages
	return &plan
}

// planUnder returns the plan for new rules, which the gates do not know yet: every shelf that they do not close.
func planUnder(rules []control.Rule, now time.Time) *shelfSet {
	return shelvesWhere(func(shelf int) bool {
		return !slices.ContainsFunc(rules, func(r control.Rule) bool { return r.Shelf == shelf && r.Paused(now) })
	})
}

// planSurvey chooses the shelves for the next poll to read, or returns nil. It leaves out closed shelves.
func (d *driver) planSurvey() *shelfSet {
	if !d.surveyDue() {
		return nil
	}
	d.relay.shelves.current = true
	return shelvesWhere(func(shelf int) bool { return !d.relay.gates.Closed(shelf) })
}

// survey reads the planned shelves. It also deletes the rules that nothing needs any more.
func (r *Relay) survey(ctx context.Context, rules []control.Rule, plan *shelfSet) ([]dialect.LaneShelf, error) {
	found, err := control.Shelves(ctx, r.controller, r.db, r.cfg.Owner, func(shelf int) bool { return plan[shelf] })
	if err != nil || len(rules) == 0 {
		return found, err
	}
	if err := r.syncClock(ctx); err != nil {
		return nil, err
	}
	for i := range rules {
		rule := &rules[i]
		surveyed := rule.Shelf >= 0 && plan[rule.Shelf]
		if !surveyed || !rule.Obsolete(r.clock.now()) {
			continue
		}
		inUse := slices.ContainsFunc(found, func(s dialect.LaneShelf) bool { return s.Shelf == rule.Shelf })
		if !inUse {
			_ = rule.Delete(ctx, r.controller, r.db) // the next survey tries again
		}
	}
	return found, nil
}

// applySurvey takes the result of a survey, and offers the free lanes that have messages on an open shelf.
func (d *driver) applySurvey(found []dialect.LaneShelf) {
	r := d.relay
	s := &r.shelves
	found = slices.DeleteFunc(found, func(f dialect.LaneShelf) bool { return f.Lane >= len(r.lanes) })
	for i := range r.lanes {
		// Keep the order of the rest, since a lane's shelves take turns.
		r.lanes[i].shelves = slices.DeleteFunc(r.lanes[i].shelves, func(shelf int) bool {
			return !slices.ContainsFunc(found, func(f dialect.LaneShelf) bool { return f.Lane == i && f.Shelf == shelf })
		})
	}

	s.offerFirst = !s.offerFirst // if workers are scarce, neither kind of lane may always come first
	open := false
	for _, f := range found {
		l := &r.lanes[f.Lane]
		d.noteShelf(l, f.Shelf)
		if r.gates.Closed(f.Shelf) {
			continue
		}
		open = true
		if f.Free && l.hold == nil {
			d.offerShelved(f.Candidate)
		}
	}

	s.some.Store(len(found) > 0)
	s.open.Store(open)
	s.surveyAt = d.now.Add(time.Second)
	if open {
		s.surveyAt = d.now.Add(maxShortWait)
	}
}

// offerShelved adds a free lane to the poll's offers, unless they have it.
func (d *driver) offerShelved(c dialect.Candidate) {
	p := &d.polls
	if slices.ContainsFunc(p.offers, func(other dialect.Candidate) bool { return other.Lane == c.Lane }) {
		return
	}
	c.Due = true
	claimable := d.noteCandidate(c)
	if !claimable {
		return
	}
	if d.relay.shelves.offerFirst {
		p.offers = slices.Insert(p.offers, 0, c)
	} else {
		p.offers = append(p.offers, c)
	}
}
