package sourcetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// keys is the number of keys in most scenarios.
const keys = 8

// trial is one run of a scenario, with one topic and one consumer.
type trial struct {
	*rig.Trial
	ledger
	target    *Target
	memory    *memory // of new instances
	topic     string
	from      time.Time // if set, where new instances start
	decorated bool      // new instances wrap their source
	publisher relay.Publisher
	instances []*instance
}

func newTrial(r *rig.Trial, target *Target) *trial {
	t := &trial{Trial: r, ledger: newLedger(r), target: target, topic: r.Topic()}
	t.memory = newMemory(t)
	var err error
	t.publisher, err = target.Publisher(t.Ctx)
	t.Must(err, "make a publisher")
	t.CloseLater(t.publisher)
	return t
}

// proxy returns a proxy to the broker, or skips the scenario.
func (t *trial) proxy() *proxy.Proxy {
	if t.target.Network == nil {
		t.Skip("the target offers no network to the broker (Target.Network)")
	}
	return t.Proxy(t.target.Network.Address)
}

// proxyIfAny returns a proxy to the broker, or nil.
func (t *trial) proxyIfAny() *proxy.Proxy {
	if t.target.Network == nil {
		return nil
	}
	return t.proxy()
}

// messages returns n messages that take turns among some keys.
func (t *trial) messages(n, keys int) []relay.Message {
	ms := make([]relay.Message, n)
	for i := range ms {
		ms[i] = t.Message(t.topic, fmt.Sprintf("key-%d", i%keys))
	}
	return ms
}

// flood publishes far more messages than a source should hold, and returns their number. Their payloads do not compress.
func (t *trial) flood(size int) int {
	ms, noise := t.messages(12*receive.Batch, 100), rand.NewChaCha8([32]byte{})
	for i := range ms {
		ms[i].ContentType, ms[i].Payload = "application/octet-stream", make([]byte, size)
		_, _ = noise.Read(ms[i].Payload)
	}
	t.publish(ms...)
	return len(ms)
}

// produce publishes n more messages of each key.
func (t *trial) produce(n int) { t.publish(t.messages(n*keys, keys)...) }

// publish publishes as a relay does: a call has one message of a key, and is repeated until all are accepted.
func (t *trial) publish(ms ...relay.Message) {
	t.expect(ms)
	for len(ms) > 0 {
		n := 1
		for n < len(ms) && !slices.ContainsFunc(ms[:n], func(m relay.Message) bool { return m.Key == ms[n].Key }) {
			n++
		}
		t.deliver(ms[:n])
		ms = ms[n:]
	}
}

func (t *trial) deliver(ms []relay.Message) {
	for began := time.Now(); ; backoff.Sleep(t.Ctx, rig.RetryEvery) {
		ctx, cancel := context.WithTimeout(t.Ctx, t.HangLimit())
		errs := t.publisher.Publish(ctx, slices.Clone(ms))
		cancel()
		var left []relay.Message
		for i, err := range errs {
			if err == nil {
				continue
			}
			left = append(left, ms[i])
			if relay.IsPermanent(err) || time.Since(began) > 2*t.HangLimit() || t.Ctx.Err() != nil {
				t.Fatalf("publish: %v", err)
			}
		}
		ms = left
		if len(ms) == 0 {
			return
		}
	}
}

// await waits until done reports true. It ends the scenario at the first finding, and when nothing new was stored for
// Target.Patience. It counts its looks instead of reading the clock, so a stalled process loses no time.
func (t *trial) await(what string, done func() bool) {
	for idle, before := time.Duration(0), -1; !done(); idle += rig.PollEvery {
		if t.Result().Got != "" {
			runtime.Goexit()
		}
		stored, published := t.progress()
		if stored != before {
			idle, before = 0, stored
		}
		if idle > t.target.Patience || !backoff.Sleep(t.Ctx, rig.PollEvery) {
			t.Errorf("waited in vain for %s: %d of %d events are stored", what, stored, published)
			for _, in := range t.instances {
				t.Errorf("%s", in.history())
			}
			runtime.Goexit()
		}
	}
}

// awaitAll waits until every published event is stored.
func (t *trial) awaitAll(when string) {
	t.await("all events "+when, func() bool {
		stored, published := t.progress()
		return stored == published
	})
}

// watch gives a source time to make a mistake.
func (t *trial) watch() { backoff.Sleep(t.Ctx, t.target.Watch) }
