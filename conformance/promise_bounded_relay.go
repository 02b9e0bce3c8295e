package conformance

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var backToWork = Scenario{
	Name:    "Relay/BackToWorkAtOnce",
	Promise: "as long as there is work the next batch follows without a pause, and a wake-up ends the pause",
	lanes:   2, // fewer than the workers, so that one worker is always idle
	run: func(t *trial) {
		d, polls := counted(t.target.Dialect, "poll")
		const interval = longTime // a relay that waits for its next poll fails the scenario
		t.startWith(relayWith{dialect: d, config: func(c *relay.Config) {
			// Use many small batches, and a turn so short that it ends after each batch.
			c.Workers, c.Batch, c.Turn, c.PollMin, c.PollMax = 3, 10, time.Millisecond, interval, interval
		}})
		t.await("the relay to have found nothing", func() bool { return polls.Load() > 0 })
		t.produce(load{messages: t.size(2000, 300), keys: 50, perTx: 100})
		t.finishWithoutDuplicates()
	},
}

var claimableAtOnce = Scenario{
	Name:    "Relay/NewIsClaimableAtOnce",
	Promise: "the next poll finds a new message; a retry without a delay is due in the next statement, and the poll reports it",
	lanes:   1,
	run: func(t *trial) {
		for range 20 {
			began := time.Now()
			t.enqueueUnrecorded(t.message("k"))
			lanes := t.poll("hand")
			if len(lanes) != 1 {
				t.fail("the poll right after a commit offers no lane")
			}
			if lanes[0].Due {
				t.error("the poll says that a parked message is due, and there is none")
			}
			before := lanes[0].Epoch
			lease := t.claim(t.box, "hand", leaseTime)
			lanes = t.poll("hand")
			if len(lanes) != 1 || lanes[0].Epoch != lease.Epoch || lease.Epoch <= before {
				t.error("a claim returned epoch %d after %d, and the next poll %+v; want a higher epoch, and the same in the poll", lease.Epoch, before, lanes)
			}
			rows := t.ready()
			if len(rows) != 1 {
				t.fail("the read right after a commit finds %d messages instead of 1", len(rows))
			}
			if rows[0].Age < 0 || rows[0].Age > t.since(began) {
				t.error("a new message has the age %v, want between 0 and %v", rows[0].Age, t.since(began))
			}
			t.settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: rows[0].Ref(), Attempts: 1, Blocking: true, Reason: "tried"}}})
			due := t.due()
			if len(due) != 1 {
				t.fail("a retry without a delay is not due in the next statement")
			}
			t.pollsDue("a retry")
			t.settle(lease, dialect.Settlement{Archive: true, PublishedParked: refs(due)})
			t.release(lease)
		}
		t.enqueueAll(t.delayed("", time.Microsecond))
		t.await("a scheduled message to be due", func() bool { return len(t.poll("hand")) > 0 })
		t.pollsDue("a scheduled message")
		// A ready message in the same lane must not hide the due one from the poll.
		t.enqueue("beside", 1)
		t.pollsDue("a scheduled message beside a ready one")
		// Order must hold among messages with the same timestamp. Commit a hundred in quick
		// succession, and schedule a hundred for the same moment.
		for range 100 {
			t.enqueue("same moment", 1)
		}
		same := t.messages("due together", 100)
		for i := range same {
			same[i].Delay = time.Millisecond
		}
		t.enqueueAll(same...)
		t.start()
		t.finishWithoutDuplicates()
	},
}

// pollsDue checks that a poll returns the lane with Due set.
func (t *trial) pollsDue(what string) {
	lanes := t.poll("hand")
	if len(lanes) != 1 || !lanes[0].Due {
		t.error("%s is due, and the poll does not say so: %+v", what, lanes)
	}
}

var readsIntoRoom = Scenario{
	Name:    "Relay/ReadsIntoRoom",
	Promise: "a read returns the same rows whatever its buffer held, and the next read does not change their content",
	lanes:   1,
	run: func(t *trial) {
		var all []outbox.Message
		for i := range 10 {
			full, plain, long := t.message(fmt.Sprint("full ", i)), t.message(fmt.Sprint("plain ", i)), t.message("")
			full.Headers = map[string]string{"a": "b"}
			long.Payload = slices.Repeat(long.Payload, 4<<10)
			all = append(all, full, outbox.Message{ID: t.newID(t.rand), Topic: "bare", Type: "bare"}, plain, long)
		}
		t.enqueueAll(all...)
		lease := t.hold()
		rows := t.ready()
		if len(rows) != len(all) {
			t.fail("the lane has %d messages and %d are read", len(all), len(rows))
		}
		var tried dialect.Settlement
		for _, row := range rows[len(rows)/2:] {
			tried.Failed = append(tried.Failed, dialect.Failure{Ref: row.Ref(), Attempts: 1, Blocking: row.KeyHash.Valid, Reason: "tried"})
		}
		t.settle(lease, tried)
		// The buffer's old content must not leak into the result.
		other := dialect.Row{Message: rows[0].Message, Seq: -1, Pos: -1, Attempts: 77, CreatedAt: time.Unix(1, 0), Age: time.Hour, Blocked: true}
		other.Key, other.KeyHash = sql.Null[string]{V: "other", Valid: true}, sql.Null[int64]{V: 77, Valid: true}
		other.Payload, other.Headers, other.Revision, other.Replay, other.Lane = []byte("other"), `{"other":"x"}`, 77, 77, 77
		for _, name := range []string{"ready", "due"} {
			read := func(limit dialect.Limit) ([]dialect.Row, error) {
				if name == "due" {
					return t.store().Due(t.ctx, t.db, 0, limit)
				}
				return t.store().Ready(t.ctx, t.db, 0, 0, limit)
			}
			for _, size := range []int{1, 5, len(all), 2 * len(all)} {
				room := slices.Repeat([]dialect.Row{other}, size)
				var before []dialect.Row
				for again := range 3 {
					limit := dialect.Limit{Rows: len(all), Bytes: 1 << 20}
					want, err := read(limit)
					t.must(err, "read %s", name)
					limit.Room = room
					got, err := read(limit)
					t.must(err, "read %s into memory for %d", name, size)
					if len(want) == 0 || len(got) != len(want) {
						t.fail("read %d %s messages, but %d with a buffer of %d, in round %d", len(want), name, len(got), size, again)
					}
					for i := range want {
						got[i].Age, got[i].Overdue = want[i].Age, want[i].Overdue // they grow between the reads
						if !reflect.DeepEqual(got[i], want[i]) {
							t.fail("message %d (%s) differs when read into a buffer of %d", i, name, size)
						}
						if before != nil && !bytes.Equal(before[i].Payload, want[i].Payload) {
							t.fail("the payload of message %d (%s) changed with the next read", i, name)
						}
					}
					before = slices.Clone(got) // a publisher may keep what it was given
				}
			}
		}
		t.release(lease)
	},
}

var noTransactionWhilePublishing = Scenario{
	Name:    "Relay/NoTransactionWhilePublishing",
	Promise: "while a broker stalls, the relay has no transaction, no open read and no session in use, and nobody waits for it",
	lanes:   1,
	run: func(t *trial) {
		t.broker.first(1, ofKey("dead"), refuse(relay.Permanent(errors.New("never"))))
		// With all its calls stalled, a relay needs the database only to renew its lease, which is not due
		// for twenty minutes.
		const calls = 10
		r := t.start(func(c *relay.Config) {
			c.Workers, c.PublishConcurrency, c.Lease, c.PublishTimeout, c.Heartbeat = 1, calls, time.Hour, time.Hour, relay.NoHeartbeat
		})
		t.enqueue("dead", 2)
		t.await("a dead message", func() bool { return t.stats().Dead == 1 })
		middle := t.gate()
		stalled := t.broker.when(anyMessage, after(middle, acceptIt))
		t.enqueueAll(t.spread(calls, inTurn(calls))...)
		t.await("the publishes to stall", func() bool { return stalled.seen() == calls })
		idle := func() {
			t.await("the relay to leave the database alone while the broker stalls", func() bool { return r.db.Stats().InUse == 0 })
		}
		idle()

		// The relay holds no lock, so other callers need not wait.
		atOnce := func(what string, do func(ctx context.Context) error) {
			t.awaitCall(what+" to end while the broker stalls", func() {
				if err := do(t.ctx); err != nil {
					t.error("while the broker stalls, %s: %v", what, err)
				}
			})
			idle()
		}
		atOnce("a producer", func(context.Context) error { return t.tryEnqueue(t.box, t.message("key-0")) })
		atOnce("an operator's requeue in the same lane", func(ctx context.Context) error {
			n, err := t.operator.Requeue(ctx, everything, 0)
			if err == nil && n != 1 {
				t.error("while the broker stalls, a requeue found %d messages, not 1", n)
			}
			return err
		})
		atOnce("another relay's claim", func(ctx context.Context) error {
			_, _, err := t.store().Claim(ctx, t.db, 0, "other", time.Second)
			return err
		})
		atOnce("a migration", func(ctx context.Context) error {
			_, err := t.box.Migrate(ctx)
			return err
		})
		middle.open()
		t.finishWithoutDuplicates()
	},
}

var holdIsCheap = Scenario{
	Name:    "Relay/HoldIsCheap",
	Promise: "a blocked key's messages are moved once and not read again until the key is free; other keys cost about as much as before",
	lanes:   1,
	run: func(t *trial) {
		depth, others := t.size(10_000, 4000), t.size(1000, 400)
		var reads atomic.Int64
		var mu sync.Mutex
		held := make(map[int64]int)
		d := hooked(reading(t.target.Dialect, func(_ string, rows []dialect.Row) {
			for i := range rows {
				if rows[i].Key.V == "blocked" {
					reads.Add(1)
				}
			}
		}), hooks{after: func(_ context.Context, o op, ok bool, err error) error {
			if o.name == "settle" && ok && err == nil {
				mu.Lock()
				defer mu.Unlock()
				for _, row := range o.settlement.Hold {
					held[row.Place]++
					if held[row.Place] == 1 {
						t.advance()
					}
				}
			}
			return err
		}})
		// With one call at a time, the relay drops no rows to make room for other keys.
		config := func(c *relay.Config) { c.Batch, c.PublishConcurrency = 500, 1 }

		no := t.broker.when(ofKey("blocked"), refuse(relay.Permanent(errRefused)))
		blocked := []outbox.Message{t.message("blocked")}
		t.enqueueUnrecorded(blocked...)
		r := t.startWith(relayWith{dialect: d, config: config})
		t.await("the key to be blocked", func() bool { return t.stats().Dead == 1 })
		t.do("enqueued %d messages of the blocked key", depth)
		for len(blocked) <= depth {
			batch := t.messages("blocked", min(depth+1-len(blocked), 1000))
			t.enqueueUnrecorded(batch...)
			blocked = append(blocked, batch...)
		}
		t.await("all messages behind the dead one to be held", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(held) >= depth
		})
		r.stop()
		for seq, n := range held {
			if n != 1 {
				t.error("seq %d was parked %d times, want once", seq, n)
			}
		}
		if s := t.stats(); s.Held != int64(depth) || s.Ready != 0 {
			t.error("%d of %d messages are held, %d ready", s.Held, depth, s.Ready)
		}

		reads.Store(0)
		r = t.startWith(relayWith{dialect: d, config: config})
		t.produce(load{messages: others, keys: 100, perTx: 100})
		t.awaitDelivered()
		r.stop()
		if n := reads.Load(); n != 0 {
			t.error("to publish %d other messages, %d of %d held ones were read", others, n, depth)
		}
		// Both outboxes get the same history, so that only the held messages differ.
		plain := t.second()
		t.fill(plain, others, true)
		t.compareCosts(plain, extraRows{what: fmt.Sprint(depth, " held messages"), table: "{parked}"})

		// Unblock the key: each message is read and published once, in order.
		no.remove()
		t.record(committed, blocked...)
		reads.Store(0)
		t.expect("messages requeued of a key with one dead", t.requeue(outbox.Filter{Key: "blocked"}), 1)
		// Publish each read in one call. Otherwise a slow call would make the relay drop the rows
		// that wait for it, and read them again.
		t.startWith(relayWith{
			dialect: d, around: func(p publisher) relay.Publisher { return orderly{p} },
			config: func(c *relay.Config) { config(c); c.PublishSize, c.Turn = c.Batch, longTime },
		})
		t.finishWithoutDuplicates()
		if n, most := reads.Load(), int64(depth)*11/10+500; n > most { // a stall can make the relay reread a batch
			t.error("to publish %d held messages %d were read", depth, n)
		}
	},
}
