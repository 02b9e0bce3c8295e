package kafka_test

import (
	"context"
	"database/sql"
	"log"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/sqlite"
)

// This consumer reads a topic in the group "billing". Its instances share the partitions.
//
//nolint:testableexamples // it needs a broker, and runs until it is stopped
func ExampleNewSource() {
	source, err := kafka.NewSource("k1:9092,k2:9092", kafka.SourceConfig{Topics: []string{"shop.orders"}})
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
