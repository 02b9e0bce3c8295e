package conformance

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var slowScenarios = []Scenario{
	{
		Name:    "Relay/SlowPublishDelaysOnlyItsKey",
		Promise: "while a publish is under way, its key waits, and other keys of its lane are published, retried and settled",
		lanes:   4, run: slowPublish,
	},
	{
		Name:    "Relay/KilledBesideSlowPublish",
		Promise: "a relay that is killed while it works past a slow publish loses nothing and keeps each key in order",
		Needs:   []Need{Children}, lanes: 1, run: killedBesideSlow,
	},
}

// unhurried gives each message a call of its own, in small batches.
func unhurried(c *relay.Config) { c.PublishSize, c.Batch = 1, 40 }

// slowRun enqueues n messages of a new key in a lane. The first waits at the gate.
func (t *trial) slowRun(g *gate, lane, n int) []outbox.Message {
	key := ""
	for key == "" || dialect.LaneOfKey(dialect.KeyHash(key), t.tables.Lanes) != lane {
		key = fmt.Sprint("slow-", t.rand.Uint64())
	}
	run := make([]outbox.Message, n)
	for i := range run {
		run[i] = t.message(key)
	}
	t.broker.when(ofID(run[0].ID), after(g, acceptIt))
	t.enqueueAll(run...)
	return run
}

func slowPublish(t *trial) {
	// There are more slow lanes than workers, and each slow key fills more than a batch.
	const perKey, others = 50, 60
	slow := t.gate()
	var runs [][]outbox.Message
	for lane := range t.tables.Lanes {
		runs = append(runs, t.slowRun(slow, lane, perKey))
	}
	t.start(unhurried)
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
	t.settleDown()
}

func killedBesideSlow(t *trial) {
	for _, at := range []point{atReadPast, atPublished, inSettle, atSettled} {
		slow := t.gate()
		t.slowRun(slow, 0, 25)
		victim := t.spawn(childWith{stopAt: at, config: unhurried})
		t.await("the slow publish to begin", func() bool { return slow.waiting() > 0 })
		// One transaction: on some engines, a relay stopped in its settle blocks writers.
		others := make([]outbox.Message, 20)
		for i := range others {
			others[i] = t.message(fmt.Sprint("key-", i%5))
		}
		t.broker.first(1, ofID(others[5].ID), refuse(errRefused))
		t.enqueueAll(others...)
		victim.awaitStop()
		victim.kill()
		slow.open()
		t.takeOver()
	}
	t.verify()
}
