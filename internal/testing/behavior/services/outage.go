package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
)

const (
	maxBacklog = 10
	mails      = 3 * maxBacklog
)

var (
	mailed = outbox.Event[Entry]{Type: "mailed"}

	errProviderDown = errors.New("the mail provider is down")
)

// A holdup is a way in which mails wait.
type holdup struct {
	name                string
	hasHandler, hasKeys bool
}

// outage handles mails and payments. More mails wait than MaxBacklog allows, and payments must go on.
func outage(ctx context.Context, a *app) {
	for _, h := range []holdup{
		{name: "unavailable with keys", hasHandler: true, hasKeys: true},
		{name: "unavailable without keys", hasHandler: true},
		{name: "no handler with keys", hasKeys: true},
		{name: "no handler without keys"},
	} {
		a.payDuring(ctx, h)
		a.resetBilling(ctx)
	}
}

// payDuring reports what becomes of a payment that arrives while the mails wait.
func (a *app) payDuring(ctx context.Context, h holdup) {
	source := make(feed)
	c := must(consumer.Open(ctx, a.db, a.dialect, consumer.Config{
		Name: "billing", Source: source,
		Receive:  receive.Config{Plain: true, MaxBacklog: maxBacklog},
		Handlers: consumer.Settings{Timeout: never},
		Relay:    eager,
	}))
	a.handle(c, paid, func(_ context.Context, tx transaction, e Entry) error { return tx.save(e) })
	if h.hasHandler {
		a.handle(c, mailed, func(context.Context, transaction, Entry) error { return consumer.Unavailable(errProviderDown) })
	}
	stop := start(ctx, c.Run)
	defer stop()

	// A receiver with any room takes a whole batch.
	source <- h.mails()
	await("the mails to be parked", func() bool { return must(c.Outbox().Stats(ctx)).Retry == mails })

	// No message is ready now, so a full receiver stays full until the mails can be sent.
	source <- []receive.Delivery{delivery(paid.Type, Entry{h.name, 1})}
	var payments int
	var full bool
	await("the payment or a full receiver", func() bool {
		payments = len(a.entries(ctx, h.name))
		full = c.Receiver().State().Full
		return payments > 0 || full
	})
	report(h.name, fmt.Sprintf("payments: %d, receiver is full: %t", payments, full))
}

func (h holdup) mails() (all []receive.Delivery) {
	for n := range mails {
		d := delivery(mailed.Type, Entry{fmt.Sprint("reader ", n), n})
		if !h.hasKeys {
			d.Key = ""
		}
		all = append(all, d)
	}
	return all
}
