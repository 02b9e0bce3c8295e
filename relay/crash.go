package relay

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay/internal/class"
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

// watchShelves is how long noisy tenants' messages are watched after a crash. Their shelves
// take turns, so the lane's first read may miss the message that caused it.
const watchShelves = time.Minute

// suspecting is true while any relay of this process tries a suspect, since a crash would count against all of them.
var suspecting atomic.Bool

// crashes marks watched messages, and gives suspects their tries.
type crashes struct {
	*loop
	classes   *class.Set
	dice      backoff.Dice
	markAhead int // how many messages to mark beyond those of a call
	store     func(context.Context, dialect.Lease, []dialect.Failure) error

	call  *call     // the call of a suspect, until it is settled
	since time.Time // when other messages began to wait for it
	next  time.Time // the earliest time for the next suspect
}

// watch prepares a message that was just read for the step that it has reached.
func (c *crashes) watch(h *hold, it *window.Item) {
	last := frozen.KindOf(it.Row.LastReason)
	switch {
	case it.Kind == window.Unsent:
	case it.Kind == window.Ready:
		if h.reader.ready.inherited {
			it.Kind = window.Unsent
			it.Err = errUnreleased
		}
	case wasNoisy(it) && c.now.Sub(h.lane.inheritedAt) < watchShelves:
		it.Watched = true
	case last != frozen.Begun && last != frozen.Crashed:
		it.Watched = h.reader.due.inherited || last == frozen.Unreleased
	case it.Row.Attempts < c.cfg.rules(it.Flow.Class).MaxAttempts:
		it.Kind = window.Suspect
		it.Watched = true
	default:
		it.Row.Attempts-- // its death counts the last attempt again
		it.Kind = window.Unsent
		it.Err = Permanent(errCrashed)
	}
}

// trying reports whether a suspect is in a call, or waits for its settle.
func (c *crashes) trying() bool { return c.call != nil }

// othersWait reports whether other messages must wait, because a suspect is being tried or is about to be.
func (c *crashes) othersWait() bool {
	if c.trying() {
		return c.recent(c.call)
	}
	return !c.since.IsZero()
}

// recent reports whether a call is younger than a turn. Nothing waits for older ones, so that slow calls do not stop the relay.
func (c *crashes) recent(of *call) bool { return !c.reachedOrSetTimer(of.Began.Add(c.cfg.Turn)) }

// reserveTry reserves the process for a suspect, if one waits and the holds have no recent call. If it
// reports true, the caller must start the suspect's call and pass it to beginTry.
func (c *crashes) reserveTry(suspectWaits bool, holds []*hold) bool {
	if !suspectWaits || !c.reachedOrSetTimer(c.next) {
		c.since = time.Time{}
		return false
	}
	if suspecting.Load() {
		c.wakeAt(c.now.Add(callWait)) // nothing signals the end of another relay's try
		c.since = time.Time{}
		return false
	}
	if c.since.IsZero() {
		c.since = c.now
	}
	if c.classes.Free() == 0 || slices.ContainsFunc(holds, func(h *hold) bool { return slices.ContainsFunc(h.calls, c.recent) }) {
		return false
	}
	taken := suspecting.Swap(true)
	if taken {
		return c.reserveTry(suspectWaits, holds) // another relay was quicker
	}
	return true
}

func (c *crashes) beginTry(of *call) { c.call = of }

// callEnded ends a suspect's try if its call has left nothing to settle.
func (c *crashes) callEnded(ended *call) {
	if ended == c.call && ended.items[0].Outcome == window.Waiting {
		c.endTry()
	}
}

// settled ends a suspect's try if it is among the items.
func (c *crashes) settled(items []*window.Item) {
	if c.trying() && slices.Contains(items, c.call.items[0]) {
		c.endTry()
	}
}

// endTry gives other messages as much time as they have waited, up to a turn.
func (c *crashes) endTry() {
	waited := c.now.Sub(c.since)
	c.call = nil
	c.since = time.Time{}
	c.next = c.now.Add(min(waited, c.cfg.Turn))
	suspecting.Store(false)
}
