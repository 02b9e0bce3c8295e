package conformance

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/cost"
	"github.com/outbox-suite/outbox/relay"
)

// pollScenarios cover the cost of finding work. They judge by what the server reads for one
// session, so other load does not disturb them.
var pollScenarios = []Scenario{
	{
		Name:    "Poll/IdleCostFlat",
		Promise: "a poll, a claim or a batch reads about as much beside a large done table as beside an empty one",
		lanes:   1,
		run:     idleCostFlat,
	},
	{
		Name:    "Poll/OldSnapshotOpen",
		Promise: "polls do not go on reading the settled messages that an open snapshot keeps; nor do batches, if the engine sees every open transaction",
		run:     oldSnapshotOpen,
	},
	{
		Name:    "Relay/HoldIsCheap",
		Promise: "a blocked key's messages are moved once and not read again until the key is free; other keys cost about as much as before",
		lanes:   1,
		run:     holdIsCheap,
	},
}

func idleCostFlat(t *trial) {
	plain, n := t.second(), t.size(20_000, 4000)
	// Pass the same load through both, so both have deleted rows awaiting cleanup.
	t.fill(t.box, n, true)
	t.fill(plain, n, false)
	t.compareCosts(plain, burden{what: fmt.Sprint(n, " done messages"), table: "{done}", also: func(g *gauge) {
		g.count("a look for pending work", func() error {
			_, _, err := g.box.Store().Pending(t.ctx, g.conn, holder)
			return err
		})
		g.count("the counts of an operator", func() error {
			_, err := g.box.Store().Stats(t.ctx, g.conn, outbox.DefaultCount)
			return err
		})
	}})
}

// drainOnce has a relay publish what is there.
func (t *trial) drainOnce(db *sql.DB) {
	r := t.startWith(relayWith{db: db, config: func(c *relay.Config) {
		c.UntilEmpty, c.Batch = true, 500
	}})
	t.await("a relay to drain the outbox", r.ended)
}

func oldSnapshotOpen(t *trial) {
	plain, n := t.second(), t.size(10_000, 4000)
	end := t.openSnapshot()
	watch := &floorWatch{Dialect: t.target.Dialect, t: t}
	r := t.startWith(relayWith{dialect: watch, config: func(c *relay.Config) {
		c.Batch, c.PollMax = 500, pollTime
	}})
	pass := func(n int) (perSecond float64) {
		began := time.Now()
		t.produce(load{messages: n, keys: 500, perTx: 500})
		t.awaitPublished()
		t.awaitEmpty()
		return float64(n) / time.Since(began).Seconds()
	}
	first, second := pass(n/2), pass(n/2)
	t.note("under the snapshot, %d messages passed at %.0f/s and the next %d at %.0f/s", n/2, first, n/2, second)

	settled := burden{what: fmt.Sprint(n, " messages settled under a snapshot"), table: "{ready}"}
	sweeper, floors := dialect.As[dialect.Sweeper](t.store())
	if floors {
		settled.floor = watch.awaitFloors(end)
		pass(100)
	}
	r.stop()
	switch {
	case floors && !watch.sure && watch.after > 0:
		t.error("the relay reads above seq %d, though the engine cannot see every open transaction", watch.after)
	case floors && !watch.sure:
		t.note("only polls skip the settled messages, because the engine cannot see every open transaction")
		settled.pollsOnly = true
	case floors && watch.after < settled.floor:
		t.error("the relay polls above seq %d, but reads above %d", settled.floor, watch.after)
	}
	settled.floor = watch.newest
	t.compareCosts(plain, settled)
	end()
	t.settleDown()
	t.noDuplicates()

	if meter, ok := dialect.As[cost.Meter](t.store()); !ok || !meter.Unit().LiveOnly {
		return
	}
	if !floors {
		t.omit("the server's cost was not judged: it does not count the deleted rows that it reads")
		return
	}
	// A statement that skips live rows below a floor also skips deleted ones.
	t.note("the server does not count the deleted rows that it reads, so live ones stand in for them")
	const live = 1000
	t.produce(load{messages: live, keys: 500, perTx: 500})
	h, err := sweeper.Horizon(t.ctx, t.db, dialect.Floors{})
	t.must(err, "read a horizon")
	t.compareCosts(plain, burden{what: fmt.Sprint(live, " messages below the floor"), table: "{ready}", floor: h.Newest, pollsOnly: settled.pollsOnly})
}

func holdIsCheap(t *trial) {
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
				if held[row.Place]++; held[row.Place] == 1 {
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
	t.enqueueUnseen(blocked...)
	r := t.startWith(relayWith{dialect: d, config: config})
	t.await("the key to be blocked", func() bool { return t.stats().Dead == 1 })
	t.do("enqueued %d messages of the blocked key", depth)
	for len(blocked) <= depth {
		batch := make([]outbox.Message, min(depth+1-len(blocked), 1000))
		for i := range batch {
			batch[i] = t.message("blocked")
		}
		t.enqueueUnseen(batch...)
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
			t.error("seq %d was moved %d times", seq, n)
		}
	}
	if s := t.stats(); s.Held != int64(depth) || s.Ready != 0 {
		t.error("%d of %d messages are held, %d ready", s.Held, depth, s.Ready)
	}

	reads.Store(0)
	r = t.startWith(relayWith{dialect: d, config: config})
	t.produce(load{messages: others, keys: 100, perTx: 100})
	t.awaitPublished()
	t.awaitEmpty()
	r.stop()
	if n := reads.Load(); n != 0 {
		t.error("to publish %d other messages, %d of %d held ones were read", others, n, depth)
	}
	// Both outboxes get the same history, so that only the held messages differ.
	plain := t.second()
	t.fill(plain, others, true)
	t.compareCosts(plain, burden{what: fmt.Sprint(depth, " held messages"), table: "{parked}"})

	// Unblock the key: each message is read and published once, in order.
	no.remove()
	t.record(committed, blocked...)
	reads.Store(0)
	n, err := t.operator.Requeue(t.ctx, outbox.Filter{Key: "blocked"}, 0)
	t.must(err, "requeue")
	if n != 1 {
		t.error("requeue changed %d messages instead of 1", n)
	}
	// Each read becomes one call. Beside a slow call, the relay would drop the rows that wait for it.
	t.startWith(relayWith{
		dialect: d, around: func(p publisher) relay.Publisher { return orderly{p} },
		config: func(c *relay.Config) { config(c); c.PublishSize, c.Turn = c.Batch, longTime },
	})
	t.settleDown()
	t.noDuplicates()
	if n, most := reads.Load(), int64(depth)*11/10+500; n > most { // a stall before a call begins costs a batch
		t.error("to publish %d held messages %d were read", depth, n)
	}
}
