package watermill

import (
	"bytes"
	"context"
	"maps"

	"github.com/IBM/sarama"
	wamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	wkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// A Broker is the prefix of the metadata in which a consumer finds an outbox's attributes.
type Broker string

// The brokers of [Through].
const (
	Kafka    Broker = "ce_"
	RabbitMQ Broker = "cloudEvents_"
	Redis    Broker = "outbox_" // [RedisFields] removes it
)

// Through lets a relay publish through Watermill. pub must wait for the broker's confirmation.
//
// Each message has both formats. So a consumer gives it the same id as when the outbox's own publisher sends it.
//
// The messages of a call have different keys, so going on after a failure keeps each key's order.
// Watermill's errors do not tell an outage from a refusal, so all count as outages.
func Through(pub message.Publisher, broker Broker) relay.PublisherFunc {
	return func(ctx context.Context, messages []relay.Message) []error {
		errs := make([]error, len(messages))
		for i, m := range messages {
			errs[i] = relay.Unavailable(publish(ctx, pub, broker, m))
		}
		return errs
	}
}

func publish(ctx context.Context, pub message.Publisher, broker Broker, m relay.Message) error {
	if err := ctx.Err(); err != nil {
		return err // another relay may have taken over
	}
	msg := message.NewMessageWithContext(ctx, m.ID.String(), bytes.Clone(m.Payload))
	maps.Copy(msg.Metadata, m.Headers)
	msg.Metadata.Set("name", m.Type)
	msg.Metadata.Set("key", m.Key)

	// A consumer's handlers find Watermill's id in this header, whoever has sent the message.
	headers := make(map[string]string)
	maps.Copy(headers, m.Headers)
	headers["_watermill_message_uuid"] = msg.UUID
	m.Headers = headers
	attributes, err := cloudevents.Attributes(cloudevents.DefaultSource, &m)
	if err != nil {
		return err
	}
	for _, a := range attributes {
		msg.Metadata.Set(string(broker)+a.Name, a.Value)
	}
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
