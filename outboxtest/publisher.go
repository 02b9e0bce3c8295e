package outboxtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/outbox-suite/outbox/relay"
)

// ErrAnswerLost is the error for a message accepted under [Publisher.LoseNext].
var ErrAnswerLost = errors.New("outboxtest: the broker's answer was lost")

// Publisher is a [relay.Publisher] that remembers what it accepted. The zero value
// accepts everything. It is safe for concurrent use and must not be copied.
type Publisher struct {
	mu       sync.Mutex
	accepted []relay.Message
	attempts int
	failing  []failure
	decide   func(relay.Message) error
	changed  chan struct{} // closed and replaced when a message is accepted
}

var _ relay.Publisher = (*Publisher)(nil)

// failure is the outcome of the next n messages.
type failure struct {
	n      int
	err    error
	accept bool
}

// Publish implements [relay.Publisher]: it keeps a copy of each message unless it
// was told to fail.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	p.mu.Lock()
	decide := p.decide
	p.mu.Unlock()
	errs := make([]error, len(messages))
	for i, m := range messages {
		errs[i] = ctx.Err()
		if errs[i] != nil {
			continue
		}
		if decide != nil {
			errs[i] = decide(clone(m)) // call it without the lock, since it may call the publisher
		}
		p.mu.Lock()
		p.attempts++
		if errs[i] == nil {
			errs[i] = p.take(m)
		}
		p.mu.Unlock()
	}
	return errs
}

// take accepts the message or applies the next queued failure.
func (p *Publisher) take(m relay.Message) error {
	var err error
	if len(p.failing) > 0 {
		f := &p.failing[0]
		err = f.err
		accept := f.accept
		f.n--
		if f.n == 0 {
			p.failing = p.failing[1:]
		}
		if !accept {
			return err
		}
	}
	p.accepted = append(p.accepted, clone(m))
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
	return err
}

// FailNext makes the next n attempts fail with err, which may be marked
// [relay.Permanent] or [relay.Unavailable]. Calls to FailNext and [Publisher.LoseNext]
// apply in order. It does nothing if n < 1, and panics if err is nil.
func (p *Publisher) FailNext(n int, err error) {
	if err == nil {
		panic("outboxtest: FailNext needs an error")
	}
	p.next(failure{n: n, err: err})
}

// LoseNext accepts the next n attempts but returns [ErrAnswerLost], so the relay
// publishes them again under the same ids. Use it to test deduplication.
func (p *Publisher) LoseNext(n int) {
	p.next(failure{n: n, err: ErrAnswerLost, accept: true})
}

func (p *Publisher) next(f failure) {
	if f.n < 1 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failing = append(p.failing, f)
}

// FailIf calls f before every attempt and rejects the message if f returns an error. f
// must be safe for concurrent use. A nil f removes the check.
func (p *Publisher) FailIf(f func(m relay.Message) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.decide = f
}

// Messages returns the accepted messages in order, including duplicates.
func (p *Publisher) Messages() []relay.Message {
	return p.where(func(relay.Message) bool { return true })
}

// ByKey returns a key's accepted messages in order. "" selects messages with no key or
// the empty key.
func (p *Publisher) ByKey(key string) []relay.Message {
	return p.where(func(m relay.Message) bool { return m.Key == key })
}

// ByTopic returns a topic's accepted messages in order.
func (p *Publisher) ByTopic(topic string) []relay.Message {
	return p.where(func(m relay.Message) bool { return m.Topic == topic })
}

func (p *Publisher) where(match func(relay.Message) bool) []relay.Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	var found []relay.Message
	for _, m := range p.accepted {
		if match(m) {
			found = append(found, clone(m))
		}
	}
	return found
}

// Attempts returns the number of publish attempts, including failed ones.
func (p *Publisher) Attempts() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.attempts
}

// Wait returns the accepted messages once there are n. If ctx ends first, the error
// says how many there are.
func (p *Publisher) Wait(ctx context.Context, n int) ([]relay.Message, error) {
	for {
		p.mu.Lock()
		have := len(p.accepted)
		if p.changed == nil {
			p.changed = make(chan struct{})
		}
		changed := p.changed
		p.mu.Unlock()
		if have >= n {
			return p.Messages(), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return p.Messages(), fmt.Errorf("outboxtest: %d of %d messages were published: %w", have, n, context.Cause(ctx))
		}
	}
}

// Reset clears the messages, attempts and pending failures.
func (p *Publisher) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepted = nil
	p.attempts = 0
	p.failing = nil
	p.decide = nil
}

// clone copies a message, so that it may be kept after the call.
func clone(m relay.Message) relay.Message {
	m.Payload = bytes.Clone(m.Payload)
	m.Headers = maps.Clone(m.Headers)
	return m
}
