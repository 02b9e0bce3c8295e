package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var logHasEveryMessage = Scenario{
	Name:    "Log/HasEveryMessageOnce",
	Promise: "the log has each message once and unaltered, whether it is published, replayed, discarded or waits; an erased one has no content",
	lanes:   1,
	run: func(t *trial) {
		l := t.link()
		odd := l.next("", "", "日本語 😀 ", strings.Repeat("k", 512), "a", "a", "a")
		odd[0].Payload, odd[0].EmptyKey = nil, true
		odd[1].Payload, odd[1].Headers = []byte{}, nil
		odd[2].Headers["name"] = strings.Repeat("å", 1500)
		odd[3].Payload = slices.Repeat([]byte{0, 0xff, '\''}, 20_000)
		l.publish(odd...)
		erased := l.ship("erased")
		_, err := t.box.Erase(t.ctx, "erased")
		t.must(err, "erase a key")
		t.expect("messages replayed", t.replay(withIDs(odd[4].ID)), 1)
		l.publish()
		discarded := l.send(l.next("a")...)
		t.expect("messages discarded", t.discard(inStates(dialect.Ready)), 1)

		waiting := l.send(l.next(slices.Repeat([]string{"a"}, 10)...)...)
		t.inLane("a", func(rows []dialect.Ref) dialect.Settlement {
			return dialect.Settlement{Failed: []dialect.Failure{{Ref: rows[0], Attempts: 1, Dead: true, Blocking: true, Reason: "failed"}}, Hold: rows[1:5]}
		})
		l.send(t.delayed("a", time.Hour))

		log := l.open()
		waits, done := l.read(log)
		t.expectEntries("the list of waiting messages", waits, waiting)
		t.expectEntries("the log", done, slices.Concat(odd, erased, discarded))
		for _, e := range done {
			if e.Published == (e.ID == discarded[0].ID) {
				t.error("the log says of step %d of %.40q that it is published: %v", e.Revision, e.Key.V, e.Published)
			}
		}
		whole := slices.Concat(odd, discarded, waiting)
		rows, err := log.Messages(t.ctx, rawIDs(slices.Concat(whole, erased)))
		t.must(err, "read the messages")
		t.expect("messages with a content", len(rows), len(whole))
		for _, m := range whole {
			row := rows[m.ID]
			got := outbox.Message{
				ID: row.ID, Topic: row.Topic, Key: row.Key.V, EmptyKey: row.Key.Valid && row.Key.V == "", Type: row.Type,
				ContentType: row.ContentType, Payload: row.Payload, Revision: row.Revision,
			}
			if err := json.Unmarshal([]byte(row.Headers), &got.Headers); err != nil || sumOf(&got) != sumOf(&m) {
				t.error("the log has %.200v for the message %.200v", row, m)
			}
		}
		sizes, err := log.Sizes(t.ctx, rawIDs(odd))
		t.must(err, "read the sizes")
		if size, payload := sizes[odd[3].ID], len(odd[3].Payload); size < payload || size > payload+1000 {
			t.error("the log gives %d bytes for a message with a payload of %d", size, payload)
		}
	},
}

var logAwaitsSettles = Scenario{
	Name: "Log/AwaitsLateSettles",
	Promise: "the log opens only once it has what relays have published, even if a settle commits after a later one; " +
		"the messages of a settle that outlasts its lease count as waiting",
	lanes: 2,
	run: func(t *trial) {
		l := t.link()
		published := l.send(l.next(slices.Repeat([]string{keyInLane(0), keyInLane(1)}, 3)...)...)
		late, other := l.claim(0), l.claim(1)
		settle := func(ctx context.Context, lease dialect.Lease, rows []dialect.Ref) error {
			return refused(t.store().Settle(ctx, t.db, lease, longTime, dialect.Settlement{Archive: true, Published: rows}))
		}
		lateRows, otherRows := l.ready(0), l.ready(1)

		var looks atomic.Int64
		tapped := sqlhook.Open(t.open(), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
			if strings.Contains(s.SQL, "lease_until") && strings.Contains(s.SQL, "l.epoch") {
				looks.Add(1)
			}
			return nil
		}})
		t.onCleanup(func() { _ = tapped.Close() })
		var log *donelog.Log
		opened := t.meanwhile("open the log", func() (err error) {
			log, err = donelog.Open(t.ctx, engine.Of(t.box), tapped)
			return err
		})
		expectWait := func(when string) {
			enough := looks.Load() + 4 // a driver may try a statement twice
			t.await("the reader to look at the lanes", func() bool { return closed(opened) || looks.Load() >= enough })
			if closed(opened) {
				t.fail("the log has opened %s, while a relay has published messages that it has not settled", when)
			}
		}
		expectWait("at once")
		// This settle may have begun before the reader's first look, and before the relay has published the rest.
		t.must(settle(t.ctx, late, lateRows[:1]), "settle")
		if t.target.Dialect.Capabilities().SingleWriter {
			t.must(settle(t.ctx, other, otherRows), "settle")
			t.release(other)
		}
		expectWait("after one settle")
		commit := t.settleSlowly(late, lateRows[1:])
		if !t.target.Dialect.Capabilities().SingleWriter {
			t.must(settle(t.ctx, other, otherRows), "settle")
			t.release(other)
		}
		if t.returns(opened, 15, 10*time.Millisecond) {
			t.fail("the log has opened before a settle has committed")
		}
		commit()
		t.release(late)
		t.await("the log to open", func() bool { return closed(opened) })
		if log == nil {
			t.fail("the log has not opened")
		}
		_, done := l.read(log)
		t.expectEntries("after a late settle, the log", done, published)

		// A relay stalls in its settle until its lease is over.
		unsettled := l.send(l.next(keyInLane(0), keyInLane(0))...)
		late, lateRows = l.claim(0), l.ready(0)
		t.endLease(late)
		t.pass(time.Millisecond)
		commit = t.settleSlowly(late, lateRows)
		log = l.open()
		waiting, _ := l.read(log)
		t.expectEntries("during a stalled settle, the list of waiting messages", waiting, unsettled)
		if !log.Stalled(&waiting[0]) {
			t.error("the log does not say that a stalled relay may have published a waiting message")
		}
		commit()
	},
}

// settleSlowly settles rows as published, and returns before the commit. Call commit to finish.
func (t *trial) settleSlowly(lease dialect.Lease, rows []dialect.Ref) (commit func()) {
	g := t.gate()
	slow := sqlhook.Open(t.open(), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if s.Kind == "commit" {
			g.pass(t.ctx)
		}
		return nil
	}})
	t.onCleanup(func() { _ = slow.Close() })
	inTx := dialect.WithGuard(t.ctx, func(context.Context, dialect.Tx) error { return nil }) // otherwise one statement may do it all
	settled := t.meanwhile("settle slowly", func() error {
		return refused(t.store().Settle(inTx, slow, lease, longTime, dialect.Settlement{Archive: true, Published: rows}))
	})
	t.await("the settle to reach its commit", func() bool { return g.waiting() > 0 || closed(settled) })
	if closed(settled) {
		t.fail("a settle with a guard has ended without a commit")
	}
	return func() {
		g.open()
		t.await("the settle to commit", func() bool { return closed(settled) })
	}
}

// keyInLane returns a key that belongs to one of two lanes.
func keyInLane(lane int) string {
	key := "k"
	for dialect.LaneOfKey(dialect.KeyHash(key), 2) != lane {
		key += "k"
	}
	return key
}

// meanwhile runs call in its own goroutine. The result is closed when that has returned.
func (t *trial) meanwhile(what string, call func() error) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer t.run.Recover()
		if err := call(); err != nil && t.ctx.Err() == nil {
			t.error("%s: %v", what, err)
		}
	}()
	t.onCleanup(func() {
		t.endWork()
		<-done
	})
	return done
}

var logOutlastsKills = Scenario{
	Name:    "Log/OutlastsKilledRelays",
	Promise: "while producers write and relays retry and are killed, the reader finds every message that the broker has accepted",
	lanes:   4,
	run: func(t *trial) {
		l := t.link()
		old := len(t.wrote)
		dice := t.dice("retries")
		t.broker.when(func(m *relay.Message) bool { return m.Attempt == 1 && dice(8) == 0 }, refuse(errRefused))
		relays := t.startMany(2)
		for range t.size(20, 8) {
			t.produce(load{messages: 60, keys: 12, perTx: 20, unkeyed: 6})
			victim := t.rand.IntN(len(relays))
			relays[victim].kill()
			t.expireIdle(relays[victim].name)
			relays[victim] = t.start()

			took, _ := t.broker.history()
			log := l.open()
			log.Page = 50
			found := make(map[uuid.UUID]bool)
			waiting, done := l.read(log)
			for _, e := range slices.Concat(waiting, done) {
				found[e.ID] = true
			}
			for i := range took {
				if !found[took[i].id] {
					t.fail("the reader has missed step %d of %q, which the broker had accepted", took[i].revision, took[i].key)
				}
			}
		}
		t.wrote = t.wrote[old:] // the broker has not seen the link's own messages
		t.finish()
		var all []outbox.Message
		for _, w := range t.wrote {
			all = append(all, outbox.Message{ID: w.ID, Topic: "conformance", Type: "tried", Key: w.Key, Revision: w.Revision})
		}
		log := l.open()
		log.Page = 50
		_, done := l.read(log)
		t.expectEntries("after the kills, the log", done, all)
	},
}

var logOutlastsClock = Scenario{
	Name:    "Log/ClockSetBack",
	Promise: "messages that were settled while the database's clock was wrong stay in their span, and in their key's order",
	lanes:   2,
	run: func(t *trial) {
		l := t.link()
		first := l.ship("lost", "gone on", "lost")
		back := l.ship("lost", "gone on", "lost")
		l.shift(-2*time.Hour, back...)
		last := l.ship("lost")
		l.expectLog("after the clock was set back", slices.Concat(first, back, last)...)
		l.deliver(first[0], back[1])
		l.expectCatchUp("after the clock was set back", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 7, Filled: 4, LeftKeys: 1, Left: 1})
		l.expectHandled("after the clock was set back", steps{"lost": {1, 2, 3, 4, 5}, "gone on": {2}})
		l.expectVerdict("after the clock was set back", receive.CannotKnow, receive.VerifyResult{Published: 7, Handled: 6, Unknown: 1})

		// Now the clock goes back before the span's first message. Later it is ahead, and then right.
		l.shift(-40*time.Minute, slices.Concat(first, last)...)
		l.since = time.Now().Add(-20 * time.Minute)
		back = l.ship("lost")
		l.shift(-2*time.Hour, back...)
		l.expectLog("with all of the span's messages at an earlier time", back...)
		ahead := l.ship("lost")
		l.shift(time.Hour, ahead...)
		last = l.ship("lost")
		l.expectLog("after the clock was behind and ahead", slices.Concat(back, ahead, last)...)
		l.expectCatchUp("after the clock was behind and ahead", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 3, Filled: 3})
		l.expectHandled("after the clock was behind and ahead", steps{"lost": {6, 7, 8}})
		l.expectAllHandled("after the clock was behind and ahead", 3)
	},
}

var logAdmitsPurges = Scenario{
	Name:    "Log/AdmitsWhatIsPurged",
	Promise: "a span that a purge or a relay without a retention has cut counts as incomplete, and a later span as whole",
	lanes:   1,
	run: func(t *trial) {
		l := t.link()
		l.shift(-2*time.Hour, l.ship("purged")...)
		l.ship("kept")

		l.purgeUnmarked(150 * time.Minute)
		l.expectShort("after a purge without a mark", 4*time.Hour)
		l.expectCatchUp("with an older row in the log", receive.CatchUpOptions{DryRun: true}, receive.CatchUpResult{Published: 1, Filled: 1})

		n, err := t.operator.Purge(t.ctx, 90*time.Minute, 0)
		t.must(err, "purge")
		t.expect("messages purged", n, 1)
		l.expectShort("after a purge", 150*time.Minute)
		l.expectCatchUp("for a span after the purge", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 1, Filled: 1})
		l.expectHandled("after a purge", steps{"kept": {1}})
		l.expectAllHandled("for a span after the purge", 1)

		unkept := l.send(l.next("unkept")...)
		r := t.start(func(c *relay.Config) { c.Retention = relay.NoRetention })
		t.await("a relay to publish", func() bool { return t.broker.count(unkept[0].ID) > 0 })
		r.stop()
		l.expectShort("after a relay has kept nothing", time.Hour)
	},
}

var logOutlastsPartitions = Scenario{
	Name:    "Log/OutlastsPartitioning",
	Promise: "after the done table is partitioned, a span has the same messages in the same order, and purged ones stay known as missing",
	Needs:   []Need{Partitions},
	lanes:   2,
	run: func(t *trial) {
		l := t.link()
		l.shift(-2*time.Hour, l.ship("older", "older")...)
		l.purgeUnmarked(150 * time.Minute)
		before := l.ship("a", "b", "a")
		if did, err := t.partition(); err != nil || !did {
			t.fail("PartitionDone returned %v, %v; want true", did, err)
		}
		after := l.ship("a", "b", "a")
		l.expectLog("after partitioning", slices.Concat(before, after)...)
		l.expectShort("after a purge and partitioning", 4*time.Hour)
		l.deliver(after[1])
		l.expectCatchUp("after partitioning", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 6, Filled: 4, LeftKeys: 1, Left: 1})
		l.expectHandled("after partitioning", steps{"a": {1, 2, 3, 4}, "b": {2}})
		l.expectVerdict("after partitioning", receive.CannotKnow, receive.VerifyResult{Published: 6, Handled: 5, Unknown: 1})
	},
}

// partition partitions the done table. It ends the scenario if the server cannot.
func (t *trial) partition() (did bool, err error) {
	t.await("the locks that partitioning needs", func() bool { // a lock timeout is a conflict
		// An interrupted conversion may leave a table that nothing drops.
		did, err = t.box.PartitionDone(context.WithoutCancel(t.ctx))
		return err == nil || t.target.Dialect.Classify(err) != dialect.Conflict
	})
	if errors.Is(err, errors.ErrUnsupported) {
		o, _ := t.target.offer(Partitions)
		o.why, o.lacks = err.Error(), Partitions
		t.skip(o)
	}
	return did, err
}
