package relay

import (
	"errors"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file lets quiet tenants pass noisy ones. A tenant is no class: it has no limits, breaker or batches of
// its own. Its backlog moves to a shelf, out of the way of new messages. backlog.go brings it back.
//
// A tenant is noisy in a lane that is a second behind, if over 32 of its messages of one topic and type wait there. Up
// to 32 such backlogs get their own shelves and turns, and further ones share a shelf. Each shelf takes one of the
// outbox's controls, for up to ten minutes after its backlog ends. No operator's control selects a header, so a pause
// or a rate limit shelves quiet tenants' messages too. A shelved message past its deadline expires when its turn
// comes.
//
// A lane's retries and its backlogs take turns, so a quiet tenant's retry is about one Config.Turn late, and sometimes
// several. Retries go in the order in which they are due, so an import whose messages fail delays other tenants'
// retries. After an outage or timeouts, the import's backlog rests for up to Config.BreakerMax instead.
//
// Only a key's first message is shelved. The later ones are in the state held, and follow it before any shelf gets a
// turn. So an import with many messages per key delays other imports. One with few keys counts as late, because none
// of it stays shelved.
//
// Parking the backlog as retries would starve quiet tenants' retries. Shelves do not replace setting a type
// aside (aside.go), which needs no setting, weighs time, and keeps its backlog under the receiver's
// MaxBacklog.

// errNoisy is the reason of a message on a backlog's shelf.
var errNoisy = errors.New(frozen.TenantText)

// wasNoisy reports whether a message was put on a backlog's shelf, and has not been tried since.
func wasNoisy(it *window.Item) bool { return it.Row.LastReason == frozen.TenantText }

// shelveNoisy shelves the new messages that the lane's count has found to be noisy. The rest of their keys is held.
func (d *driver) shelveNoisy(h *hold) {
	c := &h.lane.census
	if len(c.noisy) == 0 || h.closed() {
		return
	}
	if d.now.Sub(c.began) > control.Reserved {
		c.forget()
		return
	}
	for _, q := range h.window.Queues() {
		if q.Kind != window.Ready {
			continue
		}
		noisy := q.TakeIf(func(it *window.Item) bool {
			_, ok := d.noisyShelf(c, it)
			return ok
		})
		for _, it := range noisy {
			shelf, _ := d.noisyShelf(c, it)
			it.Err = errNoisy
			d.shelve(h, it, shelf)
		}
	}
}

// noisyShelf returns the shelf for a new message, if it needs one. A part of a failed batch stays.
func (d *driver) noisyShelf(c *census, it *window.Item) (shelf int, ok bool) {
	if it.Row.Seq > c.through || it.Part != 0 || d.expired(it) {
		return 0, false
	}
	rule, ok := c.noisy[d.relay.tenants.Backlog(&it.Row, it.Headers)]
	return rule.Shelf, ok
}

// holdSlowKeys makes a read of ready messages hold, and not skip, the rows behind slow parked messages. An
// import may have few keys, and a read skips at most dialect.MaxExcepted rows.
func (d *driver) holdSlowKeys(f *fetch) {
	if d.relay.tenants == nil {
		return
	}
	f.toHold = f.hold.window.SlowKeys(d.now.Add(-inWayAfter))
	for key := range f.toHold {
		delete(f.known.Keys, key)
	}
}

// shelving reports whether the lane has yet to read messages that it will shelve.
func (l *lane) shelving() bool { return len(l.census.noisy) > 0 && l.census.through > l.newest }
