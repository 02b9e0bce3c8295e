package relay

import (
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file moves messages out of the way of others.

// How long a message may fill a window that others need: if its flow is stuck, and if its class only has too few calls.
const (
	inWayAfter  = 100 * time.Millisecond
	cappedAfter = time.Second
)

// errSetAside is the reason of a message that is parked without a try.
var errSetAside = errors.New("topic is set aside")

// untried reports whether err means that the relay parked the message without calling the publisher.
func untried(err error) bool { return errors.Is(err, errSetAside) || errors.Is(err, errUnreleased) }

// moveAside gives an outcome to each message at the front of a queue that cannot wait there for a call.
func (d *driver) moveAside(h *hold, q *window.Queue) {
	c := q.Flow.Class
	if q.Len() > 0 && q.Kind != window.Unsent && !q.Gate.Paused() {
		d.noteTrouble(h, c, 0)
	}
	for q.Len() > 0 {
		switch it := q.Front(); {
		case h.closed && it.Part != 0: // or the lane's next owner would form the same batch
			d.park(h, q.Take(1)[0], it.Err, 0)
		case h.closed && it.Marked: // or the lane's next owner would suspect it
			d.park(h, q.Take(1)[0], errUnreleased, 0)
		case h.closed:
			h.window.Finish(q.Take(1)[0], window.Left)
		case q.Kind == window.Unsent && untried(it.Err):
			d.park(h, q.Take(1)[0], it.Err, 0)
		case q.Kind == window.Unsent:
			if delay, postponed := later(it.Err); postponed {
				d.park(h, q.Take(1)[0], it.Err, delay)
			} else {
				d.spend(h, q.Take(1)[0], it.Err)
			}
		case d.expired(it):
			d.expire(h, q.Take(1)[0])
		case d.mustShelve(h, it):
			d.shelve(h, q.Take(1)[0])
		case it.Parked() && d.wait(it) > 0:
			d.skipRetry(h, q)
		case it.Parked():
			if q.Flow.Stuck(d.now) { // let reads reach the retries of other classes
				h.lane.hide(q.TopicType, q.Flow, d.now.Add(2*d.cfg.hiddenRecheck()))
			}
			return
		case d.wait(it) > 0, d.inWay(h, it):
			d.park(h, q.Take(1)[0], d.setAside(c), 0)
		default:
			return
		}
	}
}

// inWay reports whether a new message that has no call keeps the lane from reading other classes. A backlog that is only
// slow stays in place if there is no other class. It also does if calls mix classes, so that none is known to be the slow one.
func (d *driver) inWay(h *hold, it *window.Item) bool {
	f := it.Flow
	if !h.ready.more || it.Part != 0 {
		return false
	}
	return f.Class.Capped() && d.relay.classes.Several() && d.reachedOrWake(it.Read.Add(cappedAfter)) ||
		(f.Failed() || f.Class.Shared() && !d.relay.ordered) && f.Stuck(d.now) && d.reachedOrWake(it.Read.Add(inWayAfter))
}

// skipRetry leaves a paused retry in its table, and makes the lane's reads skip its class until the next probe. If
// they cannot, and other retries may be behind it, it parks the retry again. It also does to replace a mark.
func (d *driver) skipRetry(h *hold, q *window.Queue) {
	it := q.Take(1)[0]
	roll := d.relay.dice
	if it.Marked || it.Unwanted && h.due.more {
		d.park(h, it, d.setAside(q.Flow.Class), roll.Jitter(d.cfg.BreakerMax))
		return
	}
	// A random delay decides which lane gets the probe.
	h.lane.hide(q.TopicType, q.Flow, d.now.Add(min(d.wait(it), d.cfg.BreakerMax)+roll(d.cfg.hiddenRecheck())))
	h.window.Finish(it, window.Left)
}

// setAside returns the reason for parking a message of the class untried.
func (d *driver) setAside(c *class.Class) error {
	switch {
	case c.Asked(d.now) > 0 && !IsUnavailable(c.Cause):
		return fmt.Errorf("%w: its destination asked for a pause", errSetAside)
	case !c.BreakerOpen(d.now) || !IsUnavailable(c.Cause):
		return fmt.Errorf("%w: its publishes are slow or fail", errSetAside)
	case IsBackpressure(c.Cause):
		return Backpressure(fmt.Errorf("%w: %s", errSetAside, reason(c.Cause)))
	default:
		return Unavailable(fmt.Errorf("%w: %s", errSetAside, reason(c.Cause)))
	}
}
