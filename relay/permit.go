package relay

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/passthrough"
	"github.com/outbox-suite/outbox/relay/internal/gate"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file applies controls and deadlines to messages that wait inside a publisher. A message that may no
// longer go is recalled: it returns to its queue as if it had had no call.

// permit implements [passthrough.Permit] for one call.
type permit struct {
	relay    *Relay
	gate     *gate.Gate
	changes  int64     // controls.changes when the call began
	earliest time.Time // the call's first deadline, or zero

	mu     sync.Mutex
	unused int // a wrapper may send a message several times, but each message counts once
}

func (r *Relay) newPermit(g *gate.Gate, items []*window.Item) *permit {
	p := &permit{relay: r, gate: g, changes: r.controls.changes.Load(), unused: len(items)}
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
