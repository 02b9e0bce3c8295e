package conformance

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/relay"
)

var backoffGrows = Scenario{
	Name:    "Relay/BackoffGrowsWithJitter",
	Promise: "the delay before the next attempt is random below a ceiling that doubles up to its cap, and no attempt comes before it has passed",
	run: func(t *trial) {
		const (
			messages, attempts = 40, 6
			least, most        = 16 * time.Millisecond, 128 * time.Millisecond
		)
		var tt timetable
		t.broker.when(anyMessage, tt.of(refuse(errRefused)))
		for range messages {
			t.enqueueUnrecorded(t.message(""))
		}
		r := t.start(func(c *relay.Config) { c.MaxAttempts, c.RetryMin, c.RetryMax = attempts, least, most })
		t.await("every message to be dead", func() bool { return t.stats().Dead == messages })
		t.stopRelays()
		tries, _ := tt.counts()
		t.expect("tries of all failing messages", tries, messages*attempts)
		delays := make([][]time.Duration, attempts)
		for _, e := range eventsOf[relay.Failed](r) {
			delays[e.Attempt] = append(delays[e.Attempt], e.Delay)
		}
		mean := make([]time.Duration, attempts)
		for n := 1; n < attempts; n++ {
			ceiling := min(least<<(n-1), most)
			if len(delays[n]) != messages {
				t.error("attempt %d failed %d times instead of %d", n, len(delays[n]), messages)
				continue
			}
			for _, d := range delays[n] {
				mean[n] += d / messages
			}
			if longest := slices.Max(delays[n]); longest > ceiling+time.Millisecond {
				t.error("after attempt %d a delay was %v, above the ceiling %v", n, longest, ceiling)
			}
			if spread := slices.Max(delays[n]) - slices.Min(delays[n]); spread < ceiling/4 {
				t.error("after attempt %d all %d delays are within %v: there is no jitter", n, messages, spread)
			}
		}
		// The expected ratio of the two means is 8, so 2 is a safe bound with 40 samples.
		if mean[attempts-1] < 2*mean[1] {
			t.error("the mean delay does not grow: %v after the first attempt, %v after the last but one", mean[1], mean[attempts-1])
		}
		t.expect("delays checked", t.keepsSchedule(&tt, r), messages*(attempts-1))
	},
}

var backoffSurvivesRestart = Scenario{
	Name:    "Relay/BackoffSurvivesRestart",
	Promise: "a delay is counted from the failure, whatever relay makes the next attempt",
	run: func(t *trial) {
		const messages = 20
		var tt timetable
		t.broker.when(anyMessage, tt.of(refuse(errRefused)))
		t.enqueueAll(t.messages("", messages)...)
		long := func(c *relay.Config) {
			c.RetryMin, c.RetryMax, c.MaxAttempts = time.Second, time.Second, 1000
		}
		first := t.start(long)
		t.await("every message to have failed", func() bool {
			_, failed := tt.counts()
			return failed == messages && t.stats().Ready == 0
		})
		first.stop()
		t.broker.when(anyMessage, tt.of(acceptIt))
		second := t.start(long)
		t.finishWithoutDuplicates()
		tries, _ := tt.counts()
		t.expect("delays checked", t.keepsSchedule(&tt, first, second), tries-messages)
		took, _ := t.broker.history()
		for i := range took {
			if n := len(tt.tries[took[i].id]); took[i].attempt != n {
				t.error("after the restart attempt %d was counted as number %d", n, took[i].attempt)
			}
		}
	},
}

var retriesFollowOneSchedule = Scenario{
	Name:    "Relay/RetriesFollowOneSchedule",
	Promise: "with three relays a failing message is tried as often, and as far apart, as with one",
	lanes:   4,
	run: func(t *trial) {
		const messages, attempts = 8, 6
		var tt timetable
		t.broker.when(ofTopic("failing"), tt.of(refuse(errRefused)))
		for _, m := range t.mixed("failing", messages) {
			t.enqueueUnrecorded(m)
		}
		relays := t.startMany(3, func(c *relay.Config) {
			c.MaxAttempts, c.RetryMin, c.RetryMax, c.PollMax = attempts, 100*time.Millisecond, 400*time.Millisecond, 5*time.Millisecond
		})
		t.produce(load{messages: 100, keys: 20}) // give all relays some work
		t.await("every failing message to be dead", func() bool { return t.stats().Dead == messages })
		t.finish()
		tries, _ := tt.counts()
		t.expect("tries of all failing messages", tries, messages*attempts)
		t.expect("delays checked", t.keepsSchedule(&tt, relays...), messages*(attempts-1))
	},
}

var backoffCountsFromFailure = Scenario{
	Name:    "Relay/BackoffCountsFromFailure",
	Promise: "the delay is counted from the failure, not from the end of the batch that it happened in",
	lanes:   1,
	run: func(t *trial) {
		// One call at a time: the first message passes, the next ones fail while its settle is
		// held up, and the last is slow.
		const failing = 10
		var tt timetable
		batch := t.messages("", 1+failing+1)
		settling, fail, end := t.gate(), t.gate(), t.gate()
		t.broker.when(anyMessage, after(fail, tt.of(refuse(errRefused))))
		t.broker.when(ofID(batch[0].ID), acceptIt)
		t.broker.when(ofID(batch[len(batch)-1].ID), after(end, acceptIt))
		t.enqueueUnrecorded(batch...)
		var mu sync.Mutex
		stored := make(map[uuid.UUID]time.Duration) // the delays that the relay asks the store for
		d := hooked(t.target.Dialect, hooks{before: func(ctx context.Context, o op) error {
			if len(o.settlement.Published) > 0 {
				settling.pass(ctx)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, f := range o.settlement.Failed {
				stored[f.ID] = f.Delay
			}
			return nil
		}})
		r := t.startWith(relayWith{dialect: d, config: func(c *relay.Config) {
			c.RetryMin, c.RetryMax, c.PublishConcurrency, c.PublishSize = distantRetry, distantRetry, 1, 1
		}})
		t.await("the first message's settle to begin", func() bool { return settling.waiting() > 0 })
		fail.open()
		t.await("the messages before the slow one to fail", func() bool { return end.waiting() > 0 })
		const slow = 100 * time.Millisecond // the least time between a failure and its settle
		t.pass(slow)
		end.open()
		settling.open()
		t.await("the batch to be settled", func() bool { return t.stats().Retry == failing && len(eventsOf[relay.Failed](r)) == failing })
		t.stopRelays()

		delays := make(map[uuid.UUID]time.Duration)
		for _, e := range eventsOf[relay.Failed](r) {
			delays[e.ID] = e.Delay
		}
		list := t.parked(everything)
		told, tolerance := time.Now(), t.resolution()+10*time.Millisecond
		for i := range list {
			p := &list[i]
			delay, ago := delays[p.ID], told.Sub(tt.tries[p.ID][0].ended)
			if stored[p.ID] > max(0, delay-slow) {
				t.error("a delay of %v was stored as %v, though at least %v of it had passed", delay, stored[p.ID], slow)
			}
			if p.DueIn.V < delay-ago-tolerance {
				t.error("a message is due in %v, too early: its delay was %v and it failed %v ago", p.DueIn.V, delay, ago)
			}
			if p.DueIn.V > stored[p.ID]+tolerance {
				t.error("a message is due in %v, too late: it was stored with a delay of %v", p.DueIn.V, stored[p.ID])
			}
		}
		if len(list) != failing {
			t.error("%d of %d messages are parked", len(list), failing)
		}
	},
}

// keepsSchedule checks that no attempt came before the delay the relays reported.
func (t *trial) keepsSchedule(tt *timetable, relays ...*process) (checked int) {
	const tolerance = 10 * time.Millisecond
	for _, e := range eventsOf[relay.Failed](relays...) {
		tt.mu.Lock()
		tries := tt.tries[e.ID]
		tt.mu.Unlock()
		if e.Attempt >= len(tries) {
			continue // no attempt followed this failure
		}
		checked++
		gap := tries[e.Attempt].began.Sub(tries[e.Attempt-1].ended)
		if gap < e.Delay-tolerance-t.resolution() {
			t.error("attempt %d came %v after the failure before it, though the delay was %v", e.Attempt+1, gap, e.Delay)
		}
	}
	return checked
}
