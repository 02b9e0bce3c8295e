package relay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/lastreason"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file finds a message that ends its relay's process. Each step is stored as the message's reason,
// so any relay can take the next:
//
//  1. After a lease has expired, the lane's first messages are parked and watched.
//  2. A watched message is marked before its call, and its outcome replaces the mark. That costs no attempt.
//  3. A message that still has the mark is a suspect. It is tried alone, and its attempt is stored beforehand.
//     Only this step blames a crash, since a reason stays with a message that is published or discarded.

var (
	errUnreleased = errors.New(lastreason.UnreleasedText)
	errCrashed    = errors.New(lastreason.CrashedText)
)

// watch prepares a message that was just read for the step that it has reached.
func (d *driver) watch(h *hold, it *window.Item) {
	last := lastreason.Parse(it.Row.LastReason)
	switch {
	case it.Kind == window.Unsent:
	case it.Kind == window.Ready:
		if h.reader.ready.inherited {
			it.Kind = window.Unsent
			it.Err = errUnreleased
		}
	case last != lastreason.Begun && last != lastreason.Crashed:
		it.Watched = h.reader.due.inherited || last == lastreason.Unreleased
	case it.Row.Attempts < d.cfg.rules(it.Flow.Class).MaxAttempts:
		it.Kind = window.Suspect
		it.Watched = true
	default:
		it.Row.Attempts-- // its death counts the last attempt again
		it.Kind = window.Unsent
		it.Err = Permanent(errCrashed)
	}
}

// suspecting is true while any relay of this process tries a suspect, since a crash would count against all of them.
var suspecting atomic.Bool

// suspects is the state of a relay's suspects.
type suspects struct {
	call  *call     // the call of a suspect, until it is settled
	since time.Time // when other messages began to wait for it
	next  time.Time // the earliest time for the next suspect
}

// sendSuspect starts the call of a suspect when no other is under way. It reports whether other messages must
// wait for that. It disregards calls that are older than a turn, so that slow calls do not stop the relay.
func (d *driver) sendSuspect() bool {
	s := &d.suspects
	recent := func(c *call) bool { return !d.reachedOrSetTimer(c.Began.Add(d.cfg.Turn)) }
	if s.call != nil {
		return recent(s.call)
	}
	h, q := d.nextSuspect()
	if q == nil || !d.reachedOrSetTimer(s.next) {
		s.since = time.Time{}
		return false
	}
	if suspecting.Load() {
		d.wakeAt(d.now.Add(callWait)) // nothing signals the end of another relay's try
		s.since = time.Time{}
		return false
	}
	if s.since.IsZero() {
		s.since = d.now
	}
	if d.relay.classes.Free() == 0 || slices.ContainsFunc(d.holds, func(h *hold) bool { return slices.ContainsFunc(h.calls, recent) }) {
		return true
	}
	taken := suspecting.Swap(true)
	if taken {
		return d.sendSuspect() // another relay was quicker
	}
	d.relay.observe(Suspected{Message: message(h.lease, q.Front())})
	s.call = d.startCall(h, q, q.Take(1))
	return recent(s.call)
}

func (d *driver) nextSuspect() (*hold, *window.Queue) {
	for _, h := range d.holds {
		for _, q := range h.window.Queues() {
			if q.Kind == window.Suspect && d.mayTry(h, q) {
				return h, q
			}
		}
	}
	return nil, nil
}

// clearSuspect ends a suspect's try if it is among the settled items. Other messages then get as much
// time as they have waited, up to a turn.
func (d *driver) clearSuspect(settled []*window.Item) {
	if s := d.suspects; s.call != nil && slices.Contains(settled, s.call.items[0]) {
		d.suspects = suspects{next: d.now.Add(min(d.now.Sub(s.since), d.cfg.Turn))}
		suspecting.Store(false)
	}
}

// markWatched flags a call's watched items. It returns what to store before the call, in case the process does not survive it.
func (d *driver) markWatched(items []*window.Item) (marks []dialect.Failure) {
	for _, it := range items {
		if !it.Watched {
			continue
		}
		f := withReason(it, lastreason.BegunText)
		if it.Kind == window.Suspect {
			f.Reason = lastreason.CrashedText
			f.Attempts++
			rules := d.cfg.rules(it.Flow.Class)
			f.Delay = d.relay.dice.Retry(f.Attempts, rules.RetryMin, rules.RetryMax)
		}
		it.Marked = true
		marks = append(marks, f)
	}
	return marks
}

// withReason returns what gives a parked message a reason, and costs it nothing.
func withReason(it *window.Item, reason string) dialect.Failure {
	return dialect.Failure{Ref: it.Row.Ref(), Attempts: it.Row.Attempts, Blocking: it.Row.KeyHash.Valid, Reason: reason}
}

// unmark returns what takes back the mark of a message that is held again. It would be a suspect otherwise.
func unmark(it *window.Item) dialect.Failure {
	return withReason(it, cmp.Or(it.Row.LastReason, lastreason.UnreleasedText))
}

// storeMarks stores the marks of a call. If that fails, the call must not begin.
func (r *Relay) storeMarks(ctx context.Context, lease dialect.Lease, marks []dialect.Failure) error {
	if len(marks) == 0 {
		return nil
	}
	s := settler{relay: r, lease: lease}
	err := s.once(ctx, dialect.Settlement{FailedParked: marks}, r.cfg.Lease)
	err = r.shrink(ctx, len(marks), err)
	if err != nil && !errors.Is(err, errLeaseLost) { // the next poll or renewal reports a lost lease
		r.erred(ctx, "settle", err)
	}
	return err
}
