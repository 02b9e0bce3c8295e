package conformance

import (
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// outageScenarios: cover full and partial broker outages.
var outageScenarios = []Scenario{
	{
		Name: "Relay/OutageConsumesNoAttempts",
		Promise: "during a broker outage, messages keep their attempts and their order, and the relay pauses between " +
			"probes; afterwards everything is delivered",
		run: outageConsumesNoAttempts,
	},
	{
		Name:    "Relay/OutageOfOneDestination",
		Promise: "while one destination is down, the others flow and its own messages use no attempts",
		run:     outageOfOneDestination,
	},
	{
		Name: "Relay/OutageInMidBatch",
		Promise: "exactly the accepted messages are settled when the broker fails mid-batch, whether the outage outlasts " +
			"the lease or the relay is stopped",
		lanes: 1,
		run:   outageInMidBatch,
	},
	{
		Name:    "Relay/SlowTopicDelaysOnlyItself",
		Promise: "a topic whose publishes time out delays the others only once, by one publish timeout",
		lanes:   1,
		run:     slowTopic,
	},
}

var errAway = errors.New("broker: connection refused")

// noAttemptLost checks that each message was accepted at its first attempt.
func (t *trial) noAttemptLost() {
	took, _ := t.broker.history()
	for i := range took {
		if took[i].attempt != 1 {
			t.error("a message was accepted at attempt %d, though only an outage stood in its way", took[i].attempt)
		}
	}
}

func outageConsumesNoAttempts(t *trial) {
	const messages, probes, mostPause = 200, 30, 80 * time.Millisecond
	away := t.broker.when(anyMessage, refuse(relay.Unavailable(errAway)))
	began := time.Now()
	relays := t.startMany(2, func(c *relay.Config) { c.MaxAttempts, c.BreakerMax, c.Batch = 2, mostPause, 2*messages })
	t.produce(load{messages: messages, keys: 20, unkeyed: 5})
	opened := func() (n int) {
		for _, r := range relays {
			n += len(eventsOf[relay.BreakerOpened](r))
		}
		return n
	}
	t.await("the relays to probe again and again", func() bool { return opened() >= probes })
	// Each relay probes with a ready and a parked message per pause. Beyond that, it tries a
	// message once, and again each time that the outage has grown fourfold.
	tries, probed, took := away.seen(), opened(), time.Since(began)
	if most := 4 * (5 + int(took/(mostPause*3/4))); probed > most {
		t.error("during the outage two relays made %d probes in %v, more than %d", probed, took, most)
	}
	rounds := 2
	for d := 20 * mostPause; d < took; d *= 4 {
		rounds++
	}
	if most := 2*rounds*messages + probed; tries > most {
		t.error("during the outage %d messages were tried %d times, more than %d", messages, tries, most)
	}
	for _, p := range t.parked(outbox.Filter{All: true}) {
		if p.Attempts != 0 || p.State == outbox.Dead {
			t.fail("during the outage a message is %s after %d attempts", p.State, p.Attempts)
		}
	}
	away.remove()
	t.settleDown()
	t.noDuplicates()
	t.noAttemptLost()
	for _, r := range relays {
		if len(eventsOf[relay.LeaseLost](r)) > 0 {
			t.error("a lease was lost during the outage")
		}
	}
}

func outageOfOneDestination(t *trial) {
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
	for _, p := range t.parked(outbox.Filter{All: true}) {
		if p.Attempts != 0 || p.State == outbox.Dead || p.Topic != "away" {
			t.error("during the outage a message of topic %q is %s after %d attempts: %s", p.Topic, p.State, p.Attempts, p.Reason)
		}
	}
	away.remove()
	t.settleDown()
	t.noDuplicates()
	t.noAttemptLost()
}

func outageInMidBatch(t *trial) {
	const taken, all = 10, 100
	// interrupt starts a relay on a batch, and returns when the broker has gone away in it.
	interrupt := func(gone reaction, grace time.Duration) (*process, *rule) {
		away := t.broker.when(anyMessage, gone)
		t.broker.first(taken, anyMessage, acceptIt)
		batch := make([]outbox.Message, all)
		for i := range batch {
			batch[i] = t.message(fmt.Sprintf("key-%d", i))
		}
		t.enqueueAll(batch...)
		r := t.start(func(c *relay.Config) {
			c.Workers, c.Batch, c.PublishConcurrency, c.PublishSize, c.Grace = 1, all, 1, 1, grace
		})
		t.await("the broker to go away in the middle of the batch", func() bool { return away.seen() > 0 })
		return r, away
	}
	awaitSettled := func() {
		t.await("what was accepted to be settled", func() bool { s := t.stats(); return s.Ready+s.Retry <= all-taken })
	}
	// finish checks what the relay has left, and delivers it.
	before := 0
	finish := func(way string, r *process, away *rule) {
		if n := t.broker.count() - before; n != taken {
			t.error("%s: the broker took %d messages instead of %d", way, n, taken)
		}
		r.stop()
		s := t.stats()
		if s.Ready+s.Retry != all-taken || s.Held+s.Dead != 0 {
			t.error("%s: after %d of %d were accepted %d are ready, %d wait for a retry, %d are held, %d dead", way, taken, all, s.Ready, s.Retry, s.Held, s.Dead)
		}
		if s.LanesHeld+s.LanesExpired != 0 {
			t.fail("%s: %d lanes are still leased", way, s.LanesHeld+s.LanesExpired)
		}
		away.remove()
		next := t.start()
		t.awaitPublished()
		t.awaitEmpty()
		next.stop()
		t.noAttemptLost()
		before = t.broker.count()
	}
	unavailable := refuse(relay.Unavailable(errAway))

	r, away := interrupt(unavailable, time.Minute)
	awaitSettled()
	stop, probes := t.expire(t.box, r.name), away.seen()
	t.await("the outage to outlast the lease", func() bool { return away.seen() >= probes+3 })
	stop()
	finish("the broker is away", r, away)

	r, away = interrupt(unavailable, time.Minute)
	r.stop()
	finish("the broker is away and the relay is stopped", r, away)

	// Only the end of the grace period ends the publish. The database then gets a period of its
	// own. If it needs longer, the relay is right to leave its lane, so try a longer period.
	for grace, judged := 200*time.Millisecond, false; !judged; grace *= 5 {
		r, away = interrupt(hang, grace)
		awaitSettled()
		began := time.Now()
		r.stop()
		if judged = time.Since(began) < 2*grace || t.stats().LanesHeld == 0 || grace > t.target.Patience; !judged {
			claims := eventsOf[relay.Claimed](r)
			t.must(t.store().Release(t.ctx, t.db, dialect.Lease{Owner: r.name, Epoch: claims[len(claims)-1].Epoch}), "release")
		}
		finish("the broker does not answer and the relay is stopped", r, away)
	}
	t.verify()
	t.noDuplicates()
}

func slowTopic(t *trial) {
	const rounds, timeout = 12, 300 * time.Millisecond
	hung := t.broker.when(ofTopic("slow"), hang)
	slow := func(n int) []outbox.Message {
		all := make([]outbox.Message, n)
		for i := range all {
			all[i] = t.message([]string{"", fmt.Sprintf("slow-%d-%d", t.broker.count(), i)}[i%2])
			all[i].Topic = "slow"
		}
		return all
	}
	t.enqueueAll(slow(50)...)
	r := t.start(func(c *relay.Config) {
		c.Workers, c.PublishTimeout, c.BreakerMin, c.BreakerMax = 1, timeout, time.Hour, time.Hour
	})
	t.await("the slow topic to hang", func() bool { return hung.seen() > 0 })
	began, first := time.Now(), 0
	for round := range rounds {
		t.enqueueAll(append(slow(2), t.message(""), t.message("healthy"))...)
		t.await("the other topic's messages to be published", func() bool { return t.broker.count() == 2*(round+1) })
		if round == 1 {
			t.await("the slow topic to be set aside", func() bool { return t.stats().Ready == 0 })
			first = hung.seen()
		}
	}
	took := time.Since(began)
	// A topic that is not tried again cannot delay the others again. The first success of another
	// topic brings two probes forward, one ready and one parked.
	if n := hung.seen(); n > first+2 {
		t.error("the slow topic was retried %d times while its breaker should be open", n-first)
	}
	t.note("%d times two messages took %v, with a publish timeout of %v", rounds, took.Round(time.Millisecond), timeout)
	r.stop()
	hung.remove()
	t.start()
	t.await("the slow topic's messages to be published", func() bool {
		_, err := t.operator.Requeue(t.ctx, outbox.Filter{Topic: "slow", States: []string{outbox.Retry}}, 0)
		t.must(err, "requeue")
		return t.allPublished()
	})
	t.settleDown()
}
