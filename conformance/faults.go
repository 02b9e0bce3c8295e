package conformance

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// faultScenarios: relays that die or lose the database.
var faultScenarios = []Scenario{
	{
		Name: "Relay/KilledRelayIsTakenOver",
		Promise: "after a relay is killed with SIGKILL, another delivers its messages within the lease plus one poll; only " +
			"messages in flight may repeat",
		Needs: []Need{Children},
		run:   killedRelayIsTakenOver,
	},
	{
		Name:    "Relay/PausedRelayIsFenced",
		Promise: "a relay that resumes after its lease expired changes nothing in the lanes it lost",
		Needs:   []Need{Children, Pausing},
		lanes:   1,
		run:     pausedRelayIsFenced,
	},
	{
		Name:    "Relay/ConnectionLost",
		Promise: "wherever the connection to the database is cut, nothing is lost, and no message repeats unless its lease ran out",
		Needs:   []Need{Networked},
		run:     connectionLost,
	},
	{
		Name:    "Settle/ConflictIsRetriedNotRepublished",
		Promise: "a settle is retried after a deadlock, a lock timeout or an unknown outcome; nothing is published twice",
		run:     conflictIsRetried,
	},
}

func killedRelayIsTakenOver(t *trial) {
	t.leaseEndsByItself()
	for _, at := range []point{atClaimed, atPublished, inSettle, atSettled} {
		t.produce(load{messages: 200, keys: 40, perTx: 20})
		victim := t.spawn(childWith{stopAt: at})
		victim.awaitStop()
		if at != inSettle { // where it may lock the lanes
			t.leasesEndWithin(victim.name, longTime)
		}
		victim.kill()
		t.takeOver()
	}
	t.verify()
}

// leaseEndsByItself kills a relay with a short lease. The first poll after that lease must
// offer its lane.
func (t *trial) leaseEndsByItself() {
	t.produce(load{messages: 20, keys: 5})
	victim := t.spawn(childWith{stopAt: atClaimed, config: shortLease})
	victim.awaitStop()
	victim.kill()
	killed := time.Now()
	t.await("the lease to be over", func() bool { return time.Since(killed) > leaseTime+pollTime+t.step() })
	held, err := leasesOf(t.ctx, t.box, victim.name)
	t.must(err, "poll")
	// A claim that timed out may take effect at any later moment.
	if len(held) > 0 && victim.saw("Erred") == 0 {
		t.fail("lane %d is still held %v after its relay was killed, and the lease is %v", held[0].Lane, time.Since(killed), leaseTime)
	}
	t.takeOver()
	t.note("with a lease of %v, the messages were delivered %v after the kill", leaseTime, time.Since(killed).Round(time.Millisecond))
}

// takeOver runs a new relay until the tables are empty.
func (t *trial) takeOver() {
	next := t.start()
	t.awaitPublished()
	t.awaitEmpty()
	next.stop()
}

func pausedRelayIsFenced(t *trial) {
	messages := t.enqueue("k", 5)
	// A process paused in a heartbeat would block everyone on a single-writer engine.
	paused := t.spawn(childWith{stopAt: atPublished, config: func(c *relay.Config) { c.Heartbeat = relay.NoHeartbeat }})
	paused.awaitStop()
	paused.pause()
	// The next owner is in the middle of its first publish when the old one goes on.
	middle := t.gate()
	again := t.broker.when(anyMessage, after(middle, acceptIt))
	next := t.start()
	t.await("another relay to claim the lane of the paused one and publish", func() bool {
		return len(eventsOf[relay.Claimed](next)) > 0 && again.seen() > 0
	})
	paused.proceed()
	paused.resume()
	t.await("the paused relay to settle, or to find its lease lost", func() bool { return paused.saw("LeaseLost")+paused.saw("Settled") > 0 })
	if s := t.stats(); s.Ready != int64(len(messages)) {
		t.error("the paused relay's settle took effect: %d of %d messages are ready while their new owner publishes them", s.Ready, len(messages))
	}
	if paused.saw("LeaseLost") == 0 {
		t.error("the paused relay was told that its settle took effect")
	}
	middle.open()
	again.remove()
	t.enqueue("k", 5)
	t.settleDown()
}

func connectionLost(t *trial) {
	p, db := t.proxied()
	// Each statement is a few protocol messages. Counting them from the claim, or from the
	// read in a kept lane, reaches every step of a turn. Cuts alternate between the
	// statement and its answer.
	var armed atomic.Int64
	d := hooked(t.target.Dialect, hooks{before: func(_ context.Context, o op) error {
		if o.name == "claim" || o.name == "ready" {
			if n := int(armed.Swap(0)); n > 0 {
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
		t.awaitPublished()
		t.awaitEmpty()
	}
	t.note("%d connections were cut", p.Cuts())
	t.settleDown()
	t.noDuplicates()
}

func conflictIsRetried(t *trial) {
	classes := []dialect.Class{dialect.Conflict, dialect.Transient, dialect.OutcomeUnknown}
	dice := source(t.target.Seed, "conflicts")
	faults := make(map[int]int) // of the settle under way, by lane
	d := hooked(t.target.Dialect, settleFaults(func(lane int, done bool) error {
		if faults[lane] == 4 || dice.IntN(3) == 0 {
			if done {
				faults[lane] = 0
			}
			return nil
		}
		faults[lane]++
		if done { // it took effect, and the relay does not learn of it
			return inject(dialect.OutcomeUnknown, "the answer to the settle was lost")
		}
		return inject(classes[dice.IntN(len(classes))], "the settle was refused")
	}))
	r := t.startWith(relayWith{dialect: d, config: func(c *relay.Config) { c.Workers = 1 }})
	t.produce(load{messages: 300, keys: 30, perTx: 30})
	t.settleDown()
	if len(eventsOf[relay.SettleRetried](r)) == 0 {
		t.fail("no settle was tried again, though many were made to fail")
	}
	if lost := eventsOf[relay.LeaseLost](r); len(lost) > 0 {
		t.fail("the lease was lost %d times", len(lost))
	}
}
