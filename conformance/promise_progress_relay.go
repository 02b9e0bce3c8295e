package conformance

import (
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/relay"
)

var sickMessages = Scenario{
	Name: "Relay/SickMessagesStopNoOthers",
	Promise: "healthy messages pass any number of unavailable ones, ready or parked, also after a restart; those that " +
		"fail beside others of their topic die, and those of an unavailable topic keep their attempts",
	lanes: 2,
	run: func(t *trial) {
		const batch, many = 20, 60 // more than one read returns
		config := func(c *relay.Config) { c.Batch, c.MaxAttempts = batch, 2 }
		sick, poison := t.singles("sick", many), t.singles("well", many)
		t.broker.when(ofTopic("sick"), refuse(relay.Unavailable(errAway)))
		t.broker.when(ofMessages(poison), refuse(relay.Unavailable(errAway)))
		hidden := t.singles("well", 1)
		t.enqueueUnrecorded(slices.Concat(sick, poison[:many/2])...)
		t.enqueueAll(hidden...)
		t.enqueueUnrecorded(poison[many/2:]...)
		r := t.start(config)
		t.await("a healthy message among sick ones to be published", func() bool { return t.broker.count(hidden[0].ID) > 0 })
		t.await("the sick messages to be parked", func() bool { return t.stats().Ready == 0 })
		r.stop()
		r = t.start(config)
		t.await("the next relay to meet them", func() bool { return len(eventsOf[relay.BreakerOpened](r)) > 0 })
		t.passes("other", "parked sick ones")
		t.awaitDead("well", many)
		r.stop()
		for _, p := range t.parked(outbox.Filter{Topic: "sick"}) {
			if p.Attempts > 0 {
				t.fail("a message of an unavailable topic is %s after %d attempts", p.State, p.Attempts)
			}
		}
		t.noAttemptLost()
		t.verify()
	},
}

var hangingMessages = Scenario{
	Name:    "Relay/HangingMessagesStopNoOthers",
	Promise: "messages that hang until the timeout cost the others of their topic no attempts, and die",
	lanes:   1,
	run: func(t *trial) {
		poison := t.singles("well", 3)
		t.broker.when(ofMessages(poison), hang)
		t.enqueueUnrecorded(poison...)
		t.start(func(c *relay.Config) { c.PublishSize, c.PublishTimeout, c.MaxAttempts = 1, 200*time.Millisecond, 2 })
		t.awaitDead("well", len(poison))
		t.noAttemptLost()
		t.verify()
	},
}

var sickRelay = Scenario{
	Name:    "Relay/SickRelayGivesUpItsLanes",
	Promise: "a relay that cannot publish, at all or to one topic, leaves its lanes to one that can, and spends no attempts",
	lanes:   2,
	run: func(t *trial) {
		for _, topics := range [][]string{{"near", "far"}, {"far"}} {
			name := fmt.Sprint("relay-", t.serial+1)
			t.broker.when(anyMessage, func(c *call) error {
				if c.relay == name && slices.Contains(topics, c.message.Topic) {
					return relay.Unavailable(errAway)
				}
				return acceptIt(c)
			})
			// The failing relay's leases never expire, and traffic keeps its lanes busy.
			config := func(c *relay.Config) { c.Turn, c.MaxAttempts = 50*time.Millisecond, 1 }
			sick := t.start(config)
			t.enqueueAll(t.singles("far", 20)...)
			t.await("the sick relay to fail", func() bool { return len(eventsOf[relay.BreakerOpened](sick)) > 0 })
			well, before := t.start(config), t.broker.count()
			for far := t.singles("far", 20); len(far) > 0; far = far[1:] {
				t.enqueueAll(far[0])
				t.await("the other relay to publish what the sick one cannot", func() bool {
					if t.broker.count()-before < 5000 {
						t.enqueueAll(t.singles("near", 2)...)
					}
					return t.broker.count(far[0].ID) > 0
				})
			}
			if t.broker.count()-before >= 5000 {
				t.error("the sick relay gave up its lanes only when they were idle")
			}
			t.awaitDelivered()
			sick.stop()
			well.stop()
		}
		t.noAttemptLost()
		t.verify()
		t.noDuplicates()
	},
}

// singles returns n messages of a topic, each with a key of its own.
func (t *trial) singles(topic string, n int) []outbox.Message {
	all := make([]outbox.Message, n)
	for i := range all {
		all[i] = t.message(fmt.Sprint("single-", t.rand.Uint64()))
		all[i].Topic = topic
	}
	return all
}

// ofMessages returns a match that selects the given messages.
func ofMessages(all []outbox.Message) match {
	return func(m *relay.Message) bool {
		return slices.ContainsFunc(all, func(other outbox.Message) bool { return other.ID == m.ID })
	}
}

// passes enqueues a healthy message of a topic and waits until it is published.
func (t *trial) passes(topic, beside string) {
	m := t.singles(topic, 1)[0]
	t.enqueueAll(m)
	t.await("a healthy message to be published beside "+beside, func() bool { return t.broker.count(m.ID) > 0 })
}

// awaitDead keeps a topic busy until n messages are dead.
func (t *trial) awaitDead(topic string, n int) {
	const most = 3000 // a limit on the healthy messages; a few dozen usually suffice
	for sent := 0; t.stats().Dead < int64(n); sent++ {
		if sent == most {
			t.fail("%d of %d failing messages are dead after %d others of their topic got through", t.stats().Dead, n, most)
		}
		t.passes(topic, "failing ones")
		backoff.Sleep(t.ctx, 10*time.Millisecond)
	}
}
