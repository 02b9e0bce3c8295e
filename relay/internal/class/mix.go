package class

// mixSize is how many messages a Mix remembers of each kind. With fewer, chance would let a class dominate.
const mixSize = 128

// A Mix remembers the classes of the latest new messages and retries that a lane has read. The zero value is empty.
type Mix struct{ fresh, retries []*Class }

func (m *Mix) latest(f *Flow) *[]*Class {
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
	latest := m.latest(f)
	if len(*latest) == mixSize {
		*latest = (*latest)[1:]
	}
	*latest = append(*latest, f.Class)
}

// Dominates reports whether a flow's class needs nine tenths of the time that those messages take.
func (m *Mix) Dominates(f *Flow) bool {
	each := f.Class.batching.cost
	var own, others float64
	for _, c := range *m.latest(f) {
		switch {
		case c == f.Class:
			own += each
		case c.batching.cost == 0: // it has had no success yet
			others += each
		default:
			others += c.batching.cost
		}
	}
	return own > 9*others
}

// measureCost returns the seconds that a message adds to the class's backlog, if the class has all the calls that it may have.
func (c *Class) measureCost() float64 {
	b := &c.batching
	calls := c.set.cfg.Calls
	if c.Rules.Calls > 0 {
		calls = min(calls, c.Rules.Calls)
	}
	return b.all.seconds / b.all.messages / float64(calls)
}
