package main

import (
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

const schema = "CREATE TABLE IF NOT EXISTS invoices (id INTEGER PRIMARY KEY, cents INTEGER NOT NULL, paid BOOLEAN NOT NULL DEFAULT FALSE)"

// Order is the payload of every event.
type Order struct {
	ID       int64  `json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

var (
	orderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}
	orderPaid   = outbox.Event[Order]{Topic: "orders", Type: "order.paid"}
	mailDue     = outbox.Event[Order]{Topic: "jobs", Type: "mail.due"}
)

// A mailer sends an order's invoice. It may be called again with the same id. It marks an outage with [consumer.Unavailable].
type mailer func(ctx context.Context, id string, o Order) error

type service struct {
	billing  *consumer.Consumer // its outbox holds the incoming orders and the mail jobs
	webhooks *outbox.Outbox     // for all customers, each with its own topic
}

func newService(ctx context.Context, db *sql.DB, orders receive.Source, mail mailer) (*service, error) {
	if _, err := db.ExecContext(ctx, schema); err != nil {
		return nil, err
	}
	billing, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{
		Name:   "billing",
		Source: orders,
		Outbox: &outbox.Config{Inject: passTenant},
		Relay:  relay.Config{Tenant: "header:tenant"},
	})
	if err != nil {
		return nil, err
	}
	webhooks, err := outbox.New(db, sqlite.New(), outbox.Config{Prefix: "webhooks", Inject: passTenant})
	if err != nil {
		return nil, err
	}
	if _, err := webhooks.Migrate(ctx); err != nil {
		return nil, err
	}

	s := &service{billing: billing, webhooks: webhooks}
	consumer.Handle(billing, orderPlaced, s.writeInvoice)
	consumer.Handle(billing, orderPaid, s.settleInvoice)
	// The mail needs a type of its own: a type's handlers all have a transaction, or none has.
	consumer.HandleWithoutTx(billing, mailDue, func(ctx context.Context, o Order) error {
		return mail(ctx, consumer.Message(ctx).ID.String(), o)
	})
	return s, nil
}

// passTenant gives each follow-up the tenant of its cause. Follow-ups inherit no headers by themselves.
// In a batch of several tenants, it cannot know the cause, and gives none.
func passTenant(ctx context.Context, headers map[string]string) {
	tenant, ok := consumer.Message(ctx).Headers["tenant"]
	other := func(m relay.Message) bool { return m.Headers["tenant"] != tenant }
	if ok && !slices.ContainsFunc(consumer.Messages(ctx), other) {
		headers["tenant"] = tenant
	}
}

// writeInvoice commits the invoice, the mail job and the webhook together.
func (s *service) writeInvoice(ctx context.Context, tx *sql.Tx, o Order) error {
	if _, err := tx.ExecContext(ctx, "INSERT INTO invoices (id, cents) VALUES (?, ?)", o.ID, o.Cents); err != nil {
		return err
	}
	cause := consumer.Message(ctx)
	mailKey := "mail/" + cause.Key // with the order's own key, order.paid would wait for the mail
	if _, err := mailDue.EnqueueWithID(ctx, s.billing.Outbox(), tx, cause.FollowUpID("billing", "mail"), mailKey, o); err != nil {
		return err
	}
	return s.tellCustomer(ctx, tx, "invoice.created", o)
}

func (s *service) settleInvoice(ctx context.Context, tx *sql.Tx, o Order) error {
	if _, err := tx.ExecContext(ctx, "UPDATE invoices SET paid = TRUE WHERE id = ?", o.ID); err != nil {
		return err
	}
	return s.tellCustomer(ctx, tx, "invoice.paid", o)
}

// tellCustomer enqueues a webhook. It may have the order's key, because keys of different outboxes never wait for each other.
func (s *service) tellCustomer(ctx context.Context, tx *sql.Tx, eventType string, o Order) error {
	event := outbox.Event[Order]{Topic: o.Customer, Type: eventType}
	cause := consumer.Message(ctx)
	_, err := event.EnqueueWithID(ctx, s.webhooks, tx, cause.FollowUpID("billing", eventType), cause.Key, o)
	return err
}

// run handles orders and sends webhooks until ctx ends.
func (s *service) run(ctx context.Context, customers relay.Publisher) error {
	sender, err := relay.New(s.webhooks, customers, relay.Config{Tenant: "topic", Observer: relay.NewLog(s.webhooks, relay.LogConfig{})})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	sent := make(chan error, 1)
	go func() {
		defer stop()
		sent <- sender.Run(ctx)
	}()
	err = s.billing.Run(ctx)
	stop()
	return errors.Join(err, <-sent)
}
