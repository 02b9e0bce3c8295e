package conformance

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var publishedOnce = Scenario{
	Name:    "Relay/PublishedOnceWithoutFaults",
	Promise: "with four relays and no fault every committed message is published exactly once",
	run: func(t *trial) {
		t.produce(load{messages: t.size(50_000, 2_000), keys: t.size(1_000, 100), perTx: 500, unkeyed: 20, rollBack: 0.05})
		t.startMany(4)
		t.finishWithoutDuplicates()
	},
}

var outageInMidBatch = Scenario{
	Name: "Relay/OutageInMidBatch",
	Promise: "exactly the accepted messages are settled when the broker fails mid-batch, whether the outage outlasts " +
		"the lease or the relay is stopped",
	lanes: 1,
	run: func(t *trial) {
		const taken, all = 10, 100
		// interrupt starts a relay on a batch, and returns when the broker fails in the middle of it.
		interrupt := func(gone reaction, grace time.Duration) (*process, *rule) {
			away := t.broker.when(anyMessage, gone)
			t.broker.first(taken, anyMessage, acceptIt)
			t.enqueueAll(t.spread(all, inTurn(all))...)
			r := t.start(func(c *relay.Config) {
				c.Workers, c.Batch, c.PublishConcurrency, c.PublishSize, c.Grace = 1, all, 1, 1, grace
			})
			t.await("the broker to go away in the middle of the batch", func() bool { return away.seen() > 0 })
			return r, away
		}
		awaitSettled := func() {
			t.await("what was accepted to be settled", func() bool { s := t.stats(); return s.Ready+s.Retry <= all-taken })
		}
		// finish stops the relay, checks the messages that it left, and delivers them.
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
			t.deliver()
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

		// The publish hangs until the grace period ends. The relay then has a second grace period for its database
		// writes. If they take longer, the relay correctly keeps its lease, so try again with a longer period.
		for grace, judged := 200*time.Millisecond, false; !judged; grace *= 5 {
			r, away = interrupt(hang, grace)
			awaitSettled()
			began := time.Now()
			r.stop()
			judged = time.Since(began) < 2*grace || t.stats().LanesHeld == 0 || grace > t.target.Patience
			if !judged {
				claims := eventsOf[relay.Claimed](r)
				t.release(dialect.Lease{Owner: r.name, Epoch: claims[len(claims)-1].Epoch})
			}
			finish("the broker does not answer and the relay is stopped", r, away)
		}
		t.verify()
		t.noDuplicates()
	},
}

var gracefulStop = Scenario{
	Name:    "Relay/GracefulStop",
	Promise: "a relay that is stopped in the middle of a batch publishes nothing more, settles what is accepted, and frees its lanes at once",
	run: func(t *trial) {
		const messages, workers, calls = 200, 2, 4
		t.enqueueAll(t.messages("", messages)...)
		hold := t.gate()
		held := t.broker.when(anyMessage, after(hold, acceptIt))
		r := t.start(func(c *relay.Config) {
			c.Workers, c.PublishConcurrency, c.PublishSize, c.Grace, c.PublishTimeout = workers, calls, 1, time.Minute, time.Minute
		})
		t.await("the maximum number of publishes to be in flight", func() bool { return hold.waiting() == workers*calls })
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			r.stop()
		}()
		t.await("the relay to take note of the stop", func() bool { return len(eventsOf[relay.Stopping](r)) > 0 })
		hold.open()
		t.await("the relay to stop", func() bool { return closed(stopped) })
		if n := held.seen(); n != workers*calls {
			t.error("%d messages were published, and %d were under way when the relay was stopped", n, workers*calls)
		}
		if s := t.stats(); s.Ready != messages-workers*calls || s.Retry+s.Held+s.Dead != 0 {
			t.error("after the stop %d messages are ready and %d wait for a retry, though %d of %d were accepted", s.Ready, s.Retry, workers*calls, messages)
		} else if s.LanesHeld+s.LanesExpired != 0 {
			t.error("after the stop %d lanes are leased and %d expired", s.LanesHeld, s.LanesExpired)
		}

		// Stop a relay during a claim that succeeds. It must still release the lane.
		var claiming *process
		started := make(chan struct{})
		d := hooked(t.target.Dialect, hooks{after: func(ctx context.Context, o op, ok bool, err error) error {
			if o.name != "claim" || !ok || err != nil {
				return err
			}
			<-started
			claiming.cancel()
			return ctx.Err() // as a driver does when its context ends mid-call
		}})
		claiming = t.startWith(relayWith{dialect: d})
		close(started)
		t.await("a relay to be stopped while it claims", claiming.ended)
		if s := t.stats(); s.LanesHeld+s.LanesExpired != 0 {
			t.error("after a stop in the middle of a claim %d lanes are leased and %d expired", s.LanesHeld, s.LanesExpired)
		}
		t.start()
		t.finishWithoutDuplicates()
	},
}
