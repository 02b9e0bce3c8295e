package conformance

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
)

// fenceHoldsTheLane settles under an expired lease while another owner claims the lane
// before each step in turn. A fence that checks without locking lets both succeed.
var fenceHoldsTheLane = Scenario{
	Name: "Settle/FenceHoldsTheLane",
	Promise: "once a settle has verified its lease, no one can claim the lane until it ends; if the lane was claimed " +
		"first, the settle changes nothing",
	lanes: 1,
	run: func(t *trial) {
		for _, c := range []struct {
			name       string
			settlement func(rows []dialect.Row) dialect.Settlement
		}{
			{"published", func(rows []dialect.Row) dialect.Settlement {
				return dialect.Settlement{Archive: true, Published: refs(rows)}
			}},
			{"all outcomes", func(rows []dialect.Row) dialect.Settlement {
				return dialect.Settlement{
					Archive: true, Published: refs(rows[:1]), Hold: refs(rows[2:]),
					Failed: []dialect.Failure{{Ref: rows[1].Ref(), Attempts: 1, Delay: time.Hour, Blocking: true, Reason: "refused"}},
				}
			}},
		} {
			step := 1
			for t.claimedBefore(step, c.name, c.settlement) {
				step++
			}
		}
	},
}

// claimedBefore runs a settle and lets another owner claim the lane just before the given step.
// It reports whether the settle has that many steps.
func (t *trial) claimedBefore(step int, name string, settlement func(rows []dialect.Row) dialect.Settlement) bool {
	messages := t.enqueue("k", 3)
	began := time.Now()
	old := t.claim(t.box, "old", time.Millisecond)
	interval := max(10*time.Millisecond, time.Since(began)/4) // twenty intervals outlast a claim that is not blocked
	t.await("the lease to end", func() bool { return len(t.poll("new")) == 1 })
	rows := t.ready()
	if len(rows) != len(messages) {
		t.fail("%d rows are ready, not %d", len(rows), len(messages))
	}

	// Use another store, since a store may queue its own writers.
	other := t.newBox(t.open(), t.target.Dialect)
	t.must(other.DB().PingContext(t.ctx), "connect")
	defer other.DB().Close()
	var claim struct {
		epoch int64
		ok    bool
		err   error
	}
	claimed := make(chan struct{})
	early := false // the claim returned before the settle resumed
	steps := 0
	db := t.adopt(sqlhook.Open(t.open(), sqlhook.Hooks{Before: func(sqlhook.Statement) error {
		steps++
		if steps != step {
			return nil
		}
		go func() {
			defer close(claimed)
			claim.epoch, claim.ok, claim.err = other.Store().Claim(t.ctx, other.DB(), 0, "new", longTime)
		}()
		early = t.returns(claimed, 20, interval) // the claim may wait for the settle
		return nil
	}}))
	settled, err := t.store().Settle(t.ctx, db, old, time.Millisecond, settlement(rows))
	if err != nil && t.target.Dialect.Classify(err) != dialect.Conflict {
		t.fail("%s, another's claim before step %d: settle: %v", name, step, err)
	}
	settled = settled && err == nil
	if steps < step {
		t.clearLane(old)
		return false
	}
	<-claimed
	if claim.err != nil && t.target.Dialect.Classify(claim.err) != dialect.Conflict { // a lock timeout is allowed
		t.must(claim.err, "claim as another owner before step %d of a settle", step)
	}
	won := claim.ok && claim.err == nil
	if won && early && settled {
		t.fail("%s: another owner claimed the lane before step %d of a settle, and the settle took effect all the same: the fence does not hold", name, step)
	}
	if left := len(t.ready()); settled != (left == 0) {
		t.fail("%s, another's claim before step %d: the settle returned %t, and %d of %d rows are ready", name, step, settled, left, len(rows))
	}
	if won {
		old = dialect.Lease{Lane: 0, Owner: "new", Epoch: claim.epoch}
	}
	t.clearLane(old)
	return true
}

// clearLane ends a lease, settles the lane's ready messages and frees it.
func (t *trial) clearLane(lease dialect.Lease) {
	t.release(lease)
	own := t.claim(t.box, "clear", longTime)
	t.settle(own, dialect.Settlement{Archive: true, Published: refs(t.ready())})
	t.discard(everything)
	t.release(own)
}
