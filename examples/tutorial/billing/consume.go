package main

import (
	"context"
	"fmt"
	"log"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
)

// consume creates the stream and passes its messages to handle, in order. It stops at the
// first message that fails, and gets that message again at its next start.
func consume(ctx context.Context, url string, handle func(relay.Message) error) error {
	conn, err := natsgo.Connect(url, natsgo.MaxReconnects(-1))
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	stream, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	if err != nil {
		return err
	}
	// Allow only one unacknowledged message. Otherwise a newer message could overtake a redelivery.
	consumer, err := stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: "billing", MaxAckPending: 1, AckWait: 5 * time.Second,
	})
	if err != nil {
		return err
	}
	deliveries, err := consumer.Messages(jetstream.WithMessagesErrOnMissingHeartbeat(false))
	if err != nil {
		return err
	}
	fmt.Println("waiting for orders")
	for {
		delivery, err := deliveries.Next()
		if err != nil {
			return err
		}
		m, err := nats.Decode(delivery.Headers(), delivery.Data())
		if err != nil {
			return err
		}
		if err := handle(m); err != nil {
			return err
		}
		// Acknowledge only after the commit. If the acknowledgement fails, the inbox drops the redelivery.
		if err := delivery.Ack(); err != nil {
			log.Print(err)
		}
	}
}
