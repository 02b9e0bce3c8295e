package relay

import (
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// call is a call of the publisher that is under way.
type call struct {
	class.Call
	items []*window.Item
}

// send starts publish calls until the limit is reached. It then moves aside what must not stay in the windows.
func (d *driver) send() {
	for free := !d.sendSuspect(); free && d.relay.classes.Free() > 0; {
		h, q := d.nextQueue()
		if q == nil {
			break
		}
		if items := d.unexpired(h, d.pick(h, q)); len(items) > 0 {
			d.publishCall(h, q, items)
		}
	}
	for _, h := range d.holds {
		waiting := h.window.Waiting
		for i := 0; i < len(h.window.Queues()); i++ { // an outcome may add a queue
			d.moveAside(h, h.window.Queues()[i])
		}
		h.prune()
		if h.window.Waiting < waiting {
			d.wake = d.now // step again, since another message is now first in its queue or key
		}
	}
}

// nextQueue returns the queue that gets the next call, or nil. Flows take turns, and so do a flow's lanes. A lane
// that is being handed over gets only the calls that no other lane of the flow can use.
func (d *driver) nextQueue() (lane *hold, next *window.Queue) {
	for _, h := range d.holds {
		if h.window.Waiting == 0 || !d.laneHasRoom(h) {
			continue
		}
		for _, q := range h.window.Queues() {
			if q.Kind > window.Retry || !d.admits(h, q) || !d.flowHasRoom(h, q) || d.gathers(h, q) {
				continue
			}
			if q.Flow.First() {
				return h, q
			}
			if next == nil || q.Flow == next.Flow && d.overtime(h) < d.overtime(lane) {
				lane = h
				next = q
			}
		}
	}
	return lane, next
}

// admits reports whether the first message of a queue may be tried now, if there is a call for it. No
// watched message starts beside a suspect, since it may be the one that ends the process.
func (d *driver) admits(h *hold, q *window.Queue) bool {
	return q.Len() > 0 && d.wait(q.Front()) <= 0 && q.Gate.Allows(q.Front().Parked()) > 0 &&
		(d.suspects.call == nil || !q.Front().Watched) && d.mayCall(h, q.Flow.Class)
}

// wait returns how long a pause keeps a message from being tried. Only the broker can pause a new message.
func (d *driver) wait(it *window.Item) time.Duration {
	if it.Parked() {
		return it.Flow.Class.SweepOrWait(d.now, it.Due)
	}
	return it.Flow.Class.Asked(d.now)
}

// laneHasRoom reports whether a lane may have another call. That is limited only if the publisher keeps order: it
// may queue a lane's calls, so another one helps only when the last is slow.
func (d *driver) laneHasRoom(h *hold) bool {
	n := len(h.calls)
	return !d.relay.ordered || n == 0 || n < d.relay.concurrency && d.reachedOrWake(h.calls[n-1].Began.Add(callWait))
}

// flowHasRoom reports whether a queue's flow may have another call. It must leave calls, and room in the window, to other flows.
func (d *driver) flowHasRoom(h *hold, q *window.Queue) bool {
	f := q.Flow
	switch at, ok := f.NextCall(); {
	case !ok, !d.reachedOrWake(at), q.Kind == window.Retry && f.Class.IsProbe(q.Front().Due) && !f.Idle():
		return false
	case !d.relay.ordered:
		return !f.Yields() || !f.Greedy() && 2*len(h.calls) < d.relay.batch.Rows
	}
	hanging := 0
	for _, c := range h.calls {
		if c.Hanging {
			hanging++
		}
	}
	return !f.Hung() || hanging < class.MostHanging(d.relay.concurrency)
}

// pick takes the messages for a queue's next call. If the publisher keeps order, it adds later messages of the
// same keys, and messages of other classes. It mixes only flows that have not just failed.
func (d *driver) pick(h *hold, q *window.Queue) []*window.Item {
	allowed := q.Gate.Allows(q.Front().Parked())
	r := d.relay
	n := min(d.cfg.PublishSize, allowed)
	switch {
	case q.Flow.Class.Rules != nil:
		return d.pickBatch(&h.window, q, min(q.Flow.Class.Rules.Batch, allowed))
	case q.Flow.Single(), r.serial != nil && r.serial.OneByOne(q.Topic):
		return q.Take(1)
	case !r.ordered: // spread the messages over the free calls
		calls := min(max(r.concurrency-len(h.calls), (r.concurrency+7)/8), q.Flow.Limit())
		return q.Take(min((q.Len()-1)/calls+1, n))
	}
	fits := func(it *window.Item) bool {
		f := it.Flow
		return it.Kind == q.Kind && it.Gate == q.Gate && !d.expired(it) && f.Class.Rules == nil &&
			(f == q.Flow || !q.Flow.Failed() && !f.Failed() && !f.Class.BreakerOpen(d.now))
	}
	items := q.Take(n)
	for _, other := range h.window.Queues() {
		if other.Len() > 0 && fits(other.Front()) {
			items = append(items, other.Take(n-len(items))...)
		}
	}
	return window.Follow(items, n, fits)
}

// publishCall starts a call of the publisher in the background, and moves its lane and queue to the end of the line.
func (d *driver) publishCall(h *hold, q *window.Queue, items []*window.Item) *call {
	r := d.relay
	c := &call{q.Flow.Begin(d.now), items}
	h.calls = append(h.calls, c)
	h.turn.called = true
	h.window.Served(q)
	h.unshelver.untried = h.unshelver.untried && q.Kind == window.Ready
	q.Gate.Spend(len(items))
	if q.Gate.MaxAge() > 0 {
		for _, it := range items {
			it.Deadline = deadline(it)
		}
	}
	d.holds = append(slices.DeleteFunc(d.holds, func(other *hold) bool { return other == h }), h)
	if q.Kind == window.Retry && q.Len() == 0 {
		delete(h.lane.hidden, q.TopicType) // the next read may bring more
		h.due.wanted = true
	}
	marks := d.marks(items)
	isHandler := q.Flow.Class.Rules != nil
	rules := d.cfg.rules(q.Flow.Class)
	about := handling.Call{Batch: len(items) > 1, Brief: d.cfg.UntilEmpty, Paused: r.gates.Pauses(), Trail: h.trail}
	done := r.paceEntry(&rules, q.Gate, len(items))
	d.start(func() func() {
		defer done()
		messages := make([]Message, len(items))
		for i, it := range items {
			messages[i] = message(h.lease, it)
			messages[i].Source = r.cfg.Source
			messages[i].Prefix = r.cfg.Prefix
		}
		note := r.checkHashes(items, messages)
		if !r.storeMarks(h.publishing, h.lease, marks) {
			return func() { d.finishCall(h, c, all(len(items), errStopped)) }
		}
		began := time.Now()
		var errs []error
		if isHandler {
			errs = d.handle(h.publishing, h.lease, rules, about, messages)
		} else {
			errs = r.call(h.publishing, rules.Timeout, errPublishTimeout, messages)
		}
		if !errors.Is(errs[0], errRecalled) {
			r.observe(Attempted{Lane: h.lease.Lane, Messages: messages, Errors: errs, Waited: began.Sub(items[0].Read), Took: time.Since(began)})
		}
		return func() {
			if note != nil && !d.now.Before(r.notes.next) {
				r.notes.waiting = note
			}
			d.finishCall(h, c, errs)
		}
	})
	return c
}
