package consumer_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/sqlite"
)

type Order struct{ Cents int }

var OrderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}

// A service sets Config.Source and calls Run. Its tests call Deliver instead, as this example does.
func Example() {
	ctx := context.Background()
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	billing, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{Name: "billing"})
	if err != nil {
		log.Fatal(err)
	}
	consumer.Handle(billing, OrderPlaced, func(ctx context.Context, _ *sql.Tx, order Order) error {
		fmt.Println(consumer.Message(ctx).Key, "owes", order.Cents) // a real handler writes in the transaction
		return nil
	})

	m, err := OrderPlaced.Message("order-42", Order{Cents: 1999})
	if err != nil {
		log.Fatal(err)
	}
	if err := outboxtest.Deliver(ctx, billing, m); err != nil {
		log.Fatal(err)
	}
	// Output: order-42 owes 1999
}
