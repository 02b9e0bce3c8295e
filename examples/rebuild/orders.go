package main

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// Order is the payload of every event. Its ID is their key.
type Order struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

// The events of the service orders.
var (
	OrderPlaced  = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}
	OrderChanged = outbox.Event[Order]{Topic: "orders", Type: "order.changed"}
	OrderDeleted = outbox.Event[Order]{Topic: "orders", Type: "order.deleted"}
)

// newOrders returns the producer's outbox and its relay.
func newOrders(ctx context.Context, db *sql.DB, revisions bool) (*outbox.Outbox, *relay.Relay) {
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY, cents bigint)")
	check(err)
	box, err := outbox.New(db, sqlite.New(), outbox.Config{Revisions: revisions})
	check(err)
	_, err = box.Migrate(ctx)
	check(err)
	check(box.EnableSubscribers(ctx, outbox.DefaultMaxLag))
	r, err := relay.New(box, subscription.NewPublisher(), relay.Config{Observer: relay.NewLog(box, relay.LogConfig{})})
	check(err)
	return box, r
}

func place(ctx context.Context, box *outbox.Outbox, o Order) error {
	return write(ctx, box, OrderPlaced, o, "INSERT INTO orders (id, cents) VALUES ($1, $2)", o.ID, o.Cents)
}

func change(ctx context.Context, box *outbox.Outbox, o Order) error {
	return write(ctx, box, OrderChanged, o, "UPDATE orders SET cents = $2 WHERE id = $1", o.ID, o.Cents)
}

func remove(ctx context.Context, box *outbox.Outbox, o Order) error {
	return write(ctx, box, OrderDeleted, o, "DELETE FROM orders WHERE id = $1", o.ID)
}

// write writes an order's row, and only then enqueues its event. A backfill relies on that order.
func write(ctx context.Context, box *outbox.Outbox, event outbox.Event[Order], o Order, statement string, args ...any) error {
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, statement, args...); err != nil {
			return err
		}
		_, err := event.Enqueue(ctx, box, tx, o.ID, o)
		return err
	})
}
