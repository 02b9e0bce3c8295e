package conformance

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/relay"
)

var errRefused = errors.New("broker: not this message")

var errAway = errors.New("broker: connection refused")

// call is one message on its way to the broker.
type call struct {
	ctx     context.Context //nolint:containedctx // of this call
	relay   string
	message *relay.Message
	// accept records that the broker has accepted the message.
	accept func()
}

// reaction handles one message. It may call accept, and its result goes to the relay.
type reaction func(c *call) error

// acceptIt accepts the message, as a healthy broker does.
func acceptIt(c *call) error {
	c.accept()
	return nil
}

// loseAnswer accepts the message but returns an error.
func loseAnswer(c *call) error {
	c.accept()
	return errors.New("broker: the answer was lost")
}

// refuse returns err, which may be marked relay.Permanent or relay.Unavailable.
func refuse(err error) reaction { return func(*call) error { return err } }

// hang does nothing until the relay gives up.
func hang(c *call) error {
	<-c.ctx.Done()
	return context.Cause(c.ctx)
}

// after waits until the gate is open or the relay gives up, then reacts.
func after(g *gate, then reaction) reaction {
	return func(c *call) error {
		g.pass(c.ctx)
		return then(c)
	}
}

// match selects messages.
type match func(m *relay.Message) bool

func anyMessage(*relay.Message) bool { return true }

func ofTopic(topic string) match { return func(m *relay.Message) bool { return m.Topic == topic } }

func ofKey(key string) match { return func(m *relay.Message) bool { return m.Key == key } }

func ofID(ids ...uuid.UUID) match {
	return func(m *relay.Message) bool { return slices.Contains(ids, m.ID) }
}

// rule applies a reaction to the messages that it matches.
type rule struct {
	b     *broker
	match match
	react reaction
	left  int // uses left; negative means unlimited
	hits  int
}

// when adds a rule that applies until it is removed. The newest matching rule wins.
func (b *broker) when(m match, r reaction) *rule { return b.rule(m, r, -1) }

// first adds a rule for the first n matching messages.
func (b *broker) first(n int, m match, r reaction) *rule { return b.rule(m, r, n) }

func (b *broker) rule(m match, r reaction, n int) *rule {
	b.mu.Lock()
	defer b.mu.Unlock()
	ru := &rule{b: b, match: m, react: r, left: n}
	b.rules = append(b.rules, ru)
	return ru
}

// remove ends the rule. Calls that it has already matched are not affected.
func (r *rule) remove() {
	r.b.mu.Lock()
	defer r.b.mu.Unlock()
	r.left = 0
}

// seen returns how many messages the rule matched.
func (r *rule) seen() int {
	r.b.mu.Lock()
	defer r.b.mu.Unlock()
	return r.hits
}

// dice returns a random source for the broker's goroutines.
func (t *trial) dice(name string) func(n int) int {
	var mu sync.Mutex
	r := scenario.Rand(t.target.Seed, name)
	return func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return r.IntN(n)
	}
}

// gate blocks callers until it is opened.
type gate struct {
	opened chan struct{}
	once   sync.Once
	came   atomic.Int64
}

// gate returns a gate that opens when the scenario ends, if not before.
func (t *trial) gate() *gate {
	g := &gate{opened: make(chan struct{})}
	t.onStop(g.open)
	return g
}

// open releases all waiting and future callers.
func (g *gate) open() { g.once.Do(func() { close(g.opened) }) }

// pass waits until the gate is open, or the context ends.
func (g *gate) pass(ctx context.Context) {
	g.came.Add(1)
	select {
	case <-g.opened:
	case <-ctx.Done():
	}
}

// waiting returns how many callers have reached the gate.
func (g *gate) waiting() int { return int(g.came.Load()) }
