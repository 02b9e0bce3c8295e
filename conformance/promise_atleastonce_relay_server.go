package conformance

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var connectionLost = Scenario{
	Name:    "Relay/ConnectionLost",
	Promise: "wherever the connection to the database is cut, nothing is lost, and no message repeats unless its lease ran out",
	Needs:   []Need{Networked},
	run: func(t *trial) {
		p, db := t.proxied()
		// Each statement takes a few protocol messages. Iteration n cuts the connection n steps after the
		// next claim or read begins, so the iterations together cover every step of a turn. The cuts
		// alternate between a protocol message and its answer.
		var armed atomic.Int64
		d := hooked(t.target.Dialect, hooks{before: func(_ context.Context, o op) error {
			if o.name == "claim" || o.name == "ready" {
				n := int(armed.Swap(0))
				if n > 0 {
					p.CutAt((n+1)/2, n%2 == 0)
				}
			}
			return nil
		}})
		t.startWith(relayWith{db: db, dialect: d, config: func(c *relay.Config) { c.Workers, c.Batch = 1, 20 }})
		for n := 1; n <= t.size(60, 32); n++ {
			armed.Store(int64(n))
			t.produce(load{messages: 30, keys: 10, perTx: 30})
			t.await("the connection to be cut", func() bool { return armed.Load() == 0 && !p.Armed() })
			t.awaitDelivered()
		}
		t.note("%d connections were cut", p.Cuts())
		t.finishWithoutDuplicates()
	},
}

// sessionTime is how long a session survives after its client goes silent. On a real server, an idle
// timeout or TCP keepalive ends such a session.
const sessionTime = 3 * leaseTime

var silentConnection = Scenario{
	Name: "Relay/SilentConnection",
	Promise: "a relay whose connections go silent mid-publish loses its lanes when its lease ends, or its session if " +
		"a transaction was open, and resumes when the network returns",
	Needs: []Need{Networked},
	run: func(t *trial) {
		p, db := t.proxied()
		t.onStop(func() { p.Silence(false) })
		cut := t.startWith(relayWith{db: db, config: shortLease})
		middle := t.gate()
		stalled := t.broker.first(1, anyMessage, after(middle, acceptIt))
		t.produce(load{messages: 200, keys: 20})
		t.await("a publish to be under way", func() bool { return stalled.seen() == 1 && middle.waiting() == 1 })
		p.Silence(true)
		// The proxy's host still answers TCP keepalives, so the scenario ends the connections itself.
		defer time.AfterFunc(sessionTime, func() { p.Cut() }).Stop()
		began := time.Now()
		t.leasesEndWithin(cut.name, leaseTime)
		next := t.start()
		t.awaitDelivered()
		t.note("with a lease of %v, the messages were delivered %v after the silence began", leaseTime, time.Since(began).Round(time.Millisecond))
		middle.open()
		t.produce(load{messages: 100, keys: 20})
		t.awaitDelivered()
		next.stop()
		p.Silence(false)
		t.produce(load{messages: 100, keys: 20})
		t.awaitPublished() // only the relay that was cut off is still running
		if cut.ended() {
			t.fail("the relay that went silent has ended")
		}
		t.finish()
	},
}

var halfOpenConnection = Scenario{
	Name:    "Relay/HalfOpenConnection",
	Promise: "half-closed connections lose nothing and repeat nothing",
	Needs:   []Need{Networked},
	run: func(t *trial) {
		p, db := t.proxied()
		t.startWith(relayWith{db: db})
		for range t.size(30, 12) {
			seen := t.broker.count()
			messages := 40 + t.rand.IntN(40)
			t.produce(load{messages: messages, keys: 20, perTx: 20})
			some := t.rand.IntN(messages)
			t.await("some of the messages to be published", func() bool { return t.broker.count() > seen+some/2 })
			p.HalfClose()
			t.awaitPublished()
		}
		t.note("%d connections were half closed", p.Cuts())
		t.finishWithoutDuplicates()
	},
}

var slowConnection = Scenario{
	Name:    "Relay/SlowConnection",
	Promise: "on a slow network relays keep their lanes and publish every message once",
	Needs:   []Need{Networked},
	run: func(t *trial) {
		p, db := t.proxied()
		p.Delay(40 * time.Millisecond)
		slow, fast := t.startWith(relayWith{db: db}), t.start()
		for range 4 {
			p.Delay(time.Duration(20+t.rand.IntN(40)) * time.Millisecond)
			t.produce(load{messages: t.size(1000, 200), keys: 50, perTx: 50})
			t.awaitPublished()
		}
		t.finishWithoutDuplicates()
		t.noLeaseLost(slow, fast)
		p.Delay(20 * time.Millisecond)
		for lease := 3 * leaseTime; ; lease *= 2 {
			conclusive := t.outlastLease(db, lease)
			if conclusive {
				break
			}
			if lease > 20*leaseTime {
				t.inconclusive("a relay's statements failed or timed out even with a lease of %v", lease)
			}
		}
		t.finish()
	},
}

// outlastLease checks that a relay renews its lease during a publish that takes longer than the lease, and lets
// the publish finish. It returns false if a statement failed, because the relay may then abandon the publish.
func (t *trial) outlastLease(db *sql.DB, lease time.Duration) bool {
	var renewals atomic.Int64 // counts the renewals of the message's lane
	m := t.message("long")
	lane := dialect.LaneOfKey(dialect.KeyHash(m.Key), t.tables.Lanes)
	d := hooked(t.target.Dialect, hooks{after: func(_ context.Context, o op, ok bool, err error) error {
		renewed := o.name == "extend" && ok && err == nil
		if renewed && o.lane == lane {
			n := renewals.Add(1)
			if n <= 3 {
				t.advance()
			}
		}
		return err
	}})
	middle := t.gate()
	t.broker.when(ofID(m.ID), func(c *call) error {
		middle.pass(c.ctx)
		if c.ctx.Err() != nil {
			return context.Cause(c.ctx)
		}
		return acceptIt(c)
	})
	t.enqueueAll(m)
	r := t.startWith(relayWith{db: db, dialect: d, config: func(c *relay.Config) { c.Lease = lease }})
	defer r.stop()
	defer middle.open()
	erred := func() bool { return len(eventsOf[relay.Erred](r)) > 0 }
	t.await("the publish to begin", func() bool { return erred() || middle.waiting() > 0 })
	began := time.Now()
	t.await("the lease to be renewed while the publish outlasts it", func() bool {
		return erred() || renewals.Load() >= 3 && time.Since(began) > lease
	})
	middle.open()
	t.await("the long publish to end", func() bool { return erred() || t.broker.count(m.ID) > 0 })
	if erred() {
		return false
	}
	if n := t.broker.tried(m.ID); n != 1 {
		t.fail("a message whose publish outlasts the lease was tried %d times", n)
	}
	t.noLeaseLost(r)
	return true
}

var readOnlySessionsAreReplaced = Scenario{
	Name:    "Relay/ReadOnlySessionsAreReplaced",
	Promise: "a relay replaces sessions that become read-only, as after a failover, and continues",
	Needs:   []Need{Restrict},
	run: func(t *trial) {
		db := t.open()
		r := t.startWith(relayWith{db: db})
		for range t.size(3, 2) {
			t.produce(load{messages: 50, keys: 10})
			t.awaitDelivered()
			// Take all of the pool's sessions, waiting for those the relay is using.
			demoted := make([]*sql.Conn, db.Stats().MaxOpenConnections)
			for i := range demoted {
				conn, err := db.Conn(t.ctx)
				t.must(err, "take a connection of the relay")
				t.onStop(func() { _ = conn.Close() })
				demoted[i] = conn
				t.must(t.target.Demote(t.ctx, conn), "make a session read-only")
			}
			for _, conn := range demoted {
				t.must(conn.Close(), "give a connection back")
			}
			began := time.Now()
			t.produce(load{messages: 50, keys: 10})
			t.awaitDelivered()
			t.note("back to work %v after all %d sessions had become read-only", time.Since(began).Round(time.Millisecond), len(demoted))
		}
		if !slices.ContainsFunc(eventsOf[relay.Event](r), func(e relay.Event) bool {
			err := troubleOf(e)
			return err != nil && t.target.Dialect.Classify(err) == dialect.ReadOnly
		}) {
			t.fail("no operation was refused by a read-only session: either Target.Demote has no effect, or Classify does not return ReadOnly")
		}
		t.finish()
	},
}

var serverRestart = Scenario{
	Name:      "Relay/ServerRestart",
	Promise:   "restarting the server under load loses no message; relays and producers recover on their own",
	Needs:     []Need{Restart},
	exclusive: true,
	run:       func(t *trial) { restartUnderLoad(t, t.target.Stop) },
}

var serverCrash = Scenario{
	Name:      "Relay/ServerCrash",
	Promise:   "killing and restarting the server under load loses no committed message; relays and producers recover on their own",
	Needs:     []Need{Crash},
	exclusive: true,
	run:       func(t *trial) { restartUnderLoad(t, t.target.Kill) },
}

// restart takes the server down and starts it again. The scenario's end interrupts neither, because a server that
// is still stopping cannot be started, and the next scenarios need it.
func (t *trial) restart(down func(context.Context) error) {
	if t.target.losesCommits && t.run.Result().Got == "" {
		t.mayHaveLost.Store(true)
	}
	ctx := context.WithoutCancel(t.ctx)
	downErr, startErr := down(ctx), t.target.Start(ctx)
	t.must(downErr, "take the server down")
	t.must(startErr, "start the server")
	// The suite does not repeat its own queries, so it must not reuse a dead connection.
	// Relays and producers have other pools, and must recover on their own.
	closeIdle(t.db)
	closeIdle(t.operator.DB())
}

// closeIdle closes the idle connections of an adopted pool.
func closeIdle(db *sql.DB) {
	db.SetMaxIdleConns(0)
	db.SetMaxIdleConns(poolSize)
}

func restartUnderLoad(t *trial, down func(context.Context) error) {
	t.startMany(2)
	stop := t.keepProducing(20, 5)
	progress := func(when string) {
		before := t.broker.count()
		t.await("messages to flow "+when, func() bool { return t.broker.count() > before+200 })
	}
	for n := range t.size(4, 2) {
		progress(fmt.Sprintf("before outage %d", n+1))
		t.restart(down)
		began := time.Now()
		progress("after the server is back")
		t.note("work went on %v after the server answered", time.Since(began).Round(time.Millisecond))
	}
	committed, refused, doubtful := stop()
	t.note("%d transactions committed, %d refused, %d in doubt", committed, refused, doubtful)
	if refused+doubtful == 0 {
		t.fail("no producer noticed that the server was down")
	}
	t.finish()
}
