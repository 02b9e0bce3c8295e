package conformance

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var batchIsSplit = Scenario{
	Name:    "Consumer/BatchIsSplit",
	Promise: "a batch handler applies each effect once and in order per key; if a batch fails, only its bad message spends an attempt and holds its key",
	lanes:   1,
	run: func(t *trial) {
		in := t.second()
		all := t.incoming(t.spread(30, inTurn(3))...)
		bad := all[13]
		var cured, batched atomic.Bool
		f := &feed{t: t}
		f.add(receive.Batch, deliveries(all...)...)
		c := t.bareConsumer(in, consumer.Config{Source: f})
		handleAllInBatches(c, func(ctx context.Context, tx *sql.Tx, values []int64) error {
			batched.CompareAndSwap(false, len(values) > 1)
			for _, m := range consumer.Messages(ctx) {
				if err := t.takeEffect(ctx, tx, &m); err != nil {
					return err
				}
				if m.ID == bad.ID && !cured.Load() {
					return consumer.Permanent(errHandler)
				}
			}
			return nil
		})
		t.start()
		t.background("a consumer", c.Run)
		free := slices.DeleteFunc(slices.Clone(all), func(m relay.Message) bool { return m.Key == bad.Key && m.Revision >= bad.Revision })
		t.awaitWaiting(in, 0, 1, int64(len(all)-len(free)-1))
		t.awaitEffects("the messages that the bad one does not precede", free...)
		if !batched.Load() {
			t.error("the handler never got more than one message")
		}
		cured.Store(true)
		_, err := c.Outbox().Requeue(t.ctx, everything, 0)
		t.must(err, "requeue")
		t.awaitWaiting(in, 0, 0, 0)
		t.finishWithoutDuplicates()
	},
}

var earlyCommitIsDead = Scenario{
	Name:    "Consumer/EarlyCommitIsDead",
	Promise: "if a handler fails after its transaction was committed, its message is dead with that reason, and does not pass as a duplicate",
	lanes:   1,
	run: func(t *trial) {
		in := t.second()
		t.start()
		c, f := t.consume(in, consumer.Config{}, func(_ context.Context, tx *sql.Tx, _ *relay.Message) error {
			if err := tx.Commit(); err != nil {
				return err
			}
			return errHandler
		})
		f.add(1, deliveries(t.incoming(t.message("key"))...)...)
		t.await("the delivery to be stored", f.drained)
		t.await("the message to be dead or done", func() bool {
			s, err := in.Stats(t.ctx)
			t.must(err, "stats")
			return s.Ready+s.Retry == 0
		})
		dead, err := c.Outbox().Parked(t.ctx, everything, 0, 1)
		t.must(err, "list parked messages")
		if len(dead) == 0 {
			t.fail("the message counts as handled, although its handler has never succeeded")
		}
		if !strings.Contains(dead[0].Reason, "committed before the handler had finished") {
			t.error("the message is %s with the reason %q, which does not name the commit", dead[0].State, dead[0].Reason)
		}
		t.finishWithoutDuplicates()
	},
}
