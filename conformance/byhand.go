package conformance

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// This file makes a relay's calls to the store directly, so that a scenario decides each step.

// holder is the owner name under which trial.hold claims lane 0.
const holder = "holder"

// hold claims or reclaims lane 0 with a long lease.
func (t *trial) hold() dialect.Lease { return t.awaitClaim(t.box, holder, longTime) }

// claim claims lane 0 of box. The lane must be free or already belong to owner.
func (t *trial) claim(box *outbox.Outbox, owner string, ttl time.Duration) dialect.Lease {
	epoch, ok, err := box.Store().Claim(t.ctx, box.DB(), 0, owner, ttl)
	t.must(err, "claim lane 0")
	if !ok {
		t.fail("lane 0 is free, but %q could not claim it", owner)
	}
	return dialect.Lease{Lane: 0, Owner: owner, Epoch: epoch}
}

// awaitClaim claims lane 0, waiting until the previous lease ends or a lost session releases its lock.
func (t *trial) awaitClaim(box *outbox.Outbox, owner string, ttl time.Duration) dialect.Lease {
	lease := dialect.Lease{Lane: 0, Owner: owner}
	t.await(fmt.Sprintf("%q to get lane 0", owner), func() bool {
		epoch, ok, err := box.Store().Claim(t.ctx, box.DB(), 0, owner, ttl)
		t.must(err, "claim lane 0")
		lease.Epoch = epoch
		return ok
	})
	return lease
}

func (t *trial) release(lease dialect.Lease) {
	t.must(t.store().Release(t.ctx, t.db, lease), "release")
}

// poll returns the first lane with work for the owner, if there is one.
func (t *trial) poll(owner string) []dialect.Candidate {
	lanes, err := t.store().Poll(t.ctx, t.db, owner, 1)
	t.must(err, "poll")
	return lanes
}

// ready reads the ready rows of lane 0.
func (t *trial) ready() []dialect.Row {
	rows, err := t.store().Ready(t.ctx, t.db, 0, 0, dialect.Limit{Rows: 1000})
	t.must(err, "read ready")
	return rows
}

// due reads the parked rows of lane 0 that are due.
func (t *trial) due() []dialect.Row {
	rows, err := t.store().Due(t.ctx, t.db, 0, dialect.Limit{Rows: 1000})
	t.must(err, "read due")
	return rows
}

func refs(rows []dialect.Row) []dialect.Ref {
	list := make([]dialect.Ref, len(rows))
	for i := range rows {
		list[i] = rows[i].Ref()
	}
	return list
}

// settle stores a settlement, and ends the scenario if that fails.
func (t *trial) settle(lease dialect.Lease, s dialect.Settlement) {
	t.must(refused(t.store().Settle(t.ctx, t.db, lease, longTime, s)), "settle under a valid lease (epoch %d)", lease.Epoch)
}

var errLeaseRefused = errors.New("the store refused the lease")

// refused turns a store's refusal of a lease into an error.
func refused(ok bool, err error) error {
	if err == nil && !ok {
		return errLeaseRefused
	}
	return err
}

// fill inserts n messages into a one-lane outbox and settles them as published. If keep is
// set, it archives them.
func (t *trial) fill(box *outbox.Outbox, n int, keep bool) {
	const most = 1000
	store, db := box.Store(), box.DB()
	lease := t.claim(box, holder, longTime)
	payload := make([]byte, 100)
	var after int64
	for done := 0; done < n; {
		t.do("passed messages through: %d of %d", done, n)
		batch := make([]outbox.Message, min(most, n-done))
		for i := range batch {
			batch[i] = outbox.Message{Topic: "filled", Type: "filled", Key: fmt.Sprint("key-", i%50), Payload: payload}
		}
		t.must(commitTo(t.ctx, box, batch...), "enqueue")
		rows, err := store.Ready(t.ctx, db, 0, after, dialect.Limit{Rows: most})
		t.must(err, "read ready")
		if len(rows) != len(batch) {
			t.fail("%d of %d messages are ready", len(rows), len(batch))
		}
		after = rows[len(rows)-1].Seq
		t.must(refused(store.Settle(t.ctx, db, lease, longTime, dialect.Settlement{Archive: keep, Published: refs(rows)})), "settle")
		done += len(batch)
	}
	t.must(store.Release(t.ctx, db, lease), "release")
}

// clear removes the ready and parked messages of lane 0 and frees the lane.
func (t *trial) clear() {
	t.discard(outbox.Filter{All: true, States: allStates})
	lease := t.hold()
	for rows := t.ready(); len(rows) > 0; rows = t.ready() {
		t.settle(lease, dialect.Settlement{Published: refs(rows)})
	}
	t.release(lease)
}

// snapshot describes lane 0 and the lanes' owners, to detect changes.
func (t *trial) snapshot() string {
	var b strings.Builder
	for _, row := range t.ready() {
		fmt.Fprintf(&b, "ready %d; ", row.Seq)
	}
	for _, p := range t.parked(everything) {
		fmt.Fprintf(&b, "%s %d seq %d attempts %d; ", p.State, p.Pos, p.Seq, p.Attempts)
	}
	s := t.stats()
	fmt.Fprintf(&b, "lanes held %d, expired %d", s.LanesHeld, s.LanesExpired)
	return b.String()
}
