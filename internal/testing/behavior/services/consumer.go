package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var (
	paid     = outbox.Event[Entry]{Type: "paid"}
	refunded = outbox.Event[Entry]{Type: "refunded"}
	metered  = outbox.Event[Entry]{Type: "metered"}
	credited = outbox.Event[Entry]{Topic: "credits", Type: "credited"}
)

// eager makes a consumer notice new messages soon.
var eager = relay.Config{PollMax: 50 * time.Millisecond, Lease: never}

// billing is a consumer with several handlers.
func billing(ctx context.Context, a *app) {
	q := &queue{stored: make(chan struct{})}
	for n, messageType := range []string{"paid", "refunded", "metered", "metered", "viewed", "paid"} {
		q.add(messageType, Entry{"eve", n})
	}
	q.add("paid", Entry{"fay", -1})
	q.add("paid", Entry{"fay", 1})

	c := must(consumer.Open(ctx, a.db, a.dialect, consumer.Config{
		Name: "billing", Source: q,
		Receive:  receive.Config{Plain: true},
		Handlers: consumer.Settings{Timeout: never, RetryMin: time.Millisecond},
		Relay:    eager,
	}))
	c.Ignore("viewed")
	a.handle(c, paid, func(_ context.Context, tx transaction, e Entry) error {
		if e.Cents < 0 {
			return consumer.Permanent(errDeclined)
		}
		return tx.save(e)
	})
	a.handle(c, refunded, func(ctx context.Context, tx transaction, e Entry) error {
		check(tx.save(e))
		must(credited.Enqueue(ctx, a.box, tx.outbox, e.Account, e))
		if consumer.Message(ctx).Attempt == 1 {
			return errDeclined
		}
		return nil
	})
	consumer.HandleBatch(c, metered, func(ctx context.Context, tx *sql.Tx, all []Entry) error {
		for _, e := range all {
			must(tx.ExecContext(ctx, e.insert()))
		}
		return nil
	})

	stop := start(ctx, c.Run)
	<-q.stored
	awaitIdle(ctx, c.Outbox())
	stop()
	report("entries", a.entries(ctx, "eve"))
	report("entries behind a dead message", a.entries(ctx, "fay"))
	report("follow-up events", must(a.box.Stats(ctx)).Ready)
	reportWaiting(ctx, c.Outbox())
}

// resetBilling makes the stopped consumer billing forget all its messages.
func (a *app) resetBilling(ctx context.Context) {
	for _, table := range []string{"billing", "billing_parked", "billing_done", "billing_inbox"} {
		must(a.db.ExecContext(ctx, "DELETE FROM "+table))
	}
}

// jobs enqueues work for itself, and handles it.
func jobs(ctx context.Context, a *app) {
	c := must(consumer.Open(ctx, a.db, a.dialect, consumer.Config{Name: "billing", Relay: oneByOne}))
	cost := a.meter()
	a.handle(c, placed, func(_ context.Context, tx transaction, e Entry) error {
		cost.tick()
		return tx.save(e)
	})
	check(a.inTx(ctx, func(tx transaction) error {
		for n := range series {
			must(placed.Enqueue(ctx, c.Outbox(), tx.outbox, "gus", Entry{"gus", n}))
		}
		return nil
	}))
	cost.run(ctx, c.Run)
	cost.report()
	report("entries", a.entries(ctx, "gus"))
}

// deduplicate reads its broker itself, and uses only the inbox.
func deduplicate(ctx context.Context, a *app) {
	in := must(inbox.New(a.dialect, inbox.Config{}))
	check(in.Check(ctx, a.db))
	handle := func(n int, result error) (bool, error) {
		return in.Handle(ctx, a.db, "mailer", fmt.Sprint(n), func(ctx context.Context, tx *sql.Tx) error {
			must(tx.ExecContext(ctx, Entry{"hal", n}.insert()))
			return result
		})
	}
	_, err := handle(0, errDeclined)
	report("rollback", errors.Is(err, errDeclined))
	cost := a.meter()
	for n := range series {
		cost.tick()
		must(handle(n, nil))
	}
	cost.report()
	report("duplicate handled", must(handle(0, nil)))

	for range 2 {
		check(a.inTx(ctx, func(tx transaction) error {
			fresh, err := in.Record(ctx, tx.outbox, "mailer", "in its own transaction")
			if !fresh {
				return err
			}
			return tx.save(Entry{"hal", 100})
		}))
	}
	report("entries", a.entries(ctx, "hal"))
	a.reportSessions()
}
