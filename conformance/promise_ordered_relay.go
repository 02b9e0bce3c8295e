package conformance

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

var orderPerKey = Scenario{
	Name:    "Relay/OrderPerKeyWithManyRelays",
	Promise: "with four relays and active producers, each key's messages are first published in revision order, one at a time",
	run: func(t *trial) {
		// Start two relays that publish one message of a key at a time, and two that leave the order to
		// their publisher.
		relays := t.startMany(2)
		for range 2 {
			relays = append(relays, t.startWith(relayWith{around: func(p publisher) relay.Publisher { return orderly{p} }}))
		}
		t.produce(load{messages: t.size(20_000, 2_000), keys: t.size(500, 50), perTx: 100, rollBack: 0.05})
		t.finishWithoutDuplicates()
		busy := 0
		for _, r := range relays {
			for _, e := range eventsOf[relay.Settled](r) {
				if e.Published > 0 {
					busy++
					break
				}
			}
		}
		t.note("%d of %d relays published", busy, len(relays))
		if busy < 2 {
			t.omit(gap("one relay published all messages, so the order across relays was not judged", toLoadFully))
		}
	},
}

var laneMoves = Scenario{
	Name:    "Relay/LaneMovesInMidBatch",
	Promise: "when a lane's ownership moves in the middle of a batch, the order of first publishes holds within each key, even when the first owner's last publish comes late",
	lanes:   1,
	run: func(t *trial) {
		for round := range t.size(3, 2) {
			// A key's third message reaches the broker late, after the next owner has published
			// it.
			keys := []string{"a", "b", "c", "d"}
			var stuck uuid.UUID
			for n := range 6 {
				for _, key := range keys {
					m := t.message(key)
					if n == 2 && key == keys[round%len(keys)] {
						stuck = m.ID
					}
					t.enqueueAll(m)
				}
			}
			var cut atomic.Bool       // set while the first owner cannot reach the database
			var unsettled atomic.Bool // set if it tried to settle during that time
			d := hooked(t.target.Dialect, hooks{before: func(_ context.Context, o op) error {
				if cut.Load() && (o.name == "claim" || o.name == "extend" || o.name == "settle") {
					unsettled.CompareAndSwap(false, o.name == "settle")
					return inject(dialect.Transient, "no connection")
				}
				return nil
			}})
			var last atomic.Int64 // the broker's count just after the late publish
			t.broker.first(1, ofID(stuck), func(c *call) error {
				cut.Store(true)
				<-c.ctx.Done()
				// The relay abandons the publish after a second.
				for t.broker.count(stuck) == 0 && t.ctx.Err() == nil {
					backoff.Sleep(t.ctx, poll)
				}
				c.accept()
				last.Store(int64(t.broker.count()))
				return nil // report success, though the relay has given up
			})
			old := t.startWith(relayWith{dialect: d, config: func(c *relay.Config) { c.Workers, c.Lease = 1, leaseTime }})
			t.await("the first owner to lose the database in the middle of a batch", cut.Load)
			next := t.start()
			t.awaitPublished()
			t.await("the lane to be empty", func() bool { return t.stats().Ready == 0 })
			cut.Store(false)
			if unsettled.Load() {
				t.await("the first owner to find its lease lost", func() bool { return len(eventsOf[relay.LeaseLost](old)) > 0 })
			} else {
				t.broker.fault(old.name, 0) // with nothing to settle, it may never notice the lost lease
			}
			t.await("the late publish to come in", func() bool { return last.Load() > 0 })
			old.stop()
			next.stop()
			took, _ := t.broker.history()
			for _, a := range took[last.Load():] {
				if a.relay == old.name {
					t.error("after its lease was over the first owner went on with revision %d of key %q", a.revision, a.key)
				}
			}
		}
		t.verify()
	},
}

var killedBesideSlow = Scenario{
	Name:    "Relay/KilledBesideSlowPublish",
	Promise: "a relay that is killed while it works past a slow publish loses nothing and keeps each key in order",
	Needs:   []Need{Children},
	lanes:   1,
	run: func(t *trial) {
		for _, at := range []point{atReadPast, atPublished, inSettle, atSettled} {
			slow := t.gate()
			t.slowRun(slow, 0, 25)
			victim := t.spawn(childWith{stopAt: at, config: oneByOne})
			t.await("the slow publish to begin", func() bool { return slow.waiting() > 0 })
			// Enqueue in one transaction, because on some engines a relay stopped in its settle blocks later writers.
			others := t.spread(20, inTurn(5))
			t.broker.first(1, ofID(others[5].ID), refuse(errRefused))
			t.enqueueAll(others...)
			victim.awaitStop()
			victim.kill()
			slow.open()
			t.deliver()
		}
		t.verify()
	},
}

var deadLetsItsKeyPass = Scenario{
	Name:    "Relay/DeadLetsItsKeyPass",
	Promise: "with OnDead PassKey a dead message holds nothing back, and a requeue brings it back",
	run: func(t *trial) {
		pass := []outbox.Message{t.message("k"), t.message("k"), t.message("k")}
		bad := t.message("k") // it has the last revision, since it is published last
		t.enqueueAll(append([]outbox.Message{bad}, pass...)...)
		no := t.broker.when(ofID(bad.ID), refuse(relay.Permanent(errRefused)))
		t.start(func(c *relay.Config) { c.OnDead = relay.PassKey })
		t.await("the dead message to let its key pass", func() bool { return t.broker.count() == len(pass) })
		t.await("the message to be dead", func() bool { s := t.stats(); return s.Dead == 1 && s.Ready+s.Held == 0 })
		t.expect("blocked keys", int(t.stats().BlockedKeys), 0)
		no.remove()
		t.expect("messages requeued of a key with one dead", t.requeue(outbox.Filter{Key: "k"}), 1)
		t.finish()
	},
}

var requeueKeepsOrder = Scenario{
	Name:    "Relay/RequeueKeepsOrder",
	Promise: "a key's requeued messages are published in order and before its newer ones, however they were selected",
	run: func(t *trial) {
		type way struct {
			name    string
			requeue func(key string, run []outbox.Message) (int, error)
		}
		requeue := func(f outbox.Filter, limit int) (int, error) { return t.operator.Requeue(t.ctx, f, limit) }
		for _, w := range []way{
			{"by key", func(key string, _ []outbox.Message) (int, error) { return requeue(outbox.Filter{Key: key}, 0) }},
			{"by id, backwards", func(_ string, run []outbox.Message) (int, error) {
				f := outbox.Filter{}
				for i := range slices.Backward(run) {
					f.IDs = append(f.IDs, run[i].ID)
				}
				return requeue(f, 0)
			}},
			{"one by one, backwards", func(_ string, run []outbox.Message) (n int, err error) {
				for i := range slices.Backward(run) {
					one, err := requeue(withIDs(run[i].ID), 0)
					n += one
					if err != nil {
						return n, err
					}
				}
				return n, nil
			}},
			{"by topic", func(_ string, run []outbox.Message) (int, error) {
				return requeue(outbox.Filter{Topic: run[0].Topic}, 0)
			}},
			{"all", func(string, []outbox.Message) (int, error) { return requeue(everything, 0) }},
			{"all, three at a time", func(_ string, run []outbox.Message) (n int, err error) {
				for {
					some, err := requeue(everything, 3)
					n += some
					if err != nil || some == 0 {
						return n, err
					}
					if some > 3 {
						t.error("a requeue of at most 3 changed %d", some)
					}
					for _, p := range t.parked(outbox.Filter{All: true, States: []string{outbox.Dead}}) {
						if at := slices.IndexFunc(run, func(m outbox.Message) bool { return m.ID == uuid.UUID(p.ID) }); at < n {
							t.error("message %d of a run stayed dead when %d were requeued", at+1, n)
						}
					}
				}
			}},
		} {
			// With PassKey, all messages of the key die.
			no := t.broker.when(anyMessage, refuse(relay.Permanent(errRefused)))
			run := t.enqueue(w.name, 8)
			r := t.start(func(c *relay.Config) { c.OnDead = relay.PassKey })
			t.await("the run to be dead", func() bool { return t.stats().Dead == int64(len(run)) })
			r.stop()
			t.enqueue(w.name, 4) // newer messages of the key
			no.remove()
			n, err := w.requeue(w.name, run)
			t.must(err, "requeue %s", w.name)
			if n != len(run) {
				t.error("requeue %s changed %d of %d messages", w.name, n, len(run))
			}
			// A message in the middle of the run fails again.
			again := t.broker.first(2, ofID(run[3].ID), refuse(errRefused))
			t.deliver()
			again.remove()
		}

		// Requeue a dead message with held messages behind it, while relays run and newer messages arrive.
		no := t.broker.when(ofKey("head"), refuse(relay.Permanent(errRefused)))
		t.startMany(2)
		t.enqueue("head", 5)
		t.await("the head to be dead", func() bool { s := t.stats(); return s.Dead == 1 && s.Held == 4 })
		no.remove()
		t.expect("messages requeued of a key with one dead", t.requeue(outbox.Filter{Key: "head"}), 1)
		for range 5 {
			t.enqueue("head", 2)
		}
		t.finishWithoutDuplicates()
		t.checkStrictOrder()
	},
}

var delayed = Scenario{
	Name:    "Relay/Delayed",
	Promise: "a delayed message is never early, blocks nothing until it is due, and then joins its key's order",
	run: func(t *trial) {
		var tt timetable
		t.broker.when(anyMessage, tt.of(acceptIt))
		t.startMany(2)
		const delay = 400 * time.Millisecond
		asked := make(map[uuid.UUID]time.Time)
		delays := make(map[uuid.UUID]time.Duration)
		enqueue := func(messages ...outbox.Message) {
			at := time.Now()
			t.enqueueAll(messages...)
			for i := range messages {
				asked[messages[i].ID], delays[messages[i].ID] = at, messages[i].Delay
			}
		}
		// The delayed message is enqueued first, but must be published third.
		direct := t.messages("k", 2)
		late := t.delayed("k", delay)
		enqueue(late, direct[0], direct[1])
		// A message is held if its key is blocked when it comes due.
		blocked := t.message("blocked")
		no := t.broker.when(ofID(blocked.ID), refuse(errRefused))
		behind := t.delayed("blocked", time.Millisecond)
		enqueue(behind, blocked)
		for range 20 {
			m := t.delayed("", time.Duration(t.rand.IntN(int(delay))))
			enqueue(m)
		}
		t.await("the delayed message to be published", func() bool { return t.broker.count(late.ID) == 1 })
		enqueue(t.message("k"))
		t.await("the message behind the blocked one to be held", func() bool { return t.stats().Held == 1 })
		no.remove()
		t.requeueUntilPublished(outbox.Filter{Key: "blocked"}) // the blocking message may be dead by now
		t.finishWithoutDuplicates()
		// Both clocks run at the same speed, but the database's may round.
		tolerance := t.resolution() + 2*time.Millisecond
		for id, at := range asked {
			if waited := tt.first(id).Sub(at); waited < delays[id]-tolerance {
				t.error("a message delayed by %v was published after %v", delays[id], waited)
			}
		}
	},
}

var delayedTwin = Scenario{
	Name:    "Relay/DelayedTwinIsSetAside",
	Promise: "a delayed message whose id is already ready when it comes due is dead with a reason, and the ready one is published once",
	lanes:   1,
	run: func(t *trial) {
		m := t.message("k")
		t.enqueueAll(m)
		twin := m
		twin.Delay = time.Millisecond
		t.enqueueUnrecorded(twin)
		lease := t.hold()
		t.await("the delayed one to be set aside", func() bool {
			moved, ok, err := t.store().Surface(t.ctx, t.db, lease, 10)
			t.must(err, "surface")
			if moved != 0 || !ok {
				t.fail("surface moved %d messages under an id that is ready (lease held: %v)", moved, ok)
			}
			return t.stats().Dead == 1
		})
		t.release(lease)
		for _, p := range t.parked(everything) {
			if p.State != outbox.Dead || p.Reason == "" || p.ID != [16]byte(m.ID) {
				t.error("the delayed twin is %s with the reason %q, want dead with a reason", p.State, p.Reason)
			}
		}
		t.start()
		t.await("the ready one to be published", func() bool { return t.broker.count(m.ID) == 1 })
		t.expect("twins discarded", t.discard(withIDs(m.ID)), 1)
		t.enqueue("k", 2)
		t.finishWithoutDuplicates()
		if len(t.parked(everything)) != 0 {
			t.error("messages are still parked at the end: %+v", t.stats())
		}
	},
}
