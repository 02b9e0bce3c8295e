// Command orders is the producer of docs/tutorial.md. It stores an order and its message in
// one transaction of orders.db, and never talks to the broker.
//
//	orders CUSTOMER CENTS [NOTE]
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"strconv"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/sqlite"
)

type order struct {
	ID       int64  `json:"id"`
	Customer string `json:"customer"`
	Cents    int    `json:"cents"`
	Note     string `json:"note,omitempty"`
}

func main() {
	flag.Parse()
	cents, err := strconv.Atoi(flag.Arg(1))
	if err != nil {
		log.Fatal("usage: orders CUSTOMER CENTS [NOTE]")
	}
	o := order{Customer: flag.Arg(0), Cents: cents, Note: flag.Arg(2)}
	if err := place(context.Background(), &o); err != nil {
		log.Fatal(err)
	}
	fmt.Println("placed order", o.ID)
}

// place stores the order and sets its ID.
func place(ctx context.Context, o *order) error {
	db, err := sqlite.Open("orders.db")
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	const table = "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, customer TEXT, cents INTEGER, note TEXT)"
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
		const insert = "INSERT INTO orders (customer, cents, note) VALUES (?, ?, ?) RETURNING id"
		if err := tx.QueryRowContext(ctx, insert, o.Customer, o.Cents, o.Note).Scan(&o.ID); err != nil {
			return err
		}
		payload, err := json.Marshal(o)
		if err != nil {
			return err
		}
		_, err = box.Enqueue(ctx, tx, outbox.Message{
			Topic: "orders", Key: o.Customer, Type: "order.placed", Payload: payload,
		})
		return err
	})
}
