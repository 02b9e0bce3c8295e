package rabbitmq_test

import (
	"context"
	"database/sql"
	"log"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/sqlite"
)

// This consumer declares the queue "billing", and binds it to an exchange.
//
//nolint:testableexamples // it needs a broker, and runs until it is stopped
func ExampleNewSource() {
	source, err := rabbitmq.NewSource("amqp://billing:secret@r1/shop",
		rabbitmq.SourceConfig{Exchange: "events", RoutingKeys: []string{"orders"}}, amqp.Config{})
	if err != nil {
		log.Fatal(err)
	}
	db, err := sqlite.Open("billing.db")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	ctx := context.Background()
	billing, err := consumer.Open(ctx, db, sqlite.New(), consumer.Config{Name: "billing", Source: source})
	if err != nil {
		log.Fatal(err)
	}
	type order struct{ ID, Cents int }
	consumer.Handle(billing, outbox.Event[order]{Type: "order.placed"}, func(ctx context.Context, tx *sql.Tx, o order) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO invoices VALUES (?, ?)", o.ID, o.Cents)
		return err
	})
	if err := billing.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
