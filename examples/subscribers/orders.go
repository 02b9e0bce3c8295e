package main

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/relay"
)

// Order is the payload, which travels as JSON.
type Order struct {
	ID, Item string
	Cents    int64
}

// OrderPlaced is shared by the producer and its subscribers.
var OrderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}

// newOrders returns the producer's outbox and its relay. They name no subscriber, so a new one changes nothing here.
func newOrders(ctx context.Context, db database) (*outbox.Outbox, *relay.Relay) {
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY, item text, cents bigint)")
	check(err)
	box, err := outbox.New(db.DB, db.Dialect, outbox.Config{})
	check(err)
	_, err = box.Migrate(ctx)
	check(err)

	err = box.EnableSubscribers(ctx, outbox.DefaultMaxLag)
	check(err)

	r, err := relay.New(box, subscription.NewPublisher(), relay.Config{Observer: relay.NewLog(box, relay.LogConfig{})})
	check(err)
	return box, r
}

// place commits an order, and one message for all subscribers.
func place(ctx context.Context, box *outbox.Outbox, order Order) error {
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, $3)", order.ID, order.Item, order.Cents); err != nil {
			return err
		}
		_, err := OrderPlaced.Enqueue(ctx, box, tx, order.ID, order)
		return err
	})
}
