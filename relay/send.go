package relay

import (
	"time"

	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file decides which messages get the next call of the publisher.
//
// A hold is a lane that this relay has claimed. Its window has the messages that were read: new ones, and retries,
// which are parked in their own table. Only the oldest of each key stands in a queue, so the others wait
// for its outcome. A class is a topic, or a handler's type. Its new messages and its retries are two flows, and each
// queue belongs to one flow. A message in a queue waits while:
//
//   - all of the relay's calls are in use, or a suspect, a message that may have crashed a relay, is tried alone (startCalls);
//   - a circuit breaker, an operator's rule or its lane's handover stops it (mayTry);
//   - its lane or its flow has all the calls that it may have (laneHasRoom, flowHasRoom);
//   - its handler's batch is not full yet (awaitsBatch); or
//   - another flow or lane comes first (nextQueue).

// send starts publish calls. It then takes out of the windows what is expired, paused or in the way of other messages.
func (d *driver) send() {
	d.beginSweeps()
	d.startCalls()
	for _, h := range d.holds {
		waiting := h.window.Waiting
		for i := 0; i < len(h.window.Queues()); i++ { // an outcome may add a queue
			q := h.window.Queues()[i]
			d.moveAside(h, q)
			d.batches.refillBatch(h, q)
		}
		h.prune()
		if h.window.Waiting < waiting {
			d.stepAgain() // another message is now first in its queue or key
		}
	}
}

// beginSweeps lets the retries of a long outage pass their breaker now and then.
func (d *driver) beginSweeps() {
	for _, h := range d.holds {
		for _, q := range h.window.Queues() {
			if q.Holds(window.Retry) || q.Holds(window.Suspect) {
				q.Flow.Class.SweepIfDue(d.now)
			}
		}
	}
}

// startCalls starts calls until all are in use, or no message may go.
func (d *driver) startCalls() {
	d.sendSuspect()
	if d.crashes.othersWait() {
		return
	}
	for d.relay.classes.Free() > 0 {
		h, q := d.nextQueue()
		if q == nil {
			return
		}
		items := d.take(h, q)
		items = d.dropExpired(h, items)
		if len(items) > 0 {
			d.startCall(h, q, items)
		}
	}
}

// sendSuspect starts the call of a suspect when no other is under way.
func (d *driver) sendSuspect() {
	if d.crashes.trying() {
		return
	}
	h, q := d.nextSuspect()
	reserved := d.crashes.reserveTry(q != nil, d.holds)
	if !reserved {
		return
	}
	items := q.Take(1)
	d.relay.observe(Suspected{Message: message(h.lease, items[0])})
	d.crashes.markSuspect(h, items[0])
	c := d.startCall(h, q, items)
	d.crashes.beginTry(c)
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

// nextQueue returns the queue that gets the next call, or nil. Lanes and their queues take
// turns, because startCall moves each to the end of its list.
func (d *driver) nextQueue() (lane *hold, next *window.Queue) {
	for _, h := range d.holds {
		if h.window.Waiting == 0 || !d.laneHasRoom(h) {
			continue
		}
		for _, q := range h.window.Queues() {
			first := q.Flow.First() // the flow has no call, and has not used more than its share of the publisher's time
			// A lane that has had its turn gets only the calls that no other lane of the flow can use.
			wins := first || next == nil || q.Flow == next.Flow && d.turns.overtime(h) < d.turns.overtime(lane)
			if !wins || !d.mayStart(h, q) {
				continue
			}
			if first {
				return h, q
			}
			lane = h
			next = q
		}
	}
	return lane, next
}

// mayStart reports whether a queue may have an ordinary call now.
func (d *driver) mayStart(h *hold, q *window.Queue) bool {
	if q.Kind == window.Suspect || q.Kind == window.Unsent { // a suspect goes alone, and an unsent message fails without a call
		return false
	}
	// A busy relay asks about every queue after each call. The flows are few, and mostly have the answer.
	return q.Len() > 0 && d.flowHasRoom(h, q) && d.mayTry(h, q) && !d.batches.awaitsBatch(h, q)
}

// mayTry reports whether the first message of a queue may be tried now, if there is a call for it.
func (d *driver) mayTry(h *hold, q *window.Queue) bool {
	if q.Len() == 0 {
		return false
	}
	it := q.Front()
	switch {
	case d.breakerWait(it) > 0, d.staysOnShelf(it):
		return false
	case q.Gate.Allows(it.Parked()) <= 0: // an operator has paused it, or its rate limit has no token
		return false
	case it.Watched && d.crashes.trying(): // it was near an earlier crash too, and the suspect would get the blame for another
		return false
	case h.closed(): // the lane is about to be released
		return false
	default: // a lane that was behind or failing for Config.Turn lets its calls end, so that another relay can take it
		return d.turns.allowsCall(h, q.Flow.Class)
	}
}

// breakerWait returns how long its class's circuit breaker keeps a message from being tried. A new
// message, also in a tenant's backlog, waits only for a delay that the broker has asked for.
func (d *driver) breakerWait(it *window.Item) time.Duration {
	if it.Parked() && !it.InBacklog {
		return it.Flow.Class.Wait(d.now, it.Due)
	}
	return it.Flow.Class.Asked(d.now)
}

// laneHasRoom reports whether a lane may have another call.
func (d *driver) laneHasRoom(h *hold) bool {
	n := len(h.calls)
	if !d.relay.ordered || n == 0 {
		return true
	}
	// A publisher that keeps order may queue a lane's calls, so another one helps only when the last is slow.
	last := h.calls[n-1]
	return n < d.relay.concurrency && d.reachedOrSetTimer(last.Began.Add(callWait))
}

// flowHasRoom reports whether a queue's flow may have another call.
func (d *driver) flowHasRoom(h *hold, q *window.Queue) bool {
	f := q.Flow
	at, ok := f.NextCall()
	isProbe := q.Kind == window.Retry && f.Class.IsProbe(q.Front().Due)
	switch {
	case !ok: // its handler is at its Concurrency, or its calls time out and too many hang already
		return false
	case !d.reachedOrSetTimer(at): // failures have lowered its limit, and calls beyond that are spaced out
		return false
	case !d.reachedOrSetTimer(f.Class.Throttle.NextCall(d.now)): // its broker's quota is used up
		return false
	case isProbe && !f.Idle(): // an open breaker lets one retry through at a time
		return false
	case d.relay.ordered: // the lane has few calls, and flows that time out must not take them all
		return !f.Hung() || h.hangingCalls() < class.MostHanging(d.relay.concurrency)
	case f.Yields(): // it has a call, so it must leave some calls, and half the window, to other flows
		return !f.Greedy() && 2*len(h.calls) < d.relay.batch.Rows // each call keeps at least one row in the window
	default:
		return true
	}
}

// hangingCalls counts the lane's calls that are likely to time out.
func (h *hold) hangingCalls() int {
	n := 0
	for _, c := range h.calls {
		if c.Hanging {
			n++
		}
	}
	return n
}

// take takes the messages for a queue's next call out of their queues.
func (d *driver) take(h *hold, q *window.Queue) []*window.Item {
	r := d.relay
	allowed := q.Gate.Allows(q.Front().Parked())
	most := min(d.cfg.PublishSize, allowed)
	switch {
	case q.Flow.Class.IsHandler():
		return d.batches.takeBatch(h, q, allowed)
	case q.Flow.Single(): // it is likely to fail or hang, and must not take others with it
		return q.Take(1)
	case r.serial != nil && r.serial.OneByOne(q.Topic):
		return q.Take(1)
	case q.Flow.Class.Throttle.On(d.now):
		return d.takeThrottled(q, most)
	case r.ordered:
		return d.takeOrdered(&h.window, q, most)
	default: // spread the messages over the free calls
		free := max(r.concurrency-len(h.calls), (r.concurrency+7)/8) // at least an eighth, or the last free call would get the whole queue
		calls := min(free, q.Flow.Limit())
		each := (q.Len()-1)/calls + 1
		return q.Take(min(each, most))
	}
}

// takeOrdered fills a call of a publisher that keeps order. It adds later messages of the same keys, and messages of other classes.
func (d *driver) takeOrdered(w *window.Window, q *window.Queue, most int) []*window.Item {
	fits := func(it *window.Item) bool {
		f := it.Flow
		switch {
		case it.Kind != q.Kind, it.Gate != q.Gate:
			return false
		case d.expired(it), f.Class.IsHandler(), f.Class.Throttle.On(d.now):
			return false
		case f == q.Flow:
			return true
		default: // only healthy flows share a call
			return !q.Flow.Failed() && !f.Failed() && !f.Class.BreakerOpen(d.now)
		}
	}
	items := q.Take(most)
	for _, other := range w.Queues() {
		if other.Len() > 0 && fits(other.Front()) {
			items = append(items, other.Take(most-len(items))...)
		}
	}
	return window.Follow(items, most, fits)
}
