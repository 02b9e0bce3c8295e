package conformance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

var sickMessages = Scenario{
	Name: "Relay/SickMessagesStopNoOthers",
	Promise: "healthy messages pass any number of unavailable ones, ready or parked, also after a restart; " +
		"the unavailable ones keep their attempts, whatever else succeeds",
	lanes: 2,
	run: func(t *trial) {
		const batch, many = 20, 60 // more than one read returns
		config := func(c *relay.Config) { c.Batch, c.MaxAttempts = batch, 2 }
		sick, poison := t.singles("sick", many), t.singles("well", many)
		t.broker.when(ofTopic("sick"), refuse(relay.Unavailable(errAway)))
		refused := t.broker.when(ofMessages(poison), refuse(relay.Unavailable(errAway)))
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
		t.passesRetries("well", refused, 3*many)
		r.stop()
		t.noAttemptSpent()
		t.noAttemptLost()
		t.verify()
	},
}

var hangingMessages = Scenario{
	Name:    "Relay/HangingMessagesStopNoOthers",
	Promise: "messages that hang until the timeout stop no others of their topic, and a broker's timeout costs no attempt",
	lanes:   1,
	run: func(t *trial) {
		poison := t.singles("well", 3)
		hung := t.broker.when(ofMessages(poison), hang)
		t.enqueueUnrecorded(poison...)
		t.start(func(c *relay.Config) { c.PublishSize, c.PublishTimeout, c.MaxAttempts = 1, 200*time.Millisecond, 2 })
		t.passesRetries("well", hung, 3*len(poison))
		t.noAttemptSpent()
		t.noAttemptLost()
		t.verify()
	},
}

var crashingMessage = Scenario{
	Name: "Relay/CrashingMessageDiesAlone",
	Promise: "a message during whose publish the relay dies again and again ends up dead, with that reason; " +
		"the others are published, and lose no attempts",
	lanes: 1,
	run: func(t *trial) {
		const attempts = 2
		killer := t.message("crashing")
		hung := t.broker.when(ofID(killer.ID), hang)
		t.enqueueAll(t.messages("crashing", 2)...)
		t.enqueueUnrecorded(killer)
		t.produce(load{messages: 30, keys: 10, perTx: 10, unkeyed: 5})
		for crashes := 0; ; crashes++ {
			// A crash is free if the message was not yet watched, or not yet alone. Its key's earlier messages may hide it once more.
			if crashes > attempts+3 {
				t.fail("a message has ended %d relays, and MaxAttempts is %d", crashes, attempts)
			}
			r := t.start(func(c *relay.Config) { c.PublishSize, c.MaxAttempts, c.Turn = 1, attempts, longTime })
			t.await("the message to end the relay or to die", func() bool { return hung.seen() > crashes || t.stats().Dead > 0 })
			if hung.seen() == crashes {
				break // the message is dead, and this relay publishes the rest
			}
			r.kill()
			if crashes == 0 && !t.showsOwners() {
				t.omit(gap("the search for a crashing message, since the engine's polls do not set Candidate.Owned",
					"set Candidate.Owned in the engine's polls"))
				return
			}
		}
		if dead := t.parked(outbox.Filter{States: []string{outbox.Dead}}); len(dead) != 1 || dead[0].ID != killer.ID ||
			dead[0].Attempts != attempts || !strings.Contains(dead[0].Reason, "the process ended") {
			t.error("%d messages are dead, the first after %d attempts with the reason %q", len(dead), dead[0].Attempts, dead[0].Reason)
		}
		t.await("the others to be settled", func() bool { s := t.stats(); return s.Ready+s.Retry+s.Held == 0 })
		t.noAttemptLost()
		t.verify()
	},
}

// showsOwners waits until a poll offers the lane of a killed relay, and reports whether the poll says that it has an owner.
func (t *trial) showsOwners() bool {
	var lanes []dialect.Candidate
	t.await("the killed relay's lane to be free", func() bool {
		lanes, _ = t.store().Poll(t.ctx, t.db, "nobody", 1) // an error is tried again
		return len(lanes) > 0
	})
	return lanes[0].Owned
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

// passesRetries publishes healthy messages of a topic until a rule has met n more tries.
func (t *trial) passesRetries(topic string, failing *rule, n int) {
	const most = 3000 // a limit on the healthy messages; a few dozen usually suffice
	for sent, before := 0, failing.seen(); failing.seen() < before+n; sent++ {
		if sent == most {
			t.fail("failing messages had %d of %d tries while %d others of their topic got through", failing.seen()-before, n, most)
		}
		t.passes(topic, "failing ones")
		backoff.Sleep(t.ctx, 10*time.Millisecond)
	}
}

// noAttemptSpent checks that no parked message has spent an attempt.
func (t *trial) noAttemptSpent() {
	for _, p := range t.parked(everything) {
		if p.Attempts != 0 || p.State == outbox.Dead {
			t.fail("a message that met only an outage is %s after %d attempts", p.State, p.Attempts)
		}
	}
}
