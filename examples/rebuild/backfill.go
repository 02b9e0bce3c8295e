package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox"
)

// OrderSnapshot has all that a consumer needs to know about an order.
var OrderSnapshot = outbox.Event[Order]{Topic: "orders", Type: "order.snapshot"}

// backfill sends a snapshot of each order whose id comes after the given one.
func backfill(ctx context.Context, box *outbox.Outbox, after string) error {
	for {
		var id string
		err := box.DB().QueryRowContext(ctx, "SELECT id FROM orders WHERE id > $1 ORDER BY id LIMIT 1", after).Scan(&id)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		if err == nil {
			err = snapshot(ctx, box, id)
		}
		if err != nil {
			return fmt.Errorf("continue the backfill after %q: %w", after, err)
		}
		after = id
	}
}

// snapshot enqueues an order's current state. The update only locks the row, so that
// the snapshot takes its place among the order's changes.
func snapshot(ctx context.Context, box *outbox.Outbox, id string) error {
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		o := Order{ID: id}
		err := tx.QueryRowContext(ctx, "UPDATE orders SET cents = cents WHERE id = $1 RETURNING cents", id).Scan(&o.Cents)
		if errors.Is(err, sql.ErrNoRows) {
			return nil // the order was just deleted
		}
		if err != nil {
			return err
		}
		_, err = OrderSnapshot.Enqueue(ctx, box, tx, o.ID, o)
		return err
	})
}
