// Command billing is the consumer of docs/start/tutorial.md. It adds each order to its customer's
// account in billing.db, once.
//
//	billing [-limit CENTS] NATS-URL
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/examples/tutorial/events"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/sqlite"
)

var limit = flag.Int("limit", 1000, "the largest order, in `cents`")

func main() {
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: billing [-limit CENTS] NATS-URL")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	db, err := sqlite.Open("billing.db")
	check(err)
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS accounts (customer TEXT PRIMARY KEY, cents INTEGER)")
	check(err)
	createStream(ctx, flag.Arg(0))

	source, err := nats.NewSource(flag.Arg(0), nats.SourceConfig{Stream: "ORDERS"})
	check(err)
	billing, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{Name: "billing", Source: source})
	check(err)
	consumer.Handle(billing, events.OrderPlaced, bill)
	check(billing.Run(ctx))
}

// bill adds an order to its customer's account.
func bill(ctx context.Context, tx *sql.Tx, o events.Order) error {
	if o.Cents > *limit {
		return consumer.Permanent(fmt.Errorf("order %d is above the limit", o.ID))
	}
	const add = `INSERT INTO accounts VALUES (?, ?)
		ON CONFLICT (customer) DO UPDATE SET cents = cents + excluded.cents RETURNING cents`
	var owes int64
	if err := tx.QueryRowContext(ctx, add, o.Customer, o.Cents).Scan(&owes); err != nil {
		return err
	}
	fmt.Printf("order %d: %s owes %d\n", o.ID, o.Customer, owes) // unlike the update, this repeats if the commit fails
	return nil
}

// createStream does what is an operator's job outside a tutorial.
func createStream(ctx context.Context, url string) {
	conn, err := natsgo.Connect(url)
	check(err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	check(err)
	_, err = js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}, MaxAge: 7 * 24 * time.Hour})
	check(err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
