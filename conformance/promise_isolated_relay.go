package conformance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var poisonIsolated = Scenario{
	Name: "Relay/PoisonIsolated",
	Promise: "an undeliverable message blocks only its key, is dead with a reason after MaxAttempts, and can be " +
		"requeued under the same id",
	run: func(t *trial) {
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
			list := t.parked(withIDs(want.m.ID))
			if len(list) != 1 {
				t.fail("%d parked messages have the id of the undeliverable one, want 1", len(list))
			}
			p := &list[0]
			if p.State != outbox.Dead || p.Attempts != want.attempts || p.Blocking != want.blocking || p.Reason != errRefused.Error() {
				t.error("the dead message is %s after %d attempts, blocking %v, reason %q; want dead after %d, blocking %v, reason %q",
					p.State, p.Attempts, p.Blocking, p.Reason, want.attempts, want.blocking, errRefused)
			}
			t.expect("tries of an undeliverable message", t.broker.tried(want.m.ID), want.attempts)
		}
		t.expect("blocked keys", int(t.stats().BlockedKeys), 2)
		// A message that fails again after a requeue must show the time of the new failure.
		again := withIDs(lone.ID)
		before := t.parked(again)[0].ParkedAt
		t.requeue(again)
		t.await("the requeued message to be dead again, with a new time", func() bool {
			list := t.parked(again)
			return len(list) == 1 && list[0].State == outbox.Dead && list[0].ParkedAt.After(before)
		})
		never.remove()
		no.remove()
		t.expect("dead messages requeued", t.requeue(everything), 3)
		t.finishWithoutDuplicates()
	},
}

var poisonAhead = Scenario{
	Name:    "Relay/PoisonAheadIsPassed",
	Promise: "a hundred undeliverable messages at the head of the only lane neither block the rest nor make the relay spin",
	lanes:   1,
	run: func(t *trial) {
		const poison, healthy = 100, 100
		t.enqueueAll(t.mixed("poison", poison)...)
		t.produce(load{messages: healthy, keys: 10, perTx: healthy, unkeyed: 5})
		no := t.broker.when(ofTopic("poison"), refuse(errRefused))
		const interval = 20 * time.Millisecond
		d, polls := counted(t.target.Dialect, "poll")
		r := t.startWith(relayWith{dialect: d, config: func(c *relay.Config) {
			// The batch is smaller than the run of poison messages, and the delays outlast the
			// test.
			c.Batch, c.RetryMin, c.RetryMax = 20, distantRetry, distantRetry
			c.PollMin, c.PollMax = interval, interval
		}})
		t.await("the messages behind the poison to be published", func() bool { return t.broker.count() == healthy })
		t.await("the poison to be parked", func() bool { s := t.stats(); return s.Ready == 0 && s.Retry == poison })

		// From now on the relay has nothing to do. It must wait between polls and try no message.
		began, before := time.Now(), polls.Load()
		const more = 12
		t.await("some more polls", func() bool { return polls.Load() >= before+more })
		if took, least := time.Since(began), (more-2)*interval*3/4; took < least {
			t.error("with nothing to do %d polls took %v, less than %v", more, took, least)
		}
		if n := no.seen(); n != poison {
			t.error("%d messages were tried %d times before their delays had passed", poison, n)
		}
		no.remove()
		t.expect("retries requeued", t.requeue(outbox.Filter{Topic: "poison", States: []string{outbox.Retry}}), poison)
		t.finish()
		t.noLeaseLost(r)
	},
}

var badRoute = Scenario{
	Name:    "Relay/BadRouteParksAlone",
	Promise: "a topic without a route, or one whose publisher panics, parks its own messages; all others of the batch are sent",
	lanes:   1,
	run: func(t *trial) {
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
						c.PublishSize = 1 // a panic fails the whole call
					}
				},
			})
			t.await("the others to be published", func() bool { return t.broker.count() == before+others })
			t.await("the bad ones to be dead", func() bool { s := t.stats(); return s.Dead == int64(len(bad)) && s.Ready+s.Retry == 0 })
			dead := t.parked(everything)
			for i := range dead {
				if dead[i].Topic == "conformance" || dead[i].Reason == "" {
					t.error("a message of topic %q is %s with the reason %q; want only the bad topics parked, with a reason", dead[i].Topic, dead[i].State, dead[i].Reason)
				}
			}
			r.stop()
			t.requeue(everything)
			repaired := t.start()
			t.await("the bad ones to be published", func() bool { return t.broker.count() == before+others+len(bad) })
			t.awaitEmpty()
			repaired.stop()
		}
		t.finishWithoutDuplicates()
	},
}

// orderKeeper marks a single-message publisher as keeping order, which it trivially
// does.
type orderKeeper struct{}

// KeepsOrder implements [relay.Orderer].
func (orderKeeper) KeepsOrder() bool { return true }

var corruptHeaders = Scenario{
	Name:    "Relay/CorruptHeadersParkAlone",
	Promise: "a row with undecodable headers becomes dead; the rest of its batch is sent",
	lanes:   1,
	run: func(t *trial) {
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
			rows := t.ready()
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
				t.error("a corrupt row is dead after %d attempts with the reason %q, want 1 attempt and a reason", p.Attempts, p.Reason)
			}
		}
		t.expect("corrupt rows discarded", t.discard(everything), corrupt)
		t.finishWithoutDuplicates()
	},
}
