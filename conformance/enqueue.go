package conformance

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// enqueueScenarios: cover the producer's transaction.
var enqueueScenarios = []Scenario{
	{
		Name:    "Enqueue/RollbackLeavesNothing",
		Promise: "a message whose transaction rolled back does not exist, and nothing of it is published",
		run:     rollbackLeavesNothing,
	},
	{
		Name:    "Enqueue/LateCommitIsDelivered",
		Promise: "a transaction that commits after later ones were published is published too, at once",
		lanes:   1,
		run:     lateCommitIsDelivered,
	},
}

func rollbackLeavesNothing(t *trial) {
	// The business row is a row of the inbox: a table that exists anyway.
	w := t.beginOn(t.box) // a service that has an inbox, too
	w.enqueue(t.message("a"), t.message("b"), t.message(""))
	delayed := t.message("c")
	delayed.Delay = 1
	w.enqueue(delayed)
	_, err := t.store().Record(t.ctx, w.tx, "business", "order-1")
	t.must(err, "write the business row")
	w.rollBack()

	if found, err := t.store().Recorded(t.ctx, t.db, "business", "order-1"); err != nil || found {
		t.fail("the business row is there after the rollback: %v %v", found, err)
	}
	if s := t.stats(); s.Ready+s.Scheduled+s.Retry+s.Held+s.Dead != 0 {
		t.fail("after the rollback %d messages are ready and %d scheduled", s.Ready, s.Scheduled)
	}
	// A mix: what commits is delivered, what does not is never seen.
	t.start()
	t.revision = make(map[string]int64)
	t.produce(load{messages: 200, keys: 20, perTx: 5, unkeyed: 10, rollBack: 0.3})
	t.settleDown()
}

func lateCommitIsDelivered(t *trial) {
	t.start()
	late := t.begin()
	first := t.message("late")
	late.enqueue(first)

	if !t.othersMayWrite() {
		// On an engine with one writer nobody can commit in between, so the late
		// one is simply the next.
		late.commit()
		t.enqueue("late", 1)
		t.settleDown()
		return
	}
	// With one lane, the reader has certainly moved past the late seq.
	for range 3 {
		t.enqueue("other", 20)
	}
	t.awaitPublished()
	t.awaitEmpty()
	late.commit()
	t.await("the late transaction's message to be published", func() bool { return t.broker.count(first.ID) == 1 })
	t.settleDown()
}

// othersMayWrite reports whether a second transaction can write while one that has
// written is open.
func (t *trial) othersMayWrite() bool {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	var err error
	m, done := t.message(""), make(chan struct{})
	go func() {
		defer close(done)
		tx, end, failed := dialect.Begin(ctx, t.target.Dialect, t.db, nil)
		if err = failed; err == nil {
			_, err = t.box.Enqueue(ctx, tx, m)
			_ = end.Rollback()
		}
	}()
	if !t.returns(done, 100, 10*time.Millisecond) {
		cancel()
		<-done
	}
	if err != nil {
		t.note("the engine lets one transaction write at a time: %v", err)
	}
	return err == nil
}
