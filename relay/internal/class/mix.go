package class

import (
	"cmp"
	"slices"
	"time"
)

// muchMore is the ratio at which a backlog is worth parking: its class needs this many times as long as the others.
const muchMore = 9

// mixSize is how many messages a Mix remembers of each kind. With fewer, chance would let a class dominate.
const mixSize = 128

// A Mix remembers the classes of the latest new messages and retries that a lane has read. The zero value is empty.
type Mix struct{ fresh, retries sample }

// A sample is the classes of some messages.
type sample struct {
	classes []*Class // the oldest first
	counts  []count  // nil until asked for; each step of the relay asks many times
}

type count struct {
	class    *Class
	messages float64
}

func (m *Mix) latest(f *Flow) *sample {
	if f.isRetries() {
		return &m.retries
	}
	return &m.fresh
}

// Add records a message of a flow, if it is a handler's.
func (m *Mix) Add(f *Flow) {
	if !f.Class.IsHandler() {
		return
	}
	s := m.latest(f)
	if len(s.classes) == mixSize {
		s.classes = s.classes[1:]
	}
	s.classes = append(s.classes, f.Class)
	s.counts = nil
}

func (s *sample) byClass() []count {
	if s.counts != nil {
		return s.counts
	}
	for _, c := range s.classes {
		if i := slices.IndexFunc(s.counts, func(n count) bool { return n.class == c }); i >= 0 {
			s.counts[i].messages++
		} else {
			s.counts = append(s.counts, count{c, 1})
		}
	}
	return s.counts
}

// Dominates reports whether a flow's class needs nine tenths of the time that those messages take.
func (m *Mix) Dominates(f *Flow) bool {
	each := f.Class.cost.low()
	var own, others float64
	for _, n := range m.latest(f).byClass() {
		if n.class == f.Class {
			own = n.messages * each
		} else {
			others += n.messages * cmp.Or(n.class.cost.high(), each)
		}
	}
	return own > muchMore*others
}

// Delays reports whether a flow that dominates or is stuck delays another class. It does not if both are part of the
// mix and about as slow, as when the database stalls.
func (m *Mix) Delays(f *Flow, other *Class) bool {
	if !slices.Contains(m.latest(f).classes, other) || m.Dominates(f) {
		return true
	}
	each := cmp.Or(f.Class.cost.low(), stuckAfter.Seconds()/f.Class.mostCalls())
	return other.cost.high() > 0 && each > muchMore*other.cost.high()
}

// cost is the seconds that a message adds to its class's backlog, if the class has all the calls that it may have.
// It is zero before the first success.
type cost struct {
	calls      rate
	mean, last float64
}

// low and high bound the cost. A class is compared by its low and the others by their high, so one odd call parks nothing.
func (c *cost) low() float64  { return min(c.mean, c.last) }
func (c *cost) high() float64 { return max(c.mean, c.last) }

// measure records a handler's call with n messages that has succeeded.
func (c *Class) measure(took time.Duration, n int) {
	took = max(1, took)
	calls := &c.cost.calls
	calls.add(n, took)
	c.cost.mean = calls.seconds / calls.messages / c.mostCalls()
	c.cost.last = took.Seconds() / float64(n) / c.mostCalls()
}

func (c *Class) mostCalls() float64 {
	all := cmp.Or(c.txCalls(), c.set.cfg.Calls)
	return float64(min(all, cmp.Or(c.Rules.Calls, all)))
}
