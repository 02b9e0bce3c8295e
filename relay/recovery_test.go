package relay_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// remote is a broker that can go away, with a probe like those of the built-in publishers.
type remote struct {
	broker
	away   atomic.Bool
	probes atomic.Int64
}

func newRemote() *remote {
	r := &remote{broker: broker{ordered: true}}
	r.answer = failingIf(errAway, func(relay.Message) bool { return r.away.Load() })
	return r
}

func (r *remote) Probe(context.Context) (relay.Broker, error) {
	r.probes.Add(1)
	if r.away.Load() {
		return relay.Broker{}, passthrough.Unreachable(r, errors.New("connection refused"))
	}
	return relay.Broker{}, nil
}

// produce enqueues 100 orders a second.
func (c *controlled) produce(seconds int) {
	for range seconds {
		c.fill("orders", 100, 40)
		time.Sleep(time.Second)
	}
}

func TestUnreachableBrokerLeavesBacklogReady(t *testing.T) {
	level.Large(t)
	withControls(t, 4, func(t *testing.T, c *controlled) {
		b := newRemote()
		defer run(t, c.o, b, relay.Config{Batch: 20})()
		c.produce(1)
		b.away.Store(true)
		c.produce(75)
		c.Mu.Lock()
		parked := len(c.ParkedRows)
		c.Mu.Unlock()
		if parked > 1500 {
			t.Errorf("%d of 7,500 messages were parked, want at most a fifth", parked)
		}

		b.away.Store(false)
		time.Sleep(2 * time.Second)
		if n := len(b.got()); n != 7600 {
			t.Errorf("two seconds after its return, the broker has %d of 7,600 messages", n)
		}
		b.probes.Store(0)
		c.produce(60)
		if n := b.probes.Load(); n > 0 {
			t.Errorf("a healthy broker got %d probes", n)
		}
	})
}

// A publisher that only contains the unreachable one may have other brokers.
func TestFailingProbeStopsNoOtherBroker(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		b := newRemote()
		b.away.Store(true)
		b.answer = failingTopic("orders", errAway)
		defer run(t, c.o, struct{ *remote }{b}, relay.Config{})()
		c.produce(40)
		c.fill("mail", 1, 1)
		time.Sleep(aPoll)
		b.wantAll(t, "mail", 1)
	})
}

func TestBrokerThatRefusesGetsOneProbePerDelay(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		b, e := newRemote(), &events{}
		b.answer = always(errAway)
		defer run(t, c.o, b, relay.Config{Observer: e})()
		c.produce(1)
		time.Sleep(5 * time.Minute)
		if probes, delays := int(b.probes.Load()), count[relay.BreakerOpened](e); probes > delays+1 || delays > 30 {
			t.Errorf("got %d probes in %d delays, want one each in at most 30", probes, delays)
		}
	})
}

// No lane and no message stays behind once the first message has passed, however long the outage was.
func TestOutageLeavesNoStragglers(t *testing.T) {
	level.Large(t)
	for _, seconds := range []int{9, 18, 27, 70} {
		withControls(t, 8, func(t *testing.T, c *controlled) {
			b := newRemote()
			defer run(t, c.o, b, relay.Config{})()
			c.produce(2)
			b.away.Store(true)
			c.produce(seconds)
			b.away.Store(false)
			for len(b.got()) == 200 {
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(aPoll)
			if got, want := len(b.got()), 200+100*seconds; got != want {
				t.Errorf("after an outage of %d s, %d of %d messages followed the first within a poll", seconds, got, want)
			}
		})
	}
}

// A settle promotes one row for each key of a read, but a slow broker needs many keys at a time.
func TestDepthFollowsTheSlowerSide(t *testing.T) {
	for call, deep := range map[time.Duration]bool{0: true, 15 * time.Millisecond: false} {
		withControls(t, 1, func(t *testing.T, c *controlled) {
			b := &broker{ordered: true}
			var keysOfCalls atomic.Int64
			p := relay.Wrap(b, func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
				time.Sleep(call)
				keys := slices.CompactFunc(slices.Clone(messages), func(a, b relay.Message) bool { return a.Key == b.Key })
				keysOfCalls.Add(int64(len(keys)))
				return next.Publish(ctx, messages)
			})
			c.must(c.op.Pause(t.Context(), payments, 0))
			c.fill("payments", 3000, 100)
			defer run(t, c.o, p, relay.Config{Batch: 100})()
			time.Sleep(time.Minute)
			c.resume(payments)
			time.Sleep(time.Minute)
			b.wantAll(t, "payments", 3000)
			if n := keysOfCalls.Load(); deep && n > 400 || !deep && n < 2900 {
				t.Errorf("calls of %v had %d keys for 3,000 messages; want deep reads: %v", call, n, deep)
			}
		})
	}
}

func TestResumedBacklogIsReadInPlace(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.must(c.op.Pause(t.Context(), payments, 0))
		c.fill("payments", 2000, 2000)
		b := &broker{ordered: true}
		defer run(t, c.o, b, relay.Config{Batch: 100})()
		time.Sleep(time.Minute)
		c.resume(payments)
		time.Sleep(time.Minute)
		b.wantAll(t, "payments", 2000)
		if n := c.count()["unshelve"]; n > 2 {
			t.Errorf("20 batches were unshelved in %d statements, want at most 2", n)
		}
	})
}
