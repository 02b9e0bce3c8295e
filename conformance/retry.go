package conformance

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// retryScenarios: cover failed messages and those they block.
var retryScenarios = []Scenario{
	{
		Name:    "Relay/UnknownOutcomeRetriesSameID",
		Promise: "a message that the broker accepted, but whose answer was lost, is published again under the same id, before any newer one of its key",
		run:     unknownOutcome,
	},
	{
		Name:    "Relay/MarkNeverPrecedesAck",
		Promise: "no message is settled as published before the broker acknowledges it",
		run:     markNeverPrecedesAck,
	},
	{
		Name:    "Relay/KilledInMidPublish",
		Promise: "another relay delivers the messages of one killed while publishing, or while settling a partly failed batch",
		Needs:   []Need{Children},
		run:     killedInMidPublish,
	},
	{
		Name: "Relay/PoisonIsolated",
		Promise: "an undeliverable message blocks only its key, is dead with a reason after MaxAttempts, and can be " +
			"requeued under the same id",
		run: poisonIsolated,
	},
	{
		Name:    "Relay/DeadLetsItsKeyPass",
		Promise: "with OnDead PassKey a dead message holds nothing back, and a requeue brings it back",
		run:     deadLetsItsKeyPass,
	},
	{
		Name:    "Relay/PoisonAheadIsPassed",
		Promise: "a hundred undeliverable messages at the head of the only lane neither block the rest nor make the relay spin",
		lanes:   1,
		run:     poisonAhead,
	},
	{
		Name:    "Relay/BadRouteParksAlone",
		Promise: "a topic without a route, or one whose publisher panics, parks its own messages; all others of the batch are sent",
		lanes:   1,
		run:     badRoute,
	},
	{
		Name:    "Relay/CorruptHeadersParkAlone",
		Promise: "a row with undecodable headers becomes dead; the rest of its batch is sent",
		lanes:   1,
		run:     corruptHeaders,
	},
	{
		Name:    "Relay/BackoffGrowsWithJitter",
		Promise: "the delay before the next attempt is random below a ceiling that doubles up to its cap, and no attempt comes before it has passed",
		run:     backoffGrows,
	},
	{
		Name:    "Relay/BackoffSurvivesRestart",
		Promise: "a delay is counted from the failure, whatever relay makes the next attempt",
		run:     backoffSurvivesRestart,
	},
	{
		Name:    "Relay/RetriesFollowOneSchedule",
		Promise: "with three relays a failing message is tried as often, and as far apart, as with one",
		lanes:   4,
		run:     retriesFollowOneSchedule,
	},
	{
		Name:    "Relay/BackoffCountsFromFailure",
		Promise: "the delay is counted from the failure, not from the end of the batch that it happened in",
		lanes:   1,
		run:     backoffCountsFromFailure,
	},
}

var errRefused = errors.New("broker: not this message")

// noneWentBack checks that no message was accepted after a newer one of its key. This
// is stricter than first-publish order, and holds only if no relay dies.
func (t *trial) noneWentBack() {
	took, _ := t.broker.history()
	newest := make(map[string]int64)
	for i := range took {
		a := &took[i]
		if a.keyed && a.revision < newest[a.key] {
			t.error("revision %d of key %.40q was published after revision %d", a.revision, a.key, newest[a.key])
		}
		newest[a.key] = max(newest[a.key], a.revision)
	}
}

// dice returns a random source for the broker's goroutines.
func (t *trial) dice(name string) func(n int) int {
	var mu sync.Mutex
	r := source(t.target.Seed, name)
	return func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return r.IntN(n)
	}
}

func unknownOutcome(t *trial) {
	dice := t.dice("answers")
	lost := t.broker.when(anyMessage, func(c *call) error {
		if c.message.Attempt < 4 && dice(3) == 0 {
			return loseAnswer(c)
		}
		return acceptIt(c)
	})
	t.startMany(2)
	t.produce(load{messages: t.size(2000, 300), keys: 30, unkeyed: 10})
	t.settleDown()
	t.noneWentBack()
	if t.judge().explained == 0 {
		t.error("of %d messages none was published again, though answers were lost", lost.seen())
	}
}

func markNeverPrecedesAck(t *trial) {
	// Acknowledged messages by seq, which is how a settle names them.
	var mu sync.Mutex
	told := make(map[int64]bool)
	dice := t.dice("answers")
	t.broker.when(anyMessage, func(c *call) error {
		switch n := dice(10); {
		case n == 0:
			return loseAnswer(c)
		case n == 1:
			return errRefused
		case n == 2 && c.message.HasKey():
			return relay.Permanent(errRefused)
		default:
			c.accept()
			mu.Lock()
			defer mu.Unlock()
			told[c.message.Seq] = true
			return nil
		}
	})
	var marked atomic.Int64
	d := hooked(t.target.Dialect, hooks{before: func(_ context.Context, o op) error {
		mu.Lock()
		defer mu.Unlock()
		for _, row := range o.settlement.Published {
			marked.Add(1)
			if !told[row.Place] {
				t.error("a settle names seq %d as published, which the broker has not taken", row.Place)
			}
		}
		return nil
	}})
	for range 2 {
		t.startWith(relayWith{dialect: d})
	}
	t.produce(load{messages: t.size(2000, 300), keys: 30, unkeyed: 5})
	t.awaitRevived()
	t.settleDown()
	if marked.Load() == 0 {
		t.fail("no settle was seen")
	}
}

func killedInMidPublish(t *trial) {
	// The broker takes some, refuses some and does not answer for others until
	// the relay is gone.
	total := 0
	for _, at := range []point{nowhere, atPublished, inSettle, atSettled} {
		t.produce(load{messages: 60, keys: 20, perTx: 20, unkeyed: 5})
		total += 60
		stuck := t.gate()
		bad := t.broker.when(anyMessage, func(c *call) error {
			switch {
			case c.message.Payload[0]%4 == 0:
				return errRefused
			case at == nowhere && c.message.Payload[0]%4 == 1:
				stuck.pass(c.ctx)
				return loseAnswer(c)
			case at == nowhere && c.message.Payload[0]%4 == 2:
				c.accept()
				stuck.pass(c.ctx)
				return c.ctx.Err()
			}
			return acceptIt(c)
		})
		victim := t.spawn(childWith{stopAt: at, config: func(c *relay.Config) {
			c.PublishSize, c.RetryMin, c.RetryMax = 1, distantRetry, distantRetry
		}})
		if at == nowhere {
			t.await("the relay to wait for the broker", func() bool { return stuck.waiting() > 0 })
		} else {
			victim.awaitStop()
		}
		victim.kill()
		before := t.broker.distinct()
		s := t.stats()
		if left := s.Ready + s.Scheduled + s.Retry + s.Held + s.Dead; left < int64(total-before) {
			t.error("killed (%s): %d messages are left in the tables, though %d of %d were not accepted", at, left, total-before, total)
		}
		bad.remove()
		stuck.open()
		next := t.start()
		t.await("the messages to be published", func() bool {
			_, err := t.operator.Requeue(t.ctx, outbox.Filter{All: true, States: []string{outbox.Retry}}, 0)
			t.must(err, "make retries due")
			return t.allPublished()
		})
		t.awaitEmpty()
		next.stop()
	}
	t.verify()
}

// distinct is how many different messages were accepted.
func (b *broker) distinct() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.times)
}

func poisonIsolated(t *trial) {
	poison := t.enqueue("poison", 4)
	lone, permanent := t.message(""), t.message("permanent")
	t.enqueueAll(lone, permanent)
	never := t.broker.when(ofID(poison[0].ID, lone.ID), refuse(errRefused))
	no := t.broker.when(ofID(permanent.ID), refuse(relay.Permanent(errRefused)))
	const attempts = 3
	t.startMany(2, func(c *relay.Config) { c.MaxAttempts = attempts })
	const others = 300
	t.produce(load{messages: others, keys: 30, unkeyed: 5})
	t.await("the others to be published", func() bool { return t.broker.count() == others })
	t.await("what cannot be delivered to be dead", func() bool { return t.stats().Dead == 3 })
	t.await("everything else to be settled", func() bool { s := t.stats(); return s.Ready == 0 && s.Held == 3 })

	for _, want := range []struct {
		m        outbox.Message
		attempts int
		blocking bool
	}{{poison[0], attempts, true}, {lone, attempts, false}, {permanent, 1, true}} {
		list := t.parked(outbox.Filter{IDs: []uuid.UUID{want.m.ID}})
		if len(list) != 1 {
			t.fail("%d parked messages have the id of the one that cannot be delivered", len(list))
		}
		p := &list[0]
		if p.State != outbox.Dead || p.Attempts != want.attempts || p.Blocking != want.blocking || p.Reason != errRefused.Error() {
			t.error("the dead message is %s after %d attempts, blocking %v, reason %q; not dead after %d, blocking %v, reason %q",
				p.State, p.Attempts, p.Blocking, p.Reason, want.attempts, want.blocking, errRefused)
		}
		if n := t.broker.tried(want.m.ID); n != want.attempts {
			t.error("the message that cannot be delivered was tried %d times instead of %d", n, want.attempts)
		}
	}
	if n := t.stats().BlockedKeys; n != 2 {
		t.error("%d keys are blocked instead of 2", n)
	}
	// A message that fails again after a requeue shows the new time.
	again := outbox.Filter{IDs: []uuid.UUID{lone.ID}}
	before := t.parked(again)[0].ParkedAt
	_, err := t.operator.Requeue(t.ctx, again, 0)
	t.must(err, "requeue")
	t.await("the requeued message to be dead again, with a new time", func() bool {
		list := t.parked(again)
		return len(list) == 1 && list[0].State == outbox.Dead && list[0].ParkedAt.After(before)
	})
	never.remove()
	no.remove()
	n, err := t.operator.Requeue(t.ctx, outbox.Filter{All: true}, 0)
	t.must(err, "requeue")
	if n != 3 {
		t.error("requeue changed %d of 3 dead messages", n)
	}
	t.settleDown()
	t.noDuplicates()
}

func deadLetsItsKeyPass(t *trial) {
	pass := []outbox.Message{t.message("k"), t.message("k"), t.message("k")}
	bad := t.message("k") // it comes last, though it is enqueued first
	t.enqueueAll(append([]outbox.Message{bad}, pass...)...)
	no := t.broker.when(ofID(bad.ID), refuse(relay.Permanent(errRefused)))
	t.start(func(c *relay.Config) { c.OnDead = relay.PassKey })
	t.await("the dead message to let its key pass", func() bool { return t.broker.count() == len(pass) })
	t.await("the message to be dead", func() bool { s := t.stats(); return s.Dead == 1 && s.Ready+s.Held == 0 })
	if s := t.stats(); s.BlockedKeys != 0 {
		t.error("%d keys are blocked", s.BlockedKeys)
	}
	no.remove()
	n, err := t.operator.Requeue(t.ctx, outbox.Filter{Key: "k"}, 0)
	t.must(err, "requeue")
	if n != 1 {
		t.error("requeue changed %d messages instead of 1", n)
	}
	t.settleDown()
}

// distantRetry is a ceiling for retries that must not come due during a scenario. A delay
// is random between zero and its ceiling, so an hour is not enough.
const distantRetry = 10_000 * time.Hour

func poisonAhead(t *trial) {
	const poison, healthy = 100, 100
	bad := make([]outbox.Message, poison)
	for i := range bad {
		bad[i] = t.message([]string{"", fmt.Sprintf("poison-%d", i)}[i%2])
		bad[i].Topic = "poison"
	}
	t.enqueueAll(bad...)
	t.produce(load{messages: healthy, keys: 10, perTx: healthy, unkeyed: 5})
	no := t.broker.when(ofTopic("poison"), refuse(errRefused))
	const pause = 20 * time.Millisecond
	var polls atomic.Int64
	d := hooked(t.target.Dialect, hooks{before: func(_ context.Context, o op) error {
		if o.name == "poll" {
			polls.Add(1)
		}
		return nil
	}})
	r := t.startWith(relayWith{dialect: d, config: func(c *relay.Config) {
		// The batch is smaller than the run of poison messages, and the delays outlast the
		// test.
		c.Batch, c.RetryMin, c.RetryMax = 20, distantRetry, distantRetry
		c.PollMin, c.PollMax = pause, pause
	}})
	t.await("the messages behind the poison to be published", func() bool { return t.broker.count() == healthy })
	t.await("the poison to be parked", func() bool { s := t.stats(); return s.Ready == 0 && s.Retry == poison })

	// From now on there is nothing to do: polls are a pause apart, and nothing is
	// tried.
	began, before := time.Now(), polls.Load()
	const more = 12
	t.await("some more polls", func() bool { return polls.Load() >= before+more })
	if took, least := time.Since(began), (more-2)*pause*3/4; took < least {
		t.error("with nothing to do %d polls took %v, less than %v", more, took, least)
	}
	if n := no.seen(); n != poison {
		t.error("%d messages were tried %d times before their delays had passed", poison, n)
	}
	no.remove()
	n, err := t.operator.Requeue(t.ctx, outbox.Filter{Topic: "poison", States: []string{outbox.Retry}}, 0)
	t.must(err, "requeue")
	if n != poison {
		t.error("requeue made %d of %d messages due", n, poison)
	}
	t.settleDown()
	if lost := eventsOf[relay.LeaseLost](r); len(lost) > 0 {
		t.error("the lease was lost %d times", len(lost))
	}
}

func badRoute(t *trial) {
	for _, keepsOrder := range []bool{false, true} {
		var bad []outbox.Message
		var others int
		for i := range 40 {
			m := t.message([]string{"", "a", "b", "c"}[i%4])
			if i%8 == 4 { // no key
				m.Topic = []string{"nowhere", "broken"}[i/8%2]
				bad = append(bad, m)
			} else {
				others++
			}
			t.enqueueAll(m)
		}
		before := t.broker.count()
		r := t.startWith(relayWith{
			around: func(p publisher) relay.Publisher {
				routes := relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
					errs := make([]error, len(messages))
					for i := range messages {
						switch messages[i].Topic {
						case "nowhere":
							errs[i] = relay.Permanent(errors.New("there is no route for the topic"))
						case "broken":
							panic("the route is broken")
						default:
							errs[i] = p.Publish(ctx, messages[i:i+1])[0]
						}
					}
					return errs
				})
				if keepsOrder {
					return struct {
						relay.Publisher
						orderKeeper
					}{routes, orderKeeper{}}
				}
				return routes
			},
			config: func(c *relay.Config) {
				c.MaxAttempts = 3
				if keepsOrder {
					c.PublishSize = 1 // a panic is the failure of the whole call
				}
			},
		})
		t.await("the others to be published", func() bool { return t.broker.count() == before+others })
		t.await("the bad ones to be dead", func() bool { s := t.stats(); return s.Dead == int64(len(bad)) && s.Ready+s.Retry == 0 })
		dead := t.parked(outbox.Filter{All: true})
		for i := range dead {
			if dead[i].Topic == "conformance" || dead[i].Reason == "" {
				t.error("a message of topic %q is %s with the reason %q", dead[i].Topic, dead[i].State, dead[i].Reason)
			}
		}
		r.stop()
		_, err := t.operator.Requeue(t.ctx, outbox.Filter{All: true}, 0)
		t.must(err, "requeue")
		repaired := t.start()
		t.await("the bad ones to be published", func() bool { return t.broker.count() == before+others+len(bad) })
		t.awaitEmpty()
		repaired.stop()
	}
	t.settleDown()
	t.noDuplicates()
}

// orderKeeper marks a single-message publisher as keeping order, which it trivially
// does.
type orderKeeper struct{}

// KeepsOrder implements [relay.Orderer].
func (orderKeeper) KeepsOrder() bool { return true }

func corruptHeaders(t *trial) {
	texts := []string{`not JSON`, `{"a":1}`, `["a"]`, `{"a":"b"`, `"a"`, ``}
	t.enqueue("healthy", 3)
	healthy, corrupt, refused := 3, 0, 0
	for i, text := range texts {
		key := fmt.Sprintf("corrupt-%d", i)
		m := t.message(key)
		hash := dialect.KeyHash(key)
		row := dialect.Message{
			ID: m.ID, Lane: dialect.LaneOfKey(hash, t.tables.Lanes), Topic: m.Topic, Type: m.Type, ContentType: m.ContentType,
			Payload: m.Payload, Headers: text, Revision: m.Revision,
		}
		row.Key.V, row.Key.Valid = key, true
		row.KeyHash.V, row.KeyHash.Valid = hash, true
		w := t.begin()
		if err := t.store().Insert(t.ctx, w.tx, []dialect.Message{row}); err != nil {
			refused++ // the engine may reject it
			w.rollBack()
			continue
		}
		w.enqueue(t.message(key))
		w.commit()
		rows, err := t.store().Ready(t.ctx, t.db, 0, 0, dialect.Limit{Rows: 100})
		t.must(err, "read ready")
		if text == "" && rows[len(rows)-2].Headers == "{}" {
			// The engine stores empty text as NULL, which means no headers.
			t.record(committed, m)
			healthy += 2
		} else {
			corrupt++
		}
		t.enqueue("healthy", 3)
		healthy += 3
	}
	t.note("the engine itself refused %d of %d texts", refused, len(texts))
	t.start()
	t.await("the healthy messages to be published", func() bool { return t.broker.count() == healthy })
	t.await("the corrupt rows to be dead", func() bool { s := t.stats(); return s.Ready+s.Retry == 0 && s.Dead == int64(corrupt) })
	for _, p := range t.parked(outbox.Filter{All: true, States: []string{outbox.Dead}}) {
		if p.Attempts != 1 || p.Reason == "" {
			t.error("a corrupt row is dead after %d attempts with the reason %q", p.Attempts, p.Reason)
		}
	}
	n, err := t.operator.Discard(t.ctx, outbox.Filter{All: true}, 0)
	t.must(err, "discard")
	if n != corrupt {
		t.error("%d of %d corrupt rows were discarded", n, corrupt)
	}
	t.settleDown()
	t.noDuplicates()
}

// enqueueUnseen commits messages without adding them to the history yet.
func (t *trial) enqueueUnseen(messages ...outbox.Message) {
	err := t.box.InTx(t.ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := t.box.Enqueue(ctx, tx, messages...)
		return err
	})
	t.must(err, "enqueue %d messages", len(messages))
}

// timetable notes when messages were tried.
type timetable struct {
	mu    sync.Mutex
	tries map[uuid.UUID][]attempt
}

type attempt struct{ began, ended time.Time }

// of wraps a reaction to record its times.
func (tt *timetable) of(react reaction) reaction {
	return func(c *call) error {
		began := time.Now()
		err := react(c)
		tt.mu.Lock()
		defer tt.mu.Unlock()
		if tt.tries == nil {
			tt.tries = make(map[uuid.UUID][]attempt)
		}
		tt.tries[c.message.ID] = append(tt.tries[c.message.ID], attempt{began, time.Now()})
		return err
	}
}

// first returns when the first try of a message began.
func (tt *timetable) first(id uuid.UUID) time.Time {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	return tt.tries[id][0].began
}

// failures returns the number of tries and of distinct messages tried.
func (tt *timetable) failures() (tries, messages int) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	for _, all := range tt.tries {
		tries += len(all)
	}
	return tries, len(tt.tries)
}

// keepsSchedule checks that no attempt came before the delay the relays reported.
func (t *trial) keepsSchedule(tt *timetable, relays ...*process) (checked int) {
	const tolerance = 10 * time.Millisecond
	for _, r := range relays {
		for _, e := range eventsOf[relay.Failed](r) {
			tt.mu.Lock()
			tries := tt.tries[e.ID]
			tt.mu.Unlock()
			if e.Attempt >= len(tries) {
				continue // there was no next one
			}
			checked++
			gap := tries[e.Attempt].began.Sub(tries[e.Attempt-1].ended)
			if gap < e.Delay-tolerance-t.target.Dialect.Capabilities().TimeStep {
				t.error("attempt %d came %v after the failure before it, though the delay was %v", e.Attempt+1, gap, e.Delay)
			}
		}
	}
	return checked
}

func backoffGrows(t *trial) {
	const (
		messages, attempts = 40, 6
		least, most        = 16 * time.Millisecond, 128 * time.Millisecond
	)
	var tt timetable
	t.broker.when(anyMessage, tt.of(refuse(errRefused)))
	for range messages {
		t.enqueueUnseen(t.message(""))
	}
	r := t.start(func(c *relay.Config) { c.MaxAttempts, c.RetryMin, c.RetryMax = attempts, least, most })
	t.await("every message to be dead", func() bool { return t.stats().Dead == messages })
	t.stopRelays()
	if tries, _ := tt.failures(); tries != messages*attempts {
		t.error("%d messages were tried %d times, not %d times each", messages, tries, attempts)
	}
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
	// The true ratio is 8, so 2 is a safe bound with 40 samples.
	if mean[attempts-1] < 2*mean[1] {
		t.error("the mean delay does not grow: %v after the first attempt, %v after the last but one", mean[1], mean[attempts-1])
	}
	if n := t.keepsSchedule(&tt, r); n != messages*(attempts-1) {
		t.error("%d of %d delays could be checked", n, messages*(attempts-1))
	}
}

func backoffSurvivesRestart(t *trial) {
	const messages = 20
	var tt timetable
	t.broker.when(anyMessage, tt.of(refuse(errRefused)))
	t.enqueueAll(t.messages("", messages)...)
	long := func(c *relay.Config) {
		c.RetryMin, c.RetryMax, c.MaxAttempts = time.Second, time.Second, 1000
	}
	first := t.start(long)
	t.await("every message to have failed", func() bool {
		_, failed := tt.failures()
		return failed == messages && t.stats().Ready == 0
	})
	first.stop()
	t.broker.when(anyMessage, tt.of(acceptIt))
	second := t.start(long)
	t.settleDown()
	t.noDuplicates()
	tries, _ := tt.failures()
	if n := t.keepsSchedule(&tt, first, second); n != tries-messages {
		t.error("%d of %d delays could be checked", n, tries-messages)
	}
	took, _ := t.broker.history()
	for i := range took {
		if n := len(tt.tries[took[i].id]); took[i].attempt != n {
			t.error("after the restart attempt %d was counted as number %d", n, took[i].attempt)
		}
	}
}

func retriesFollowOneSchedule(t *trial) {
	const messages, attempts = 8, 6
	var tt timetable
	t.broker.when(ofTopic("failing"), tt.of(refuse(errRefused)))
	for i := range messages {
		m := t.message([]string{"", fmt.Sprintf("failing-%d", i)}[i%2])
		m.Topic = "failing"
		t.enqueueUnseen(m)
	}
	relays := t.startMany(3, func(c *relay.Config) {
		c.MaxAttempts, c.RetryMin, c.RetryMax, c.PollMax = attempts, 100*time.Millisecond, 400*time.Millisecond, 5*time.Millisecond
	})
	t.produce(load{messages: 100, keys: 20}) // so that all have something to do
	t.await("every failing message to be dead", func() bool { return t.stats().Dead == messages })
	t.settleDown()
	if tries, _ := tt.failures(); tries != messages*attempts {
		t.error("%d messages were tried %d times, not %d times each", messages, tries, attempts)
	}
	if n := t.keepsSchedule(&tt, relays...); n != messages*(attempts-1) {
		t.error("%d of %d delays could be checked", n, messages*(attempts-1))
	}
}

func backoffCountsFromFailure(t *trial) {
	// One call at a time: the first message passes, the next ones fail while its settle is
	// held up, and the last is slow.
	const failing = 10
	var tt timetable
	batch := t.messages("", 1+failing+1)
	settling, fail, end := t.gate(), t.gate(), t.gate()
	t.broker.when(anyMessage, after(fail, tt.of(refuse(errRefused))))
	t.broker.when(ofID(batch[0].ID), acceptIt)
	t.broker.when(ofID(batch[len(batch)-1].ID), after(end, acceptIt))
	t.enqueueUnseen(batch...)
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
	list := t.parked(outbox.Filter{All: true})
	told, tolerance := time.Now(), t.step()+10*time.Millisecond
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
}

// messages makes n messages of a key.
func (t *trial) messages(key string, n int) []outbox.Message {
	all := make([]outbox.Message, n)
	for i := range all {
		all[i] = t.message(key)
	}
	return all
}
