package conformance

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/receive"
)

var withoutTxHoldsNothing = Scenario{
	Name:    "Consumer/WithoutTxHoldsNothing",
	Promise: "handlers without a transaction hold no connection and no lock, run in order per key in spite of passing errors, and skip a message that is recorded",
	lanes:   1,
	run: func(t *trial) {
		const keys = 6
		in := t.second()
		all := t.incoming(t.spread(5*keys, inTurn(keys))...)
		f := &feed{t: t}
		c := t.bareConsumer(in, consumer.Config{Source: f})
		c.Outbox().DB().SetMaxOpenConns(1)
		slow := t.gate()
		var running, calls atomic.Int64
		for _, e := range usualTypes {
			consumer.HandleWithoutTx(c, e, func(ctx context.Context, _ int64) error {
				m := consumer.Message(ctx)
				running.Add(1)
				defer running.Add(-1)
				slow.pass(ctx)
				if m.Attempt == 1 && m.Revision == 2 {
					return errHandler
				}
				// Like another service, the effect drops a repeat by its id.
				calls.Add(1)
				return sqltx.Run(ctx, t.target.Dialect, c.Outbox().DB(), nil, func(ctx context.Context, tx *sql.Tx) error {
					fresh, err := t.store().Record(ctx, tx, "service", m.ID.String())
					if err != nil || !fresh {
						return err
					}
					return t.takeEffect(ctx, tx, &m)
				})
			})
		}
		t.start()
		t.background("a consumer", c.Run)
		f.add(receive.Batch, deliveries(all[:keys]...)...)
		t.await("a call for each key at once, on a pool of one connection", func() bool { return running.Load() >= keys })
		f.add(receive.Batch, deliveries(all...)...)
		t.await("deliveries to be stored during those calls", f.drained)
		slow.open()
		t.awaitWaiting(in, 0, 0, 0)

		before := calls.Load()
		t.must(errors.Join(c.Publish(t.ctx, all)...), "pass handled messages again")
		if again := calls.Load() - before; again > 0 {
			t.error("the handlers ran again for %d messages that were handled", again)
		}
		t.finishWithoutDuplicates()
	},
}
