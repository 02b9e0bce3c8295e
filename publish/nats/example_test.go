package nats_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// This example follows a message from a transaction through a relay and a stream to a consumer.
//
//nolint:testableexamples // it needs a broker, so test/nats runs it
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	const address = "nats://127.0.0.1:4222"

	// An operator makes the stream.
	conn, err := natsgo.Connect(address, natsgo.Timeout(time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		log.Fatal(err)
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"shop.>"}, MaxAge: 7 * 24 * time.Hour})
	if err != nil {
		log.Fatal(err)
	}

	// The service enqueues a message.
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := o.Migrate(ctx); err != nil {
		log.Fatal(err)
	}
	err = o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: "42", Type: "order.placed", Payload: []byte(`{"total":7}`)})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	// The relay publishes the message.
	publisher, err := nats.Connect(address, nats.Config{Source: "/shop", Subject: func(topic string) string { return "shop." + topic }})
	if err != nil {
		log.Fatal(err)
	}
	defer publisher.Close()
	r, err := relay.New(o, publisher, relay.Config{UntilEmpty: true}) // a service would keep running
	if err != nil {
		log.Fatal(err)
	}
	if err := r.Run(ctx); err != nil {
		log.Fatal(err)
	}

	// The consumer allows one message in flight, so that redeliveries keep the order.
	consumer, err := stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "billing", MaxAckPending: 1})
	if err != nil {
		log.Fatal(err)
	}
	got, err := consumer.Next()
	if err != nil {
		log.Fatal(err)
	}
	m, err := nats.Decode(got.Headers(), got.Data())
	if err != nil {
		log.Fatal(err)
	}
	// A real consumer would use the inbox here, to drop duplicates by m.ID.
	fmt.Printf("%s: %s of %s: %s\n", got.Subject(), m.Type, m.Key, m.Payload)
	if err := got.Ack(); err != nil {
		log.Fatal(err)
	}
	// It prints:
	// shop.orders: order.placed of 42: {"total":7}
}

// Give the source to a consumer as consumer.Config.Source, or to a receiver's Run.
func ExampleNewSource() {
	source, err := nats.NewSource("nats://n1:4222,n2:4222", nats.SourceConfig{Stream: "SHOP", Subjects: []string{"shop.orders"}},
		natsgo.UserInfo("billing", os.Getenv("NATS_PASSWORD")))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(source)
	// Output:
	// NATS stream SHOP subjects shop.orders
}
