package webhook

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// slowAfter is the duration after which a request counts as slow and moves to the slow window.
const slowAfter = time.Second

// pace selects one of a host's two windows, quick or slow. A window limits the concurrent requests.
type pace int

const (
	quick pace = iota
	slow
)

// history says how a message has fared. Each kind forms its own flows, so that slow retries do not make new messages slow.
type history int

const (
	untried history = iota
	retried
	stalled // an earlier request has failed after more than slowAfter
)

// queue shares a host's request slots among flows. Quick and slow flows have separate windows, so
// that slow flows cannot take all slots. Stalled messages get at most half of the slow window.
// A free slot goes to the relay that holds the fewest slots, and within that relay to the flow that holds the fewest.
// A queue is not safe for concurrent use.
type queue struct {
	windows [2]window
	held    [2]int
	stalled int // the slots that stalled messages hold
	waiting []*ticket
	turns   uint64 // counts admissions

	relays map[*relay.Relay]*share
	flows  map[flowName]*flow
	swept  time.Time
}

// share records how many of a host's slots one relay or one flow uses.
type share struct {
	held    [2]int
	served  uint64 // the value of queue.turns at its latest admission
	tickets int
	left    time.Time // when a ticket last left the queue
}

func (s *share) compare(other *share, p pace) int {
	return cmp.Or(s.held[p]-other.held[p], cmp.Compare(s.served, other.served))
}

func (s *share) stale() bool { return s.tickets == 0 && time.Since(s.left) > forgetAfter }

type flowName struct {
	relay   *relay.Relay
	topic   string
	history history
}

// flow tracks the requests that one relay makes for one topic's messages of one history.
type flow struct {
	share
	history history
	relay   *share
	overdue int           // the number of active requests older than slowAfter
	streak  int           // the number of slow requests since the last quick answer
	latency time.Duration // how long the last accepted request took
}

// pace returns the window for f's next request. It takes two slow requests to make a flow slow,
// because a single slow request may be caused by its message.
func (f *flow) pace() pace {
	if f.history == stalled || max(f.overdue, f.streak) > 1 {
		return slow
	}
	return quick
}

// ticket represents a request, first while it waits in the queue and then while it holds a slot.
type ticket struct {
	flow *flow
	turn chan struct{} // closed when the request is admitted
	pace pace          // the window that its slot belongs to

	admitted, overdue, left bool
}

func newQueue(least int) queue {
	w := window{least: least, size: least}
	return queue{windows: [2]window{w, w}, relays: make(map[*relay.Relay]*share), flows: make(map[flowName]*flow)}
}

func (q *queue) empty() bool { return q.held == [2]int{} }

// join adds a request to the queue. The caller must pass the ticket to leave.
func (q *queue) join(name flowName) *ticket {
	if time.Since(q.swept) > forgetAfter {
		// Delete stale relays before stale flows, so that no remaining flow refers to a deleted relay.
		maps.DeleteFunc(q.relays, func(_ *relay.Relay, s *share) bool { return s.stale() })
		maps.DeleteFunc(q.flows, func(_ flowName, f *flow) bool { return f.stale() })
		q.swept = time.Now()
	}
	if q.relays[name.relay] == nil {
		q.relays[name.relay] = new(share)
	}
	if q.flows[name] == nil {
		q.flows[name] = &flow{history: name.history, relay: q.relays[name.relay]}
	}
	t := &ticket{flow: q.flows[name], turn: make(chan struct{})}
	t.flow.tickets++
	t.flow.relay.tickets++
	q.waiting = append(q.waiting, t)
	q.admit()
	if !t.admitted {
		q.windows[t.flow.pace()].full = true
	}
	return t
}

// overdue moves a request that is older than slowAfter to the slow window, even if that window is full.
func (q *queue) overdue(t *ticket) {
	if t.left {
		return
	}
	q.hold(t, -1)
	t.pace, t.overdue = slow, true
	q.hold(t, 1)
	t.flow.overdue++
	t.flow.streak++
	q.admit()
}

// leave gives up a slot, or a place in the queue.
func (q *queue) leave(t *ticket) {
	t.left = true
	if t.admitted {
		q.hold(t, -1)
	} else {
		q.waiting = slices.DeleteFunc(q.waiting, func(other *ticket) bool { return other == t })
	}
	if t.overdue {
		t.flow.overdue--
	}
	now := time.Now()
	for _, s := range []*share{&t.flow.share, t.flow.relay} {
		s.tickets--
		s.left = now
	}
	q.admit()
}

// hold adds n to the slots that t's flow and relay hold.
func (q *queue) hold(t *ticket, n int) {
	q.held[t.pace] += n
	t.flow.held[t.pace] += n
	t.flow.relay.held[t.pace] += n
	if t.flow.history == stalled {
		q.stalled += n
	}
}

// admit gives out the free slots.
func (q *queue) admit() {
	for _, p := range []pace{quick, slow} {
		for q.held[p] < q.windows[p].size {
			i := q.next(p)
			if i < 0 {
				break
			}
			t := q.waiting[i]
			q.waiting = slices.Delete(q.waiting, i, i+1)
			q.turns++
			t.admitted = true
			t.pace = p
			t.flow.served = q.turns
			t.flow.relay.served = q.turns
			q.hold(t, 1)
			close(t.turn)
		}
	}
}

// next returns the index of the ticket that gets a slot of pace p, or -1.
func (q *queue) next(p pace) int {
	var best *flow
	at := -1
	enoughStalled := q.stalled >= max(1, q.windows[slow].size/2)
	for i, t := range q.waiting {
		f := t.flow
		if f == best || f.pace() != p || f.history == stalled && enoughStalled {
			continue
		}
		if best == nil || cmp.Or(f.relay.compare(best.relay, p), f.compare(&best.share, p)) < 0 {
			best, at = f, i
		}
	}
	return at
}
