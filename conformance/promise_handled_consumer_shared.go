package conformance

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// shared returns a scenario whose consumers have Settings.ShareTx.
func shared(s Scenario) Scenario {
	s.Name += "WithSharedTx"
	s.Promise = "if handlers may share transactions: " + s.Promise
	s.shareTx = true
	return s
}

// asBatch passes messages to a consumer as its relay passes a batch.
func (t *trial) asBatch(c *consumer.Consumer, messages []relay.Message) error {
	ctx := handling.WithCall(t.ctx, handling.Call{Batch: true})
	return errors.Join(c.Publish(ctx, messages)...)
}

var sharedTxIsAtomic = Scenario{
	Name:    "Consumer/SharedTxIsAtomic",
	Promise: "messages that share a transaction take effect together or not at all, a failure blames none of them, and a duplicate among them is dropped",
	shareTx: true,
	run: func(t *trial) {
		all := t.incomingAs(placed, committed, t.spread(6, inTurn(2))...) // a transaction has one type
		cured := false
		transactions := make(map[*sql.Tx]bool)
		c := t.newConsumer(t.box, consumer.Config{}, func(_ context.Context, tx *sql.Tx, m *relay.Message) error {
			transactions[tx] = true
			if m.ID == all[4].ID && !cured {
				return consumer.Permanent(errHandler)
			}
			return nil
		})
		t.must(t.asBatch(c, all[:2]), "handle two messages")
		if err := t.asBatch(c, all); err == nil || relay.IsPermanent(err) {
			t.fail("a transaction with a bad message has the result %v, want an error that makes no message dead", err)
		}
		t.expect("effects after the failure", t.effects(), 2)
		cured = true
		t.must(t.asBatch(c, all), "handle all messages")
		t.expect("transactions", len(transactions), 3)
		t.start()
		t.finishWithoutDuplicates()
	},
}

var batchDeadlockIsFree = Scenario{
	Name:    "Consumer/BatchDeadlockIsFree",
	Promise: "the messages of batches that deadlock spend no attempt, and take effect once and in order",
	lanes:   1,
	run: func(t *trial) {
		possible := t.canDeadlock()
		// A consumer keeps two connections for its relay.
		if size := pool.Use(engine.Of(t.box), t.db).Size; possible && size < 4 {
			t.omit(gap("the pool is too small for two batches, so none can deadlock", "give the pool of Target.Open at least 4 connections"))
			possible = false
		}
		d := t.deadlock("batch", possible)
		in := t.second()
		c := t.bareConsumer(in, consumer.Config{Concurrency: 8, Handlers: consumer.Settings{BatchSize: 4, Timeout: t.target.Timeout}})
		var batches atomic.Int64
		handleAllInBatches(c, func(ctx context.Context, tx *sql.Tx, batch []int64) error {
			if side := int(batches.Add(1)) - 1; side < 2 && len(batch) > 1 {
				if err := d.enter(ctx, tx, side); err != nil {
					return err
				}
			}
			for _, m := range consumer.Messages(ctx) {
				t.expect("the attempt of a message", m.Attempt, 1)
				if err := t.takeEffect(ctx, tx, &m); err != nil {
					return err
				}
			}
			return nil
		})
		all := t.incoming(t.spread(16, inTurn(8))...)
		t.onCleanup(func() { _ = c.Receiver().Close() })
		t.must(errors.Join(c.Receiver().Publish(t.ctx, all)...), "store the messages")
		t.start()
		t.background("a consumer", c.Run)
		t.awaitWaiting(in, 0, 0, 0)
		t.finishWithoutDuplicates()
		d.confirm()
	},
}
