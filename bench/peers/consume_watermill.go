package main

import (
	"context"
	"strconv"

	"github.com/ThreeDotsLabs/watermill"
	wnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// consumeWatermill returns Watermill's router with n durables, which are set up like those of [consumeLoop].
func consumeWatermill(n int) consumeFunc {
	return func(ctx context.Context, t *consumerTrial, b *trial.Broker) error {
		pool, err := t.peerPool(ctx)
		if err != nil {
			return err
		}
		router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
		if err != nil {
			return err
		}
		s := t.stream.(*natsStream)
		for i, subject := range s.subjects(n) {
			name := "watermill" + strconv.Itoa(i)
			subscriber, err := wnats.NewSubscriber(wnats.SubscriberConfig{
				URL: s.url, QueueGroupPrefix: name,
				JetStream: wnats.JetStreamConfig{
					DurablePrefix: name, AckAsync: true,
					SubscribeOptions: []natsgo.SubOpt{natsgo.DeliverAll(), natsgo.ManualAck(), natsgo.MaxAckPending(1)},
				},
			}, nil)
			if err != nil {
				return err
			}
			defer subscriber.Close()                                                              //nolint:errcheck // the stream is deleted next
			router.AddConsumerHandler(name, subject, subscriber, func(m *message.Message) error { //nolint:contextcheck // the message carries ctx
				return t.effects.applyOnce(m.Context(), pool, b, m.Metadata.Get(idHeader), m.Payload)
			})
		}
		return router.Run(ctx)
	}
}
