package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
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

// openBilling returns a consumer with its own database in memory.
func openBilling(ctx context.Context, cfg consumer.Config) *consumer.Consumer {
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	cfg.Name, cfg.Logger = "billing", slog.New(slog.DiscardHandler)
	billing, err := consumer.Open(ctx, db, sqlite.New(), cfg)
	if err != nil {
		log.Fatal(err)
	}
	return billing
}

// orderMessage returns a message for an order, as a producer would send it.
func orderMessage(key string, cents int) outbox.Message {
	m, err := OrderPlaced.Message(key, Order{Cents: cents})
	if err != nil {
		log.Fatal(err)
	}
	m.ID = uuid.New()
	return m
}

// A handler's writes commit together with the record of its message. So a message that
// arrives twice takes effect once.
func ExampleHandle() {
	ctx := context.Background()
	billing := openBilling(ctx, consumer.Config{})
	db := billing.Outbox().DB()
	if _, err := db.ExecContext(ctx, "CREATE TABLE invoices (cents INTEGER)"); err != nil {
		log.Fatal(err)
	}
	consumer.Handle(billing, OrderPlaced, func(ctx context.Context, tx *sql.Tx, order Order) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES (?)", order.Cents)
		return err
	})

	m := orderMessage("order-42", 1999)
	for range 2 {
		if err := outboxtest.Deliver(ctx, billing, m); err != nil {
			log.Fatal(err)
		}
	}
	var invoices int
	if err := db.QueryRowContext(ctx, "SELECT count(*) FROM invoices").Scan(&invoices); err != nil {
		log.Fatal(err)
	}
	fmt.Println("invoices:", invoices)
	// Output: invoices: 1
}

// A batch handler gets many messages in one transaction, in order within each key.
func ExampleHandleBatch() {
	ctx := context.Background()
	billing := openBilling(ctx, consumer.Config{})
	consumer.HandleBatch(billing, OrderPlaced, func(_ context.Context, _ *sql.Tx, orders []Order) error {
		for _, order := range orders {
			fmt.Println("billing", order.Cents) // a real handler writes them all in the transaction
		}
		return nil
	})
	billing.Configure(OrderPlaced.Type, consumer.Settings{BatchSize: 200, BatchWait: 10 * time.Millisecond})

	err := outboxtest.Deliver(ctx, billing, orderMessage("customer-7", 100), orderMessage("customer-7", 250))
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// billing 100
	// billing 250
}

// An error marked as permanent is not retried. The message is dead, and waits for an operator.
func ExamplePermanent() {
	ctx := context.Background()
	billing := openBilling(ctx, consumer.Config{})
	consumer.Handle(billing, OrderPlaced, func(_ context.Context, _ *sql.Tx, order Order) error {
		if order.Cents <= 0 {
			return consumer.Permanent(errors.New("the order has no amount"))
		}
		return nil
	})

	err := outboxtest.Deliver(ctx, billing, orderMessage("order-42", 0))
	fmt.Println("failed:", err != nil)
	parked, err := billing.Outbox().Parked(ctx, outbox.Filter{}, 0, 10)
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range parked {
		fmt.Printf("%s is %s: %s\n", m.Key.V, m.State, m.Reason)
	}
	// Output:
	// failed: true
	// order-42 is dead: the order has no amount
}

// Middleware surrounds each attempt at a message, and sees its outcome.
func ExampleConsumer_Use() {
	ctx := context.Background()
	billing := openBilling(ctx, consumer.Config{})
	billing.Use(func(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
		outcome, err := next(ctx)
		fmt.Println(m.Type, "was", outcome)
		return outcome, err
	})
	consumer.Handle(billing, OrderPlaced, func(context.Context, *sql.Tx, Order) error { return nil })

	if err := outboxtest.Deliver(ctx, billing, orderMessage("order-42", 1999)); err != nil {
		log.Fatal(err)
	}
	// Output: order.placed was handled
}

// Without a source, a consumer handles what the service itself enqueues in the consumer's
// outbox. That suits work that must follow a commit.
func ExampleConsumer_Run() {
	ctx := context.Background()
	// A service leaves out UntilEmpty, and runs until ctx ends.
	billing := openBilling(ctx, consumer.Config{Relay: relay.Config{UntilEmpty: true}})
	consumer.Handle(billing, OrderPlaced, func(_ context.Context, _ *sql.Tx, order Order) error {
		fmt.Println("charging", order.Cents)
		return nil
	})

	err := billing.Outbox().InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := OrderPlaced.Enqueue(ctx, billing.Outbox(), tx, "order-42", Order{Cents: 1999})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := billing.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: charging 1999
}
