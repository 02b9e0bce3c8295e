package main

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/sqlite"
)

// newBilling2 returns the consumer that replaces billing. It sends no mails until the switch adds [sendMails].
func newBilling2(ctx context.Context, db *sql.DB, orders *outbox.Outbox, revisions bool) *consumer.Consumer {
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS invoices2 (id text PRIMARY KEY, cents bigint)")
	check(err)
	billing2, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{
		Name: "billing2", Source: subscribe(orders), Revisions: revisions,
		Receive: receive.Config{Start: time.Now()}, // the snapshots replace all older messages
	})
	check(err)

	store := func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "INSERT INTO invoices2 (id, cents) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET cents = $2", o.ID, o.Cents)
	}
	consumer.Handle(billing2, OrderSnapshot, store)
	consumer.Handle(billing2, OrderPlaced, store)
	// Before an order's snapshot, these two find no row. That must not be an error.
	consumer.Handle(billing2, OrderChanged, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "UPDATE invoices2 SET cents = $2 WHERE id = $1", o.ID, o.Cents)
	})
	consumer.Handle(billing2, OrderDeleted, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return execute(ctx, tx, "DELETE FROM invoices2 WHERE id = $1", o.ID)
	})

	return billing2
}
