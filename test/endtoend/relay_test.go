package endtoend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// lease is short, so that the lanes of a relay that is killed are soon taken over.
const lease = 2 * time.Second

// runRelay is a relay process.
func runRelay(ctx context.Context, p *parent, s spec) error {
	o, err := s.outbox("")
	if err != nil {
		return err
	}
	defer o.DB().Close()
	sound, err := brokerNamed(s.Broker).publisher(s.URL)
	if err != nil {
		return err
	}
	var publisher relay.Publisher = &mortal{sound, p}
	patience := lease
	switch s.Broken {
	case acceptsAll:
		publisher = relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
			if err := errors.Join(sound.Publish(ctx, messages)...); err != nil {
				p.fault("publish", err)
			}
			return nil
		})
	case settlesUnsent:
		publisher = relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
			if slices.ContainsFunc(messages, func(m relay.Message) bool { return m.Seq%10 == 5 }) {
				return nil
			}
			return sound.Publish(ctx, messages)
		})
	case publishesTwice:
		patience = time.Hour // a timeout would excuse the duplicates
		publisher = relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
			sound.Publish(ctx, messages)
			return sound.Publish(ctx, messages)
		})
	case reverses:
		publisher = &reverser{Publisher: sound}
	}
	r, err := relay.New(o, publisher, relay.Config{
		Owner: s.Name, Workers: 2, Batch: s.Batch, Lease: patience, PollMax: 100 * time.Millisecond,
		PublishTimeout: patience, MaxAttempts: 1000,
		RetryMin: 10 * time.Millisecond, RetryMax: 200 * time.Millisecond,
		BreakerMin: 50 * time.Millisecond, BreakerMax: 200 * time.Millisecond,
		WaitForDatabase: true, Observer: relay.ObserverFunc(p.observe),
	})
	if err != nil {
		return err
	}
	p.say("ready", "", "")
	return r.Run(ctx)
}

func (p *parent) observe(e relay.Event) {
	switch e := e.(type) {
	case relay.Settled:
		if e.Published > 0 {
			p.say("settled", "", "")
		}
	case relay.Failed:
		p.fault("publish", e.Err)
	case relay.BreakerOpened:
		p.fault("broker", e.Err)
	case relay.LeaseLost:
		p.fault("lease", nil)
	case relay.Erred:
		if e.Op != "check" { // a wait at the start explains no duplicate
			p.fault("database", fmt.Errorf("%s: %w", e.Op, e.Err))
		}
	}
}

// mortal is a publisher that kills its process on request, after the broker has accepted messages
// and before the relay settles them.
type mortal struct {
	relay.Publisher
	parent *parent
}

func (m *mortal) Publish(ctx context.Context, messages []relay.Message) []error {
	errs := m.Publisher.Publish(ctx, messages)
	accepted := errs == nil
	for _, err := range errs {
		accepted = accepted || err == nil
	}
	if accepted && m.parent.take(tellDie) {
		die()
	}
	return errs
}

func (m *mortal) KeepsOrder() bool {
	o, ok := m.Publisher.(relay.Orderer)
	return ok && o.KeepsOrder()
}

func (m *mortal) OneByOne(topic string) bool {
	s, ok := m.Publisher.(relay.Serial)
	return ok && s.OneByOne(topic)
}

// reverser is a publisher that claims to keep order but reverses it.
type reverser struct {
	relay.Publisher
	mu sync.Mutex
}

func (r *reverser) KeepsOrder() bool { return true }

func (r *reverser) Publish(ctx context.Context, messages []relay.Message) []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	errs := make([]error, len(messages))
	for i := range slices.Backward(messages) {
		if got := r.Publisher.Publish(ctx, messages[i:i+1]); got != nil {
			errs[i] = got[0]
		}
	}
	return errs
}
