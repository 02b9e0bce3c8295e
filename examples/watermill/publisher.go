package watermill

import (
	"bytes"
	"context"
	"maps"

	"github.com/IBM/sarama"
	wamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	wkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/outbox-suite/outbox/relay"
)

// Through lets a relay publish through Watermill. pub must wait for the broker's confirmation.
//
// The messages of a call have different keys, so going on after a failure keeps each key's order.
// Watermill's errors do not tell an outage from a refusal, so all count as outages.
func Through(pub message.Publisher) relay.PublisherFunc {
	return func(ctx context.Context, messages []relay.Message) []error {
		errs := make([]error, len(messages))
		for i, m := range messages {
			errs[i] = relay.Unavailable(publish(ctx, pub, m))
		}
		return errs
	}
}

func publish(ctx context.Context, pub message.Publisher, m relay.Message) error {
	if err := ctx.Err(); err != nil {
		return err // another relay may have taken over
	}
	msg := message.NewMessageWithContext(ctx, m.ID.String(), bytes.Clone(m.Payload))
	maps.Copy(msg.Metadata, m.Headers)
	msg.Metadata.Set("name", m.Type)
	msg.Metadata.Set("key", m.Key)
	return pub.Publish(m.Prefix+m.Topic, msg)
}

// ConfigureKafka makes a publisher wait for all replicas, and keep each key in one partition.
func ConfigureKafka(cfg *wkafka.PublisherConfig) {
	if cfg.OverwriteSaramaConfig == nil {
		cfg.OverwriteSaramaConfig = wkafka.DefaultSaramaSyncPublisherConfig()
	}
	cfg.OverwriteSaramaConfig.Producer.RequiredAcks = sarama.WaitForAll
	cfg.Marshaler = wkafka.NewWithPartitioningMarshaler(func(_ string, msg *message.Message) (string, error) {
		return msg.Metadata.Get("key"), nil
	})
}

// ConfigureRabbitMQ makes a publisher wait for the broker's confirmation.
func ConfigureRabbitMQ(cfg *wamqp.Config) {
	cfg.Publish.ConfirmDelivery = true
}
