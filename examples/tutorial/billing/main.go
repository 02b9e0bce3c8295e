// Command billing is the consumer of docs/tutorial.md. It adds each order to its customer's
// account in billing.db, once.
//
//	billing NATS-URL
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: billing NATS-URL")
	}
	log.Fatal(run(context.Background(), os.Args[1]))
}

func run(ctx context.Context, url string) error {
	db, err := sqlite.Open("billing.db")
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	const table = "CREATE TABLE IF NOT EXISTS accounts (customer TEXT PRIMARY KEY, cents INTEGER)"
	if _, err := db.ExecContext(ctx, table); err != nil {
		return err
	}
	in, err := inbox.New(sqlite.New(), inbox.Config{})
	if err != nil {
		return err
	}
	if err := in.Check(ctx, db); err != nil {
		return err
	}
	return consume(ctx, url, func(m relay.Message) error { return bill(ctx, db, in, m) })
}

// bill adds an order to its customer's account, unless the inbox knows the message.
func bill(ctx context.Context, db *sql.DB, in *inbox.Inbox, m relay.Message) error {
	var order struct {
		ID, Cents int64
		Customer  string
	}
	if err := json.Unmarshal(m.Payload, &order); err != nil {
		return err
	}
	const add = `INSERT INTO accounts VALUES (?, ?)
		ON CONFLICT (customer) DO UPDATE SET cents = cents + excluded.cents RETURNING cents`
	var owes int64
	handled, err := in.Handle(ctx, db, "billing", m.ID.String(), func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, add, order.Customer, order.Cents).Scan(&owes)
	})
	if err != nil {
		return err
	}
	// Print outside the transaction, because Handle may run it more than once.
	if handled {
		fmt.Printf("order %d: %s owes %d\n", order.ID, order.Customer, owes)
	} else {
		fmt.Printf("order %d: already billed\n", order.ID)
	}
	return nil
}
