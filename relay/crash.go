package relay

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file finds a message that ends its relay's process. Each step is stored as the message's reason,
// so any relay can take the next:
//
//  1. After a lease has expired, the lane's first messages are parked and watched.
//  2. A watched message is marked shortly before its call, and its outcome replaces the mark. That costs no attempt.
//  3. A message that still has the mark is a suspect. It is tried alone, and its attempt is stored beforehand.
//     Only this step blames a crash, since a reason stays with a message that is published or discarded.

var (
	errUnreleased = errors.New(frozen.UnreleasedText)
	errCrashed    = errors.New(frozen.CrashedText)
)

// watch prepares a message that was just read for the step that it has reached.
func (d *driver) watch(h *hold, it *window.Item) {
	last := frozen.KindOf(it.Row.LastReason)
	switch {
	case it.Kind == window.Unsent:
	case it.Kind == window.Ready:
		if h.reader.ready.inherited {
			it.Kind = window.Unsent
			it.Err = errUnreleased
		}
	case last != frozen.Begun && last != frozen.Crashed:
		it.Watched = h.reader.due.inherited || last == frozen.Unreleased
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
	items := q.Take(1)
	d.relay.observe(Suspected{Message: message(h.lease, items[0])})
	d.markSuspect(h, items[0])
	s.call = d.startCall(h, q, items)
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

// clearSuspect ends a suspect's try if it is among the settled items.
func (d *driver) clearSuspect(settled []*window.Item) {
	if c := d.suspects.call; c != nil && slices.Contains(settled, c.items[0]) {
		d.endSuspectTry()
	}
}

// endSuspectTry gives other messages as much time as they have waited, up to a turn.
func (d *driver) endSuspectTry() {
	waited := d.now.Sub(d.suspects.since)
	d.suspects = suspects{next: d.now.Add(min(waited, d.cfg.Turn))}
	suspecting.Store(false)
}
