package relay

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/relay/internal/gate"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file applies controls and deadlines to messages that wait inside a publisher. A message that may no
// longer go is recalled: it returns to its queue as if it had had no call.

// permit implements [passthrough.Permit] for one call.
type permit struct {
	relay    *Relay
	gate     *gate.Gate
	rules    []control.Rule // those in force when the call began
	changes  int64          // controls.changes when the call began
	earliest time.Time      // the call's first deadline, or zero
	retry    bool

	mu          sync.Mutex
	unused      int            // a wrapper may send a message several times, but each message counts once
	items       []*window.Item // nil after the call, which the publisher may outlast
	located     bool           // Locate has set destination
	destination string
}

func (r *Relay) newPermit(g *gate.Gate, items []*window.Item) *permit {
	p := &permit{relay: r, gate: g, items: items, rules: r.gates.Rules(), changes: r.controls.changes.Load(), unused: len(items)}
	p.retry = items[0].Parked()
	for _, it := range items {
		end := deadline(it)
		if p.earliest.IsZero() || !end.IsZero() && end.Before(p.earliest) {
			p.earliest = end
		}
	}
	return p
}

// Valid implements [passthrough.Permit].
func (p *permit) Valid(deadline time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current(deadline) && (p.unused == 0 || p.gate.MaySend())
}

// Use implements [passthrough.Permit].
func (p *permit) Use(deadline time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.current(deadline) {
		return false
	}
	if p.unused == 0 {
		return true
	}
	counted := p.gate.CountSend()
	if counted {
		p.unused--
	}
	return counted
}

// current reports whether the call's rules are still in force, and the deadline has not come.
func (p *permit) current(deadline time.Time) bool {
	clock := &p.relay.clock
	// The relay would send the message again at once if only a wrapper had set that deadline.
	expired := clock.passed(p.earliest) && clock.passed(deadline)
	return p.relay.controls.changes.Load() == p.changes && !expired
}

// IsRetry serves [passthrough.IsRetry].
func (p *permit) IsRetry() bool { return p.retry }

// Locate serves [passthrough.Locate].
//
// A publisher looks up a destination inside its call, so that the lookup cannot block the driver.
func (p *permit) Locate() bool {
	destinations, ok := As[Destinations](p.relay.publisher)
	if !ok {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.items == nil {
		return false
	}
	to := destinations.Destination(p.items[0].Row.Topic)
	p.located = true
	p.destination = to
	for _, it := range p.items {
		for i := range p.rules {
			if r := &p.rules[i]; r.Covers(it.Row.Topic, it.Row.Type, to) != p.gate.Has(r) {
				return false
			}
		}
	}
	return true
}

// end ends the call. Its messages get the breaker and the rules of the destination that Locate has found. Only the driver calls it.
func (p *permit) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	items := p.items
	p.items = nil
	if !p.located {
		return
	}
	for _, it := range items {
		it.Flow.Class.MoveTo(p.destination)
		p.relay.gates.Forget(it.Row.Topic, it.Row.Type)
		it.Gate = p.relay.gates.Of(it.Row.Topic, it.Row.Type)
	}
}

func recalled(err error) bool { return errors.Is(err, passthrough.ErrRecalled) }

// withoutRecalled returns the messages of a call that were tried, and their results.
func withoutRecalled(messages []Message, errs []error) (tried []Message, results []error) {
	if !slices.ContainsFunc(errs, recalled) {
		return messages, errs
	}
	for i, err := range errs {
		if !recalled(err) {
			tried = append(tried, messages[i])
			results = append(results, err)
		}
	}
	return tried, results
}
