package conformance

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// holder is the owner that hold uses.
const holder = "holder"

// hold claims or reclaims lane 0 with a long lease.
func (t *trial) hold() dialect.Lease {
	lease := dialect.Lease{Lane: 0, Owner: holder}
	// A lost session may still lock the lane.
	t.await("a claim of lane 0, which is free or the claimer's own", func() bool {
		epoch, ok, err := t.store().Claim(t.ctx, t.db, 0, holder, longTime)
		t.must(err, "claim lane 0")
		lease.Epoch = epoch
		return ok
	})
	return lease
}

// claim takes lane 0 by hand, for a relay's shortest lease.
func (t *trial) claim(owner string) dialect.Lease {
	epoch, ok, err := t.store().Claim(t.ctx, t.db, 0, owner, leaseTime)
	t.must(err, "claim lane 0")
	if !ok {
		t.fail("lane 0 is free and %q could not claim it", owner)
	}
	return dialect.Lease{Lane: 0, Owner: owner, Epoch: epoch}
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

// settle settles by hand and must succeed.
func (t *trial) settle(lease dialect.Lease, s dialect.Settlement) {
	ok, err := t.store().Settle(t.ctx, t.db, lease, longTime, s)
	t.must(err, "settle")
	if !ok {
		t.fail("a settle was refused under a valid lease (epoch %d)", lease.Epoch)
	}
}

var errLeaseRefused = errors.New("refused: the lease is said to be lost")

func refused(ok bool, err error) error {
	if err == nil && !ok {
		return errLeaseRefused
	}
	return err
}

// fill inserts n messages into a one-lane outbox and settles them as published. keep
// archives them.
func (t *trial) fill(box *outbox.Outbox, n int, keep bool) {
	const most = 1000
	store, db := box.Store(), box.DB()
	epoch, ok, err := store.Claim(t.ctx, db, 0, holder, 10*time.Minute)
	t.must(err, "claim lane 0")
	if !ok {
		t.fail("lane 0 could not be claimed")
	}
	lease := dialect.Lease{Lane: 0, Owner: holder, Epoch: epoch}
	payload := make([]byte, 100)
	var after int64
	for done := 0; done < n; {
		t.do("passed messages through: %d of %d", done, n)
		batch := make([]outbox.Message, min(most, n-done))
		for i := range batch {
			batch[i] = outbox.Message{Topic: "filled", Type: "filled", Key: fmt.Sprint("key-", i%50), Payload: payload}
		}
		tx, err := db.BeginTx(t.ctx, nil)
		t.must(err, "begin")
		_, err = box.Enqueue(t.ctx, tx, batch...)
		t.must(err, "enqueue")
		t.must(tx.Commit(), "commit")
		rows, err := store.Ready(t.ctx, db, 0, after, dialect.Limit{Rows: most})
		t.must(err, "read ready")
		if len(rows) != len(batch) {
			t.fail("%d of %d messages are ready", len(rows), len(batch))
		}
		after = rows[len(rows)-1].Seq
		ok, err := store.Settle(t.ctx, db, lease, 10*time.Minute, dialect.Settlement{Archive: keep, Published: refs(rows)})
		t.must(err, "settle")
		if !ok {
			t.fail("a settle was refused under a valid lease")
		}
		done += len(batch)
	}
	t.must(store.Release(t.ctx, db, lease), "release")
}

// clear empties the ready and parked messages of lane 0 and frees it.
func (t *trial) clear() {
	_, err := t.operator.Discard(t.ctx, outbox.Filter{All: true, States: allStates}, 0)
	t.must(err, "discard what is parked")
	lease := t.hold()
	for {
		rows := t.ready()
		if len(rows) == 0 {
			break
		}
		t.settle(lease, dialect.Settlement{Published: refs(rows)})
	}
	t.must(t.store().Release(t.ctx, t.db, lease), "release")
}

// snapshot describes lane 0 and the lanes' owners, to detect changes.
func (t *trial) snapshot() string {
	var b strings.Builder
	rows, err := t.store().Ready(t.ctx, t.db, 0, 0, dialect.Limit{Rows: 1000})
	t.must(err, "read ready")
	for i := range rows {
		fmt.Fprintf(&b, "ready %d; ", rows[i].Seq)
	}
	parked, err := t.operator.Parked(t.ctx, outbox.Filter{All: true}, 0, 1000)
	t.must(err, "list parked")
	for i := range parked {
		p := &parked[i]
		fmt.Fprintf(&b, "%s %d seq %d attempts %d; ", p.State, p.Pos, p.Seq, p.Attempts)
	}
	s := t.stats()
	fmt.Fprintf(&b, "lanes held %d, expired %d", s.LanesHeld, s.LanesExpired)
	return b.String()
}
