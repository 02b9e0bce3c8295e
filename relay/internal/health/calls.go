package health

import (
	"maps"
	"time"
)

const (
	// A call is quick if it takes less than quickCall, and slow if it takes slowCall or more.
	quickCall = 250 * time.Millisecond
	slowCall  = time.Second
	// memory is how long after its last call a topic is still assumed to compete for calls.
	memory = 10 * time.Minute
	// mostTopics is the number of topics above which idle ones are forgotten.
	mostTopics = 10_000
)

// Call is a call of the publisher.
type Call struct {
	topic    *Topic
	probe    *gate
	began    time.Time
	answers  int64 // the value of Health.answers when the call began
	timedOut bool
	mixed    bool // messages of other topics failed in the call, so its duration says nothing about this topic
}

// long reports whether the call has timed out or is slow.
func (c *Call) long(now time.Time) bool { return c.timedOut || now.Sub(c.began) >= slowCall }

// Begin records the start of a call. When the call returns, report its accepted messages first,
// then its failed ones, and then call End.
func (h *Health) Begin(now time.Time, t *Topic, probe, parked bool) *Call {
	c := &Call{topic: t, began: now, answers: h.answers}
	if probe {
		c.probe = t.gate(parked)
		c.probe.probing = true
	}
	if h.last != nil && h.last != t {
		h.switched = now
	}
	h.last, t.used = t, now
	t.calls++
	return c
}

// End notes the end of a call.
func (h *Health) End(now time.Time, c *Call) {
	t := c.topic
	t.calls--
	t.slow = c.long(now) && !c.mixed && t.quick.Before(c.began)
	if now.Sub(c.began) < quickCall && t.succeeded.Equal(now) {
		h.quick, h.quickTime, t.quick = t, now, now
	}
	if c.probe != nil {
		c.probe.probing = false
	}
	if now.Sub(h.pruned) >= h.cfg.Most {
		h.prune(now)
	}
}

// Shared reports whether several topics compete for calls.
func (h *Health) Shared(now time.Time) bool { return now.Sub(h.switched) < memory }

// Calls returns the number of the topic's calls under way.
func (t *Topic) Calls() int { return t.calls }

// Proven reports whether the topic has ever accepted a message.
func (t *Topic) Proven() bool { return t.accepted > 0 }

// Slow reports whether the topic's last call was slow, and no other call of the topic succeeded quickly meanwhile.
func (t *Topic) Slow() bool { return t.slow }

// Brisk reports whether a call has lately succeeded quickly.
func (h *Health) Brisk(now time.Time) bool { return now.Sub(h.quickTime) < h.cfg.Most }

// Crowds reports whether t is slow and another topic was quick lately, so that t may hold that topic up.
func (h *Health) Crowds(now time.Time, t *Topic) bool {
	return t.slow && h.quick != t && now.Sub(h.quickTime) < memory
}

// Troubled reports whether one of the topic's messages has lately been unavailable.
func (h *Health) Troubled(now time.Time, t *Topic) bool { return now.Sub(t.failed) < h.cfg.Most }

// prune forgets old failures and idle topics, to bound memory. It keeps the failures of a paused
// topic, because without them its messages would count as overdue again.
func (h *Health) prune(now time.Time) {
	h.pruned = now
	keep := 24 * time.Hour
	if len(h.failures) >= mostFailures {
		keep = 2 * h.cfg.Most
	}
	maps.DeleteFunc(h.failures, func(_ [16]byte, f failure) bool {
		return h.topics[f.topic.name] != f.topic || now.Sub(f.last) > keep && !f.topic.Paused(now, true)
	})
	if len(h.topics) <= mostTopics {
		return
	}
	used := make(map[*destination]bool)
	maps.DeleteFunc(h.topics, func(_ string, t *Topic) bool {
		idle := t != h.last && t.calls == 0 && t.Asked(now) == 0 && now.Sub(t.used) > 2*h.cfg.Most && now.Sub(t.failed) > 100*h.cfg.Most
		if used[t.destination] = used[t.destination] || !idle || t.destination.reported; idle {
			h.resume(t)
		}
		return idle
	})
	maps.DeleteFunc(h.destinations, func(_ string, d *destination) bool { return !used[d] && !d.reported })
}
