// Command orders is the producer of docs/start/tutorial.md. It stores an order and its message in
// one transaction of orders.db, and never talks to the broker.
//
//	orders CUSTOMER CENTS
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"strconv"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/examples/tutorial/events"
	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	flag.Parse()
	cents, err := strconv.Atoi(flag.Arg(1))
	if err != nil {
		log.Fatal("usage: orders CUSTOMER CENTS")
	}
	o := events.Order{Customer: flag.Arg(0), Cents: cents}
	if err := place(context.Background(), &o); err != nil {
		log.Fatal(err)
	}
	fmt.Println("placed order", o.ID)
}

// place stores the order and sets its ID.
func place(ctx context.Context, o *events.Order) error {
	db, err := sqlite.Open("orders.db")
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	const table = "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, customer TEXT, cents INTEGER)"
	if _, err := db.ExecContext(ctx, table); err != nil {
		return err
	}
	box, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		return err
	}
	// Transactions of one key must not overlap. SQLite has one writer at a time; on other
	// engines, update the customer's row before Enqueue.
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		const insert = "INSERT INTO orders (customer, cents) VALUES (?, ?) RETURNING id"
		if err := tx.QueryRowContext(ctx, insert, o.Customer, o.Cents).Scan(&o.ID); err != nil {
			return err
		}
		_, err := events.OrderPlaced.Enqueue(ctx, box, tx, o.Customer, *o)
		return err
	})
}
