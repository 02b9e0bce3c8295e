// Command quickstart carries one order from a producer to a consumer. Each has its own SQLite database
// in a temporary folder, and the relay connects them without a broker.
//
//	go run ./examples/quickstart
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// Order is the payload, which travels as JSON.
type Order struct {
	ID    string
	Cents int64
}

// OrderPlaced is shared by the producer and the consumer.
var OrderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}

func main() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "quickstart")
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()

	ordersDB := create(ctx, filepath.Join(dir, "orders.db"), "CREATE TABLE orders (id TEXT, cents INTEGER)")
	defer func() { check(ordersDB.Close()) }()
	box, err := outbox.New(ordersDB, sqlite.New(), outbox.Config{}) // or postgres.New(), mysql.New(), …
	check(err)
	_, err = box.Migrate(ctx)
	check(err)

	billingDB := create(ctx, filepath.Join(dir, "billing.db"), "CREATE TABLE invoices (id TEXT, cents INTEGER)")
	defer func() { check(billingDB.Close()) }()
	billing, err := consumer.Open(ctx, billingDB, sqlite.New(), consumer.Config{
		Name:  "billing",
		Relay: relay.Config{UntilEmpty: true}, // a service leaves this out
	})
	check(err)

	order := Order{ID: "order-42", Cents: 700}

	// The producer: the order and its message commit together, or not at all.
	err = box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2)", order.ID, order.Cents); err != nil {
			return err
		}
		_, err := OrderPlaced.Enqueue(ctx, box, tx, order.ID, order)
		return err
	})
	check(err)

	// The consumer: one invoice for each order, however often its message arrives.
	consumer.Handle(billing, OrderPlaced, func(ctx context.Context, tx *sql.Tx, order Order) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES ($1, $2)", order.ID, order.Cents)
		return err
	})

	// To use a broker, pass its publisher here, and its source to the consumer.
	r, err := relay.New(box, billing.Receiver(), relay.Config{
		Observer:   relay.NewLog(box, relay.LogConfig{}),
		UntilEmpty: true, // a service leaves this out
	})
	check(err)
	check(r.Run(ctx))
	check(billing.Receiver().Close())
	check(billing.Run(ctx))

	var billed Order
	check(billingDB.QueryRowContext(ctx, "SELECT id, cents FROM invoices").Scan(&billed.ID, &billed.Cents))
	fmt.Printf("billed %d cents for %s\n", billed.Cents, billed.ID)
}

// create makes a database with a service's own table.
func create(ctx context.Context, file, schema string) *sql.DB {
	db, err := sqlite.Open(file)
	check(err)
	_, err = db.ExecContext(ctx, schema)
	check(err)
	return db
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
