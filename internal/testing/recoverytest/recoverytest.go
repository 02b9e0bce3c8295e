// Package recoverytest lets a real broker lose messages, and checks that a consumer recovers without harm. No key goes
// back, no effect repeats unless an operator asks for that, nothing comes from before the consumer's start, and no other
// consumer gets anything.
package recoverytest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A Broker is a real broker. All fields are required, and are called concurrently.
type Broker struct {
	// Topic creates a fresh destination, and returns its topic.
	Topic func(ctx context.Context) (string, error)
	// Publisher returns a publisher for the producer's relay. The scenario closes it if it is an io.Closer.
	Publisher func(ctx context.Context) (relay.Publisher, error)
	// Source returns an instance of a consumer's source. Once that has connected, the consumer must get all later
	// messages of the topic. A consumer's name is unique, and has only letters and digits.
	Source func(ctx context.Context, topic, consumer string) (receive.Source, error)
	// Lose drops all that waits for the consumer, in a way that its source can notice. The broker must accept further messages.
	// No instance runs meanwhile, except in [RunFull].
	Lose func(ctx context.Context, topic, consumer string) error
}

// Run runs the scenarios as parallel subtests of t.
func Run(t *testing.T, b Broker) {
	t.Helper()
	t.Run("Mend", func(t *testing.T) { mend(t, b, 1, 0) })
	t.Run("MendWithTwoInstances", func(t *testing.T) {
		level.Long(t, "repeats a scenario")
		mend(t, b, 2, 0)
	})
	t.Run("SlowMend", func(t *testing.T) {
		level.Long(t, "waits until the broker has given up on the instances")
		mend(t, b, 2, 40*time.Second)
	})
	t.Run("CatchUp", func(t *testing.T) { catchUp(t, b) })
}

// mend has a consumer that names its producer. That producer's log does not answer for a time.
func mend(t *testing.T, b Broker, instances int, silence time.Duration) {
	t.Parallel()
	s := newShop(t, b)
	billing := s.newService("billing")
	billing.receive.Producers = []receive.Producer{s.slowProducer(silence)}
	mailer := s.suffer(billing)
	for range instances {
		billing.start()
	}
	s.ship(keys...)
	billing.awaitSteps(s.since(billing))
	s.ship(keys...)
	s.finish(billing, s.since(billing), mailer)
	billing.wantNoNotice()
}

// catchUp has an operator who follows the notice.
func catchUp(t *testing.T, b Broker) {
	t.Parallel()
	s := newShop(t, b)
	billing := s.newService("billing")
	mailer := s.suffer(billing)
	billing.start()
	notice := billing.awaitNotice()
	await.True(t, "the source to go on", func() bool { return billing.state().Waiting >= 0 }) // it may have to declare a queue
	s.ship(busy...)
	await.True(t, "the busy keys to go on", func() bool { return billing.hasNewest(busy...) })

	// The quiet keys become whole, and the busy ones stay as they are.
	want := s.since(billing)
	for _, key := range busy {
		want[key] = billing.steps()[key]
	}
	result := billing.catchUp(notice, false)
	if result.Filled != lostRounds*len(quiet) || result.Repeated != 0 || result.LeftKeys != len(busy) || len(result.Doubts()) > 0 {
		t.Errorf("a catch-up gives %+v, want to fill the quiet keys and to leave the busy ones", result)
	}
	billing.awaitSteps(want)

	// Each busy key runs again, from its first missing step to its newest.
	for _, key := range busy {
		want[key] = slices.Concat(want[key], s.since(billing)[key][1:])
	}
	if result = billing.catchUp(notice, true); !result.Complete() || result.Repeated == 0 {
		t.Errorf("a catch-up with Again gives %+v, want a complete one", result)
	}
	billing.awaitSteps(want)
	if result = billing.catchUp(notice, true); !result.Complete() || result.Filled+result.Repeated > 0 {
		t.Errorf("a further catch-up gives %+v, want nothing to do", result)
	}

	s.ship(keys...)
	for _, key := range keys {
		want[key] = append(want[key], s.last[key])
	}
	s.finish(billing, want, mailer)
}

// RunFull checks that a consumer notices a loss while its backlog is full. If it names its producer, it must mend the loss.
func RunFull(t *testing.T, b Broker) {
	t.Helper()
	t.Run("FullNotices", func(t *testing.T) {
		s, billing, resume := fillUp(t, b, false)
		s.overrun(billing, 1)
		notice := billing.awaitNotice()
		if result := billing.catchUp(notice, false); !result.Complete() || result.Filled == 0 {
			t.Errorf("a catch-up gives %+v, want a complete one", result)
		}
		resume()
	})
	t.Run("FullMends", func(t *testing.T) {
		s, billing, resume := fillUp(t, b, true)
		billing.start()
		s.overrun(billing, 2)
		await.True(t, "the mend", func() bool { return billing.backlog() == s.shipped-billing.shippedBefore })
		resume()
		billing.wantNoNotice()
	})
	t.Run("FullInventsNoLoss", func(t *testing.T) {
		s, billing, resume := fillUp(t, b, false)
		s.must(b.Lose(t.Context(), s.topic, billing.name)) // only what the instance has stored or holds
		time.Sleep(25 * time.Second)                       // the source looks several times
		resume()
		billing.wantNoNotice()
	})
}

// fillUp returns a running consumer that is paused and full, and holds the last message. The function resume ends the pause,
// and checks that each step is handled once.
func fillUp(t *testing.T, b Broker, named bool) (_ *shop, _ *service, resume func()) {
	level.Long(t, "waits until the source looks at a stalled reader")
	t.Parallel()
	s := newShop(t, b)
	billing := s.newService("billing")
	billing.receive.MaxBacklog = 1
	if named {
		billing.receive.Producers = []receive.Producer{s.producer()}
	}
	endPause := billing.pause()
	billing.start()
	billing.awaitJoined()
	await.True(t, "a full backlog", func() bool {
		s.ship(keys[0])
		return billing.awaitFullOrStored()
	})
	return s, billing, func() {
		endPause()
		s.ship(keys...)
		billing.awaitSteps(s.since(billing))
	}
}

// overrun ships more than a service's instances can hold, and lets the broker lose all that.
func (s *shop) overrun(v *service, instances int) {
	s.ship(slices.Repeat(keys, 2*instances*receive.Batch/len(keys)+1)...)
	s.must(s.broker.Lose(s.t.Context(), s.topic, v.name))
}
