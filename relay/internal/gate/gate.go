// Package gate applies operators' rules in a relay: it says how many messages may go now, and which
// shelf the others belong on. It is a state machine without I/O or a clock.
package gate

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// Gate combines the rules that cover a message. It is nil if there are none.
type Gate struct {
	pause   *control.Rule
	paces   []*Pace // the slowest first
	maxAge  time.Duration
	shelves []rune // those of its rules
}

// Paused reports whether a rule pauses the gate's messages.
func (g *Gate) Paused() bool { return g != nil && g.pause != nil }

// Has reports whether the gate applies a rule.
func (g *Gate) Has(r *control.Rule) bool {
	return g != nil && slices.Contains(g.shelves, rune(r.Shelf)) //nolint:gosec // below MaxShelves
}

// MaxAge returns the age at which the gate's messages expire, or 0.
func (g *Gate) MaxAge() time.Duration {
	if g == nil {
		return 0
	}
	return g.maxAge
}

// Paces returns the paces that the gate's messages need tokens from, unless they are paused.
func (g *Gate) Paces() []*Pace {
	if g == nil || g.pause != nil {
		return nil
	}
	return g.paces
}

// Interval returns the time between two tries at the slowest pace, or 0.
func (g *Gate) Interval() time.Duration {
	paces := g.Paces()
	if len(paces) == 0 {
		return 0
	}
	return time.Duration(float64(time.Second) / paces[0].rate)
}

// Allows returns how many messages may go now. New messages get only the tokens that parked ones leave.
func (g *Gate) Allows(parked bool) int {
	if g.Paused() {
		return 0
	}
	n := math.MaxInt
	for _, p := range g.Paces() {
		n = min(n, p.allows(parked))
	}
	return n
}

// Spend takes a token of each pace for n messages.
func (g *Gate) Spend(n int) {
	for _, p := range g.Paces() {
		p.tokens -= n
	}
}

// Queue counts n spent tokens as held until begin is called, so that calls that wait cannot pile up.
// Any goroutine may call begin, also repeatedly.
func (g *Gate) Queue(n int) (begin func()) {
	add := func(n int) {
		for _, p := range g.Paces() {
			p.queued.Add(int64(n))
		}
	}
	add(n)
	return sync.OnceFunc(func() { add(-n) })
}

// MaySend reports whether each pace lets a publisher send a message now. Any goroutine may call it.
func (g *Gate) MaySend() bool {
	return !slices.ContainsFunc(g.Paces(), func(p *Pace) bool { return p.sends.empty() })
}

// CountSend is like MaySend, but also counts the message.
func (g *Gate) CountSend() bool {
	for _, p := range slices.Backward(g.Paces()) { // a refusal must not waste a token of the slowest pace
		taken := p.sends.take()
		if !taken {
			return false
		}
	}
	return true
}

// Shelf returns the shelf of the rule that keeps a message back. Call it only if Allows returns 0.
func (g *Gate) Shelf(parked bool) int {
	if g.pause != nil {
		return g.pause.Shelf
	}
	return g.paces[slices.IndexFunc(g.paces, func(p *Pace) bool { return p.allows(parked) == 0 })].Shelf
}

// Set is the rules that a relay follows.
type Set struct {
	destination func(topic string) string

	rules  []control.Rule // those in force
	pauses []control.Rule
	paces  []*Pace
	gates  map[dialect.TopicType]*Gate
	shared map[string]*Gate // by the shelves of their rules, so that messages with the same rules share calls

	backlogs map[int]dialect.TopicType // by shelf
}

// maxCached bounds the memory for publishers with very many topics.
const maxCached = 10_000

// New returns a set without rules. destination names a topic's destination.
func New(destination func(topic string) string) *Set {
	return &Set{destination: destination, backlogs: map[int]dialect.TopicType{}}
}

// Update replaces the rules, given the database's time. Get each message's gate again afterwards. An unchanged pace keeps its tokens.
func (s *Set) Update(rules []control.Rule, now time.Time) {
	before := s.paces
	*s = Set{destination: s.destination, gates: map[dialect.TopicType]*Gate{}, shared: map[string]*Gate{}, backlogs: map[int]dialect.TopicType{}}
	for _, r := range rules {
		s.AddBacklog(&r)
		if r.InForce(now) {
			s.rules = append(s.rules, r)
		}
		if r.Paused(now) {
			s.pauses = append(s.pauses, r)
		}
		if i := slices.IndexFunc(before, func(p *Pace) bool { return p.Shelf == r.Shelf && p.rate == r.Rate }); i >= 0 {
			s.paces = append(s.paces, before[i])
		} else if r.Rate > 0 {
			s.paces = append(s.paces, &Pace{Shelf: r.Shelf, rate: r.Rate})
		}
	}
}

// Of returns the gate of a message.
func (s *Set) Of(topic, messageType string) *Gate {
	if len(s.rules) == 0 {
		return nil
	}
	what := dialect.TopicType{Topic: topic, Type: messageType}
	g, ok := s.gates[what]
	if !ok {
		if len(s.gates) == maxCached {
			clear(s.gates)
		}
		g = s.combine(what)
		s.gates[what] = g
	}
	return g
}

// Forget makes Of ask again for a message's destination.
func (s *Set) Forget(topic, messageType string) {
	delete(s.gates, dialect.TopicType{Topic: topic, Type: messageType})
}

// Rules returns the rules in force. They never change, so any goroutine may read them.
func (s *Set) Rules() []control.Rule { return s.rules }

func (s *Set) combine(what dialect.TopicType) *Gate {
	g := new(Gate)
	to := s.destination(what.Topic)
	for i := range s.rules {
		r := &s.rules[i]
		if !r.Covers(what.Topic, what.Type, to) {
			continue
		}
		g.shelves = append(g.shelves, rune(r.Shelf)) //nolint:gosec // below MaxShelves
		if g.pause == nil && s.isPause(r.Shelf) {
			g.pause = r
		}
		if p := s.ownPace(r.Shelf); p != nil {
			g.paces = append(g.paces, p)
		}
		if r.MaxAge > 0 {
			g.maxAge = min(r.MaxAge, cmp.Or(g.maxAge, r.MaxAge))
		}
	}
	if len(g.shelves) > 0 && s.shared[string(g.shelves)] == nil {
		slices.SortStableFunc(g.paces, func(a, b *Pace) int { return cmp.Compare(a.rate, b.rate) })
		s.shared[string(g.shelves)] = g
	}
	return s.shared[string(g.shelves)]
}

// Closed reports whether a shelf's messages are paused.
func (s *Set) Closed(shelf int) bool { return s.isPause(shelf) || s.ofShelf(shelf).Paused() }

func (s *Set) isPause(shelf int) bool {
	return slices.ContainsFunc(s.pauses, func(r control.Rule) bool { return r.Shelf == shelf })
}

// AllPaused reports whether the whole outbox is paused.
func (s *Set) AllPaused() bool {
	return slices.ContainsFunc(s.pauses, func(r control.Rule) bool { return r.Scope == control.Scope{} })
}

// NextEnd returns when the first pause ends, by the database's clock, or the zero time.
func (s *Set) NextEnd() (end time.Time) {
	for i := range s.pauses {
		if until := s.pauses[i].Pause.Until; !until.IsZero() && (end.IsZero() || until.Before(end)) {
			end = until
		}
	}
	return end
}

// Pauses returns a function that reports whether a message is paused now. Any goroutine may call it. It is nil without pauses.
func (s *Set) Pauses() func(topic, messageType string) bool {
	if len(s.pauses) == 0 {
		return nil
	}
	pauses := s.pauses
	destination := s.destination
	return func(topic, messageType string) bool {
		return slices.ContainsFunc(pauses, func(r control.Rule) bool { return r.Covers(topic, messageType, destination(topic)) })
	}
}

// Paces returns all paces.
func (s *Set) Paces() []*Pace { return s.paces }

// Pace returns the pace that a shelf's messages wait for, or nil.
func (s *Set) Pace(shelf int) *Pace {
	if paces := s.ofShelf(shelf).Paces(); len(paces) > 0 {
		return paces[0] // the slowest
	}
	return s.ownPace(shelf)
}

func (s *Set) ownPace(shelf int) *Pace {
	if i := slices.IndexFunc(s.paces, func(p *Pace) bool { return p.Shelf == shelf }); i >= 0 {
		return s.paces[i]
	}
	return nil
}
