package conformance

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var outageConsumesNoAttempts = Scenario{
	Name: "Relay/OutageConsumesNoAttempts",
	Promise: "during a broker outage, messages keep their attempts and their order, and the relay pauses between " +
		"probes; afterwards everything is delivered",
	run: func(t *trial) {
		const messages, probes, breakerMax = 200, 30, 80 * time.Millisecond
		away := t.broker.when(anyMessage, refuse(relay.Unavailable(errAway)))
		began := time.Now()
		relays := t.startMany(2, func(c *relay.Config) { c.MaxAttempts, c.BreakerMax, c.Batch = 2, breakerMax, 2*messages })
		t.produce(load{messages: messages, keys: 20, unkeyed: 5})
		opened := func() int { return len(eventsOf[relay.BreakerOpened](relays...)) }
		t.await("the relays to probe again and again", func() bool { return opened() >= probes })
		// After each backoff, a relay probes with one retry. It also tries each message when it is new, when
		// the relay meets the outage, and each time the outage's duration quadruples.
		tries, probed, took := away.seen(), opened(), time.Since(began)
		if most := 2 * (5 + int(took/(breakerMax*3/4))); probed > most {
			t.error("during the outage two relays made %d probes in %v, more than %d", probed, took, most)
		}
		rounds := 2
		for d := 20 * breakerMax; d < took; d *= 4 {
			rounds++
		}
		if most := 2*rounds*messages + probed; tries > most {
			t.error("during the outage %d messages were tried %d times, more than %d", messages, tries, most)
		}
		t.noAttemptSpent()
		away.remove()
		t.finishWithoutDuplicates()
		t.noAttemptLost()
		t.noLeaseLost(relays...)
	},
}

var outageOfOneDestination = Scenario{
	Name:    "Relay/OutageOfOneDestination",
	Promise: "while one destination is down, the others flow and its own messages use no attempts",
	run: func(t *trial) {
		const messages = 200
		away := t.broker.when(ofTopic("away"), refuse(relay.Unavailable(errAway)))
		r := t.startWith(relayWith{
			around: func(p publisher) relay.Publisher { return byTopic{p} },
			config: func(c *relay.Config) { c.MaxAttempts = 2 },
		})
		t.produce(load{messages: messages, keys: 20, topics: []string{"here", "away"}})
		t.await("what goes elsewhere to be published", func() bool {
			s := t.stats()
			return t.broker.count() > 0 && s.Ready == 0 && int64(t.broker.count())+s.Retry+s.Held+s.Dead == messages
		})
		t.await("the destination to be probed again and again", func() bool { return len(eventsOf[relay.BreakerOpened](r)) >= 5 })
		for _, p := range t.parked(everything) {
			if p.Attempts != 0 || p.State == outbox.Dead || p.Topic != "away" {
				t.error("during the outage a message of topic %q is %s after %d attempts: %s", p.Topic, p.State, p.Attempts, p.Reason)
			}
		}
		away.remove()
		t.finishWithoutDuplicates()
		t.noAttemptLost()
	},
}

var slowTopic = Scenario{
	Name:    "Relay/SlowTopicDelaysOnlyItself",
	Promise: "a topic whose publishes time out does not stop the others, and its retries pause",
	lanes:   1,
	run: func(t *trial) {
		const rounds, timeout = 12, 300 * time.Millisecond
		hung := t.broker.when(ofTopic("slow"), hang)
		t.enqueueAll(t.mixed("slow", 50)...)
		r := t.start(func(c *relay.Config) {
			c.Workers, c.PublishTimeout, c.BreakerMin, c.BreakerMax = 1, timeout, time.Hour, time.Hour
		})
		t.await("the slow topic to hang", func() bool { return hung.seen() > 0 })
		began := time.Now()
		for round := range rounds {
			t.enqueueAll(append(t.mixed("slow", 2), t.message(""), t.message("healthy"))...)
			t.await("the other topic's messages to be published", func() bool { return t.broker.count() == 2*(round+1) })
		}
		took := time.Since(began)
		t.await("the slow topic's retries to pause", func() bool { return len(eventsOf[relay.BreakerOpened](r)) > 0 })
		t.noAttemptSpent()
		t.note("%d times two messages took %v, with a publish timeout of %v", rounds, took.Round(time.Millisecond), timeout)
		r.stop()
		hung.remove()
		t.start()
		t.requeueUntilPublished(outbox.Filter{Topic: "slow", States: []string{outbox.Retry}})
		t.finish()
	},
}

var slowPublish = Scenario{
	Name:    "Relay/SlowPublishDelaysOnlyItsKey",
	Promise: "while a publish is under way, its key waits, and other keys of its lane are published, retried and settled",
	lanes:   4,
	run: func(t *trial) {
		// There are more slow lanes than workers, and each slow key fills more than a batch.
		const perKey, others = 50, 60
		slow := t.gate()
		var runs [][]outbox.Message
		for lane := range t.tables.Lanes {
			runs = append(runs, t.slowRun(slow, lane, perKey))
		}
		t.start(oneByOne)
		t.await("a slow publish in every lane", func() bool { return slow.waiting() == len(runs) })

		retried, delayed := t.message("retried"), t.message("")
		delayed.Delay = 50 * time.Millisecond
		t.broker.first(2, ofID(retried.ID), refuse(errRefused))
		t.enqueueAll(retried, delayed)
		t.produce(load{messages: others, keys: 20, perTx: 10, unkeyed: 5})
		t.await("the other keys to be published", func() bool { return t.broker.count() >= others+2 })
		t.await("the other keys to be settled", func() bool {
			s := t.stats()
			return s.Ready+s.Retry+s.Scheduled <= int64(len(runs)*perKey)
		})
		for _, run := range runs {
			if first, second := t.broker.tried(run[0].ID), t.broker.tried(run[1].ID); first != 1 || second != 0 {
				t.error("a slow message was tried %d times and its successor %d times, want 1 and 0", first, second)
			}
		}
		slow.open()
		t.finish()
	},
}

// oneByOne configures a relay to read small batches and publish one message per call.
func oneByOne(c *relay.Config) { c.PublishSize, c.Batch = 1, 40 }

// slowRun enqueues n messages of a new key in a lane. The first one's publish waits for the gate.
func (t *trial) slowRun(g *gate, lane, n int) []outbox.Message {
	key := ""
	for key == "" || dialect.LaneOfKey(dialect.KeyHash(key), t.tables.Lanes) != lane {
		key = fmt.Sprint("slow-", t.rand.Uint64())
	}
	run := t.messages(key, n)
	t.broker.when(ofID(run[0].ID), after(g, acceptIt))
	t.enqueueAll(run...)
	return run
}
