package main

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/publish/subscription"
)

// newBilling returns a consumer that writes one invoice for each order.
func newBilling(ctx context.Context, db, ordersDB database) *consumer.Consumer {
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS invoices (order_id varchar(26) PRIMARY KEY, cents bigint)")
	check(err)

	orders, err := outbox.New(ordersDB.DB, ordersDB.Dialect, outbox.Config{})
	check(err)
	source, err := subscription.NewSource(orders, subscription.SourceConfig{Topics: []string{"orders"}})
	check(err)
	billing, err := consumer.Open(ctx, db.DB, db.Dialect, consumer.Config{Name: "billing", Source: source})
	check(err)

	consumer.Handle(billing, OrderPlaced, func(ctx context.Context, tx *sql.Tx, order Order) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES (?, ?)", order.ID, order.Cents)
		return err
	})
	return billing
}
