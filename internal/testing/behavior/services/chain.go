package main

import (
	"context"
	"os"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var invoiced = outbox.Event[Entry]{Topic: "invoices", Type: "invoiced"}

// untilEmpty makes a relay or a consumer end once it has nothing left to do.
var untilEmpty = relay.Config{UntilEmpty: true, Lease: never, PublishTimeout: never}

// chain runs two services: billing turns orders into invoices, and a ledger must get each committed invoice.
// A second tenant runs billing under the same names, in the database OTHER_TENANT_DSN.
func chain(ctx context.Context, a *app) {
	ledger := must(consumer.Open(ctx, a.db, a.dialect, consumer.Config{
		Name:     "ledger",
		Handlers: consumer.Settings{Timeout: never},
		Relay:    untilEmpty,
	}))
	a.handle(ledger, invoiced, func(_ context.Context, tx transaction, e Entry) error { return tx.save(e) })

	// The first run charges a wrong fee. The team corrects it, and starts over.
	a.invoice(ctx, "joe", 100)
	a.forward(ctx, ledger)
	a.resetBilling(ctx)
	a.invoice(ctx, "joe", 200)
	a.forward(ctx, ledger)

	// The tenants' orders have the same ids, but their fees differ.
	other := open(ctx, "sql", os.Getenv("OTHER_TENANT_DSN"))
	defer other.db.Close()
	a.invoice(ctx, "kim", 300)
	a.forward(ctx, ledger)
	other.invoice(ctx, "kim", 400)
	other.forward(ctx, ledger)

	check(ledger.Run(ctx))
	check(ledger.Receiver().Close())
	report("ledger after a corrected rerun", a.entries(ctx, "joe"))
	report("ledger of two tenants", a.entries(ctx, "kim"))
}

// invoice receives three orders of an account, and enqueues an invoice for each.
func (a *app) invoice(ctx context.Context, account string, fee int) {
	q := &queue{stored: make(chan struct{})}
	for n := range 3 {
		q.add(placed.Type, Entry{account, n})
	}
	c := must(consumer.Open(ctx, a.db, a.dialect, consumer.Config{
		Name: "billing", Source: q,
		Receive:  receive.Config{Plain: true},
		Handlers: consumer.Settings{Timeout: never},
		Relay:    eager,
	}))
	a.handle(c, placed, func(ctx context.Context, tx transaction, e Entry) error {
		e.Cents += fee
		_, err := invoiced.Enqueue(ctx, a.box, tx.outbox, e.Account, e)
		return err
	})
	stop := start(ctx, c.Run)
	<-q.stored
	awaitIdle(ctx, c.Outbox())
	stop()
}

// forward relays the service's outgoing messages to the next service.
func (a *app) forward(ctx context.Context, next *consumer.Consumer) {
	r := must(relay.New(a.box, next.Receiver(), untilEmpty))
	check(r.Run(ctx))
}
