package relay

import (
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file moves messages out of the way of others.

// inWayAfter is how long a message may fill a window that others need. A class that is quicker gains nothing by being parked.
const inWayAfter = 100 * time.Millisecond

// errSetAside is the reason of a message that is parked without a try.
var errSetAside = errors.New(frozen.SetAsidePrefix)

// An asideError is [errSetAside] with a text that receivers and operators' commands know.
type asideError string

func (e asideError) Error() string { return string(e) }
func (asideError) Unwrap() error   { return errSetAside }

// untried reports whether err means that the relay parked the message without calling the publisher.
func untried(err error) bool { return errors.Is(err, errSetAside) || errors.Is(err, errUnreleased) }

// moveAside gives an outcome to each message at the front of a queue that cannot wait there for a call.
func (d *driver) moveAside(h *hold, q *window.Queue) {
	c := q.Flow.Class
	if q.Len() > 0 && q.Kind != window.Unsent && !q.Gate.Paused() {
		d.turns.noteIfFailing(h, c, 0)
	}
	for q.Len() > 0 {
		it := q.Front()
		switch {
		case h.closed() && it.Part != 0 && !isConflict(it.Err): // or the lane's next owner would form the same batch
			d.park(h, q.Pop(), it.Err, 0)
		case h.closed() && it.Marked(): // or the lane's next owner would suspect it
			d.park(h, q.Pop(), errUnreleased, 0)
		case h.closed():
			h.window.Finish(q.Pop(), window.Left)
		case q.Kind == window.Unsent && untried(it.Err):
			d.park(h, q.Pop(), it.Err, 0)
		case q.Kind == window.Unsent:
			if delay, postponed := later(it.Err); postponed {
				d.park(h, q.Pop(), it.Err, delay)
			} else {
				d.spendAttempt(h, q.Pop(), it.Err)
			}
		case d.expired(it):
			d.expire(h, q.Pop())
		case d.staysOnShelf(it):
			h.window.Finish(q.Pop(), window.Left)
			h.reader.due.signal()
		case d.awaitsCount(h, it):
			return
		case d.mustShelve(h, it):
			d.shelve(h, q.Pop(), it.Gate.Shelf(it.Parked()))
		case it.Parked() && d.breakerWait(it) > 0:
			d.skipRetry(h, q)
		case d.fillsBacklog(it):
			d.park(h, q.Pop(), d.setAsideError(c), 0)
		case d.hadTurn(h, it):
			h.window.Finish(q.Pop(), window.Left)
			h.unhide(q.TopicType)
		case it.Parked():
			if h.lane.passesRetries(q.Flow, d.now) { // let reads reach the retries of other classes
				h.lane.hide(q.TopicType, q.Flow, d.now.Add(2*d.cfg.hiddenRecheck()))
			}
			return
		case d.breakerWait(it) > 0, d.inWay(h, it):
			d.park(h, q.Pop(), d.setAsideError(c), 0)
		default:
			return
		}
	}
}

// fillsBacklog reports whether receivers count a message although its handler is down. It may then keep other types at the
// broker, where the relay cannot see them. They no longer count it once its reason names the outage.
func (d *driver) fillsBacklog(it *window.Item) bool {
	if !it.Flow.Class.HandlerDown(d.now) || it.Part != 0 {
		return false
	}
	return frozen.AwaitsTurn(it.Row.LastReason) && it.Flow.Stuck(d.now) && d.reachedOrSetTimer(it.Read.Add(inWayAfter))
}

// inWay reports whether a new message that has no call keeps the lane from reading other classes.
func (d *driver) inWay(h *hold, it *window.Item) bool {
	if !h.reader.ready.hasBacklog() || it.Part != 0 {
		return false
	}
	f := it.Flow
	if f.Class.IsHandler() && it.Row.Seq < h.lane.scout.found && h.lane.crowdedBy(f, d.now) {
		return true
	}
	// A topic that is only slow stays in place if there is no other. It also does if
	// calls mix topics, so that none is known to be the slow one.
	slowTopic := !f.Class.IsHandler() && f.Class.Shared() && !d.relay.ordered
	return (f.Failed() || slowTopic) && f.Stuck(d.now) && d.reachedOrSetTimer(it.Read.Add(inWayAfter))
}

// skipRetry leaves a retry in its table while its breaker is open, and makes the lane's reads skip its class until the next probe. If
// they cannot, and other retries may be behind it, it parks the retry again. It also does to replace a mark.
func (d *driver) skipRetry(h *hold, q *window.Queue) {
	it := q.Pop()
	roll := d.relay.dice
	if it.Marked() {
		d.park(h, it, d.setAsideError(q.Flow.Class), d.cfg.BreakerMin)
		return
	}
	if it.Unwanted && h.reader.due.hasBacklog() {
		d.park(h, it, d.setAsideError(q.Flow.Class), roll.Jitter(d.cfg.BreakerMax))
		return
	}
	// A random delay decides which lane gets the probe.
	wait := min(d.breakerWait(it), d.cfg.BreakerMax) + roll(d.cfg.hiddenRecheck())
	h.lane.hide(q.TopicType, q.Flow, d.now.Add(wait))
	h.window.Finish(it, window.Left)
}

// setAsideError returns the reason for parking a message of the class untried.
func (d *driver) setAsideError(c *class.Class) error {
	switch {
	case c.Asked(d.now) > 0 && !IsUnavailable(c.Cause):
		return fmt.Errorf("%w: its destination asked for a pause", errSetAside)
	case c.IsHandler() && !c.HandlerDown(d.now):
		return asideError(frozen.BacklogText)
	case !c.BreakerOpen(d.now) || !IsUnavailable(c.Cause):
		return asideError(frozen.SlowText)
	case IsBackpressure(c.Cause):
		return Backpressure(fmt.Errorf("%w: %s", errSetAside, reason(c.Cause)))
	default:
		return Unavailable(fmt.Errorf("%w: %s", errSetAside, reason(c.Cause)))
	}
}
