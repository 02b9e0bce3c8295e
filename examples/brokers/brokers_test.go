// Package brokers_test holds the Go on the brokers' pages, so that the compiler checks it.
// test/recipes runs the pages' copies on brokers, together with this file.
package brokers_test

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
)

type Order struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

var OrderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}

func createInvoice(ctx context.Context, tx *sql.Tx, order Order) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES ($1, $2)", order.ID, order.Cents)
	return err
}
