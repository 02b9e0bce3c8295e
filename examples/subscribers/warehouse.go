package main

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/publish/subscription"
)

// newWarehouse returns a consumer that packs one parcel for each order.
func newWarehouse(ctx context.Context, db, ordersDB database) *consumer.Consumer {
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS parcels (order_id text PRIMARY KEY, item text)")
	check(err)

	orders, err := outbox.New(ordersDB.DB, ordersDB.Dialect, outbox.Config{})
	check(err)
	source, err := subscription.NewSource(orders, subscription.SourceConfig{Topics: []string{"orders"}})
	check(err)
	warehouse, err := consumer.Open(ctx, db.DB, db.Dialect, consumer.Config{Name: "warehouse", Source: source})
	check(err)

	consumer.Handle(warehouse, OrderPlaced, func(ctx context.Context, tx *sql.Tx, order Order) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO parcels VALUES (?, ?)", order.ID, order.Item)
		return err
	})
	return warehouse
}
