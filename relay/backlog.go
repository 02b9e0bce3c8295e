package relay

import (
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file gives the backlogs of noisy tenants their turns. A read takes the due retries, and fills up from one
// backlog's shelf. Those messages stay on the shelf until they have an outcome. A backlog waits while:
//
//   - it is paused, or has a pace, which unshelves it instead (mayRead);
//   - its own messages meet an outage (rests), or its class must wait (askedToWait); or
//   - retries of its class wait for a call (queued, skipsHealthy), or fill the read (addBacklog).

// addBacklog adds the next backlog to a read of due messages. If failed messages have used up the last
// turn, the read skips those of the backlog's class. They may be another tenant's, and never end.
func (d *driver) addBacklog(f *fetch, limit *dialect.Limit) {
	h := f.hold
	for _, shelf := range d.relay.shelves.byLane[h.lease.Lane] {
		b, ok := d.relay.gates.Backlog(shelf)
		if !ok || !d.mayRead(shelf) || d.askedToWait(b) || h.queued(b) || d.skipsHealthy(f, b) {
			continue
		}
		f.backlog = sql.Null[int]{V: shelf, Valid: true}
		limit.Shelf = f.backlog
		if h.lane.retriedLast && !isShared(b) && len(limit.Paused)+len(limit.PausedTypes) < dialect.MaxPaused {
			limit.PausedTypes = append(limit.PausedTypes, b)
			h.lane.retriedLast = false
			h.reader.due.signal() // for what it skips
		}
		return
	}
}

// skipsHealthy reports whether a read skips retries of a backlog's class, although they could be tried.
func (d *driver) skipsHealthy(f *fetch, b dialect.TopicType) bool {
	for class, hiding := range f.hidden {
		if inClass(b, class) && !hiding.flow.Class.BreakerOpen(d.now) {
			return true
		}
	}
	return false
}

// askedToWait reports whether the broker or the handler of a backlog has asked for a delay.
func (d *driver) askedToWait(b dialect.TopicType) bool {
	if isShared(b) {
		return false
	}
	c := d.useClass(&dialect.Row{Message: dialect.Message{Topic: b.Topic, Type: b.Type}})
	return !d.reachedOrSetTimer(d.now.Add(c.Asked(d.now)))
}

// isShared reports whether b stands for all backlogs without a shelf of their own.
func isShared(b dialect.TopicType) bool { return b.Topic == "" }

// inClass reports whether a backlog may have messages of a class.
func inClass(b, class dialect.TopicType) bool {
	return isShared(b) || class.Topic == b.Topic && (class.Type == "" || class.Type == b.Type)
}

// queued reports whether parked messages of a backlog's class wait for a call.
func (h *hold) queued(b dialect.TopicType) bool {
	return slices.ContainsFunc(h.window.Queues(), func(q *window.Queue) bool { return q.Holds(window.Retry) && inClass(b, q.TopicType) })
}

// mayRead reports whether a backlog's messages may be tried straight from its shelf.
func (d *driver) mayRead(shelf int) bool { return d.relay.shelves.unruled(shelf) && !d.rests(shelf) }

// staysOnShelf reports whether a message was read from a backlog that must wait now.
func (d *driver) staysOnShelf(it *window.Item) bool {
	return it.InBacklog && it.Part == 0 && !it.Marked() && !d.mayRead(it.Shelf)
}

// restAfter is how many of a backlog's messages in a row must meet an outage before it rests.
const restAfter = 5

// A rest is a backlog's own circuit breaker. That of its class would stop other tenants' backlogs too.
// Without one, an outage would turn the backlog into retries, ahead of quiet tenants' retries.
type rest struct {
	failures int
	until    time.Time
}

func (d *driver) rests(shelf int) bool {
	return !d.reachedOrSetTimer(d.relay.shelves.rests[shelf].until)
}

// noteBacklogResult begins or ends the rest of a message's backlog.
func (d *driver) noteBacklogResult(it *window.Item, err error) {
	if !it.InBacklog {
		return
	}
	rests := d.relay.shelves.rests
	b, _ := d.relay.gates.Backlog(it.Shelf)
	outage := IsUnavailable(err) || errors.Is(err, errPublishTimeout)
	switch {
	case err == nil:
		delete(rests, it.Shelf)
	case outage && !isShared(b) && !d.rests(it.Shelf):
		r := rests[it.Shelf]
		r.failures++
		if n := r.failures - restAfter + 1; n > 0 {
			r.until = d.now.Add(d.relay.dice.Delay(n, d.cfg.BreakerMin, d.cfg.BreakerMax))
		}
		rests[it.Shelf] = r
	}
}

// passTurn records that a parked message gets a call. Its backlog goes to the end of the lane's line.
func (d *driver) passTurn(h *hold, it *window.Item) {
	h.lane.retriedLast = failedBefore(it)
	if it.InBacklog {
		const more = true // until a survey shows otherwise
		d.relay.shelves.served(h.lease.Lane, it.Shelf, more)
	}
}

// hadTurn reports whether a parked message must leave its window, so that the next read
// reaches due retries and other shelves. A slow handler would need minutes for a window.
func (d *driver) hadTurn(h *hold, it *window.Item) bool {
	if it.Kind != window.Retry || it.Part != 0 || it.Marked() {
		return false
	}
	return d.relay.shelves.haveBacklog(h.lease.Lane) && d.reachedOrSetTimer(it.Read.Add(d.cfg.Turn))
}

// unhideBacklogs asks for a read when a class is no longer hidden. No poll would, if all its messages are on a shelf.
func (d *driver) unhideBacklogs(h *hold) {
	if !d.relay.shelves.haveBacklog(h.lease.Lane) {
		return
	}
	for what, hiding := range h.lane.hidden {
		if d.reachedOrSetTimer(hiding.until) {
			h.unhide(what)
		}
	}
}

// maxPortion is the most messages to take off a backlog's shelf at a time.
const maxPortion = 32

// portion returns how many messages to take off a backlog's shelf now, if no read is coming. They will
// stand before quiet tenants' retries, so there are none while others of their class wait.
func (d *driver) portion(h *hold, shelf int, b dialect.TopicType) int {
	if h.reader.due.wanted() || h.queued(b) || d.rests(shelf) {
		return 0
	}
	for class := range h.lane.hidden {
		if inClass(b, class) {
			return 0
		}
	}
	return min(max(1, d.relay.classes.Free()), maxPortion)
}
