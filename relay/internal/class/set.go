package class

import (
	"maps"
	"time"

	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// memory is how long an unused class is remembered.
const memory = 10 * time.Minute

// Config configures a [Set].
type Config struct {
	// Calls is the number of publish calls that the relay may have under way.
	Calls int
	// Least and Most bound a breaker's delay.
	Least, Most time.Duration
	Dice        backoff.Dice
	// Destination names a topic's destination.
	Destination func(topic string) string
	// Report is called when a breaker trips or closes.
	Report func(Change)
}

// Change describes the breaker of a class or, if Topic is empty, of a destination. Err is nil if it has closed.
type Change struct {
	Destination, Topic, Class string
	Wait                      time.Duration
	Err                       error
}

// Traits are what a publisher says about a class. Without a Name, the class is a topic.
type Traits struct {
	Name           string
	CountsTimeouts bool
	Rules          *handling.Rules
}

type key struct {
	topic string
	Traits
}

// Set is the classes that a relay has met.
type Set struct {
	cfg                       Config
	classes                   map[key]*Class
	destinations              map[string]*destination
	accepted, pruned          time.Time
	recoveries                int
	delayedUntil, silentUntil time.Time
	calls, hanging            int           // the calls under way: all, and those that are likely to hang
	inTx                      int           // those of handlers with a transaction
	clock                     time.Duration // Flow.spent of the last flow that got a call
}

// destination is a broker that serves several classes.
type destination struct {
	name            string
	asked, answered time.Time
	reported        bool // its breaker was last reported as open
}

// New returns an empty set.
func New(cfg Config) *Set {
	return &Set{cfg: cfg, classes: map[key]*Class{}, destinations: map[string]*destination{}}
}

// Of returns the class of a message.
func (s *Set) Of(now time.Time, topic string, traits Traits) *Class {
	k := key{Traits: traits}
	if traits.Name == "" {
		k.topic = topic
	}
	if now.Sub(s.pruned) >= memory {
		s.prune(now)
	}
	c := s.classes[k]
	if c == nil {
		c = &Class{Traits: traits, set: s, topic: topic}
		c.MoveTo(s.cfg.Destination(topic))
		c.fresh = Flow{Class: c, limit: s.cfg.Calls}
		c.retries = Flow{Class: c, limit: s.cfg.Calls}
		s.classes[k] = c
	}
	c.used = now
	return c
}

// MoveTo sets the class's destination.
func (c *Class) MoveTo(name string) {
	all := c.set.destinations
	if all[name] == nil {
		all[name] = &destination{name: name}
	}
	c.destination = all[name]
}

// Free returns the number of calls that are not in use.
func (s *Set) Free() int { return s.cfg.Calls - s.calls }

// Several reports whether the relay has lately met more than one class.
func (s *Set) Several() bool { return len(s.classes) > 1 }

// Busy reports whether three quarters of the calls are in use.
func (s *Set) Busy() bool { return 4*s.calls >= 3*s.cfg.Calls }

// Working reports whether a message of any class was accepted within the longest delay.
func (s *Set) Working(now time.Time) bool { return now.Sub(s.accepted) < s.cfg.Most }

// Recoveries counts how often a class has come back after it was down.
func (s *Set) Recoveries() int { return s.recoveries }

// DelayedUntil returns the end of the last delay that an unavailable destination has caused.
func (s *Set) DelayedUntil() time.Time { return s.delayedUntil }

// SilentUntil is like DelayedUntil, if a probe has failed too and no message has had an answer since the outage began.
func (s *Set) SilentUntil() time.Time { return s.silentUntil }

// Reconnected lets each open breaker probe at once, and begins its delays anew. A delay that the broker asked for stays.
func (s *Set) Reconnected(now time.Time) {
	s.delayedUntil = time.Time{}
	s.silentUntil = time.Time{}
	for _, c := range s.classes {
		c.breaker.reconnect(now)
	}
}

// prune forgets unused classes, to bound memory. A class with retries behind an open breaker is used after every delay.
func (s *Set) prune(now time.Time) {
	s.pruned = now
	used := make(map[*destination]bool)
	maps.DeleteFunc(s.classes, func(_ key, c *Class) bool {
		if c.calls() > 0 || c.Asked(now) > 0 || now.Sub(c.used) < memory+2*s.cfg.Most {
			used[c.destination] = true
			return false
		}
		c.breaker.close() // a window may still refer to the class
		c.reportClosed()
		return true
	})
	maps.DeleteFunc(s.destinations, func(_ string, d *destination) bool {
		if used[d] || d.name == "" { // a relay's only broker stays down until it answers
			return false
		}
		if d.reported {
			s.cfg.Report(Change{Destination: d.name})
		}
		return true
	})
}
