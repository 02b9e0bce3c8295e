// Command orders is a small service that does its slow work after the commit, without a broker.
// It places orders, and handlers then charge and ship each one. Work left at shutdown is
// done on the next start.
//
//	go run ./examples/orders -db orders.db -place 3
package main

import (
	"context"
	"database/sql"
	"flag"
	"log"
	"os"
	"os/signal"
	"strconv"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// Both events carry the order's id.
var (
	placed = outbox.Event[int]{Topic: "orders", Type: "order.placed"}
	paid   = outbox.Event[int]{Topic: "orders", Type: "order.paid"}
)

func main() {
	path := flag.String("db", "orders.db", "the database `file`")
	n := flag.Int("place", 1, "how many orders to place, a `number`")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *path, *n); err != nil {
		log.Fatal(err)
	}
}

// run places n orders and handles all waiting events.
func run(ctx context.Context, path string, n int) error {
	db, err := sqlite.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	if _, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, steps TEXT NOT NULL)"); err != nil {
		return err
	}
	// A real service leaves out UntilEmpty, and runs until shutdown.
	work, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{Name: "work", Relay: relay.Config{UntilEmpty: true}})
	if err != nil {
		return err
	}
	// change runs a statement that returns an order's id, and enqueues the event in the same transaction.
	change := func(ctx context.Context, tx *sql.Tx, e outbox.Event[int], statement string, args ...any) (err error) {
		var id int
		err = tx.QueryRowContext(ctx, statement, args...).Scan(&id)
		if err == nil {
			_, err = e.Enqueue(ctx, work.Outbox(), tx, "order-"+strconv.Itoa(id), id)
		}
		return err
	}
	consumer.Handle(work, placed, func(ctx context.Context, tx *sql.Tx, id int) error {
		return change(ctx, tx, paid, "UPDATE orders SET steps = steps || ', paid' WHERE id = ? RETURNING id", id)
	})
	consumer.Handle(work, paid, func(ctx context.Context, tx *sql.Tx, id int) error {
		log.Println("shipping order", id) // unlike the update, this may happen again
		_, err := tx.ExecContext(ctx, "UPDATE orders SET steps = steps || ', shipped' WHERE id = ?", id)
		return err
	})
	for range n {
		if err := work.Outbox().InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			return change(ctx, tx, placed, "INSERT INTO orders (steps) VALUES ('placed') RETURNING id")
		}); err != nil {
			return err
		}
	}
	return work.Run(ctx)
}
