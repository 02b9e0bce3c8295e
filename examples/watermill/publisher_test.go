package watermill

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/IBM/sarama"
	wamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	wkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/relay"
)

func newMessage(topic, key string) relay.Message {
	return relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: topic, Key: key, Type: "paid", Payload: []byte("{}")}}
}

// observer is a publisher that accepts each message.
type observer func(*message.Message)

func (o observer) Publish(_ string, messages ...*message.Message) error {
	for _, msg := range messages {
		o(msg)
	}
	return nil
}

func (observer) Close() error { return nil }

func TestThroughKeepsIDAndHeaders(t *testing.T) {
	m := newMessage(topic, "a")
	m.Headers = map[string]string{"correlation_id": "7"}
	var got *message.Message
	publisher := Through(observer(func(msg *message.Message) { got = msg }), Kafka)
	check(t, publisher.Publish(t.Context(), []relay.Message{m})[0])
	if id := got.Metadata.Get("ce_id"); id != m.ID.String() {
		t.Errorf("got the event %q, want %s", id, m.ID)
	}
	maps.DeleteFunc(got.Metadata, func(name, _ string) bool { return strings.HasPrefix(name, "ce_") })
	want := message.Metadata{"correlation_id": "7", "name": "paid", "key": "a"}
	if got.UUID != m.ID.String() || !maps.Equal(got.Metadata, want) {
		t.Errorf("got %s with %v, want %s with %v", got.UUID, got.Metadata, m.ID, want)
	}
}

func TestThroughStopsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	publisher := Through(observer(func(*message.Message) { cancel() }), Kafka)
	errs := publisher.Publish(ctx, []relay.Message{newMessage(topic, "a"), newMessage(topic, "b")})
	if errs[0] != nil || !errors.Is(errs[1], context.Canceled) {
		t.Errorf("got %v, want only the first message published", errs)
	}
}

// One real broker has no replicas to wait for, so this test reads the request.
func TestKafkaWaitsForAllReplicas(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, topic))
	check(t, err)
	t.Cleanup(cluster.Close)
	var all atomic.Bool
	cluster.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		all.Store(r.(*kmsg.ProduceRequest).Acks == -1)
		return nil, nil, false
	})
	sendWithOutbox(t, Through(kafkaPublisher(t, cluster.ListenAddrs()[0]), Kafka), 1)
	if !all.Load() {
		t.Error("the publisher does not ask for acks=all")
	}
}

func TestKafkaSubscriberFindsNoIDAndNoName(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, topic))
	check(t, err)
	t.Cleanup(cluster.Close)
	ours, err := kafka.Connect(cluster.ListenAddrs()[0], kafka.Config{})
	check(t, err)
	closeAfter(t, ours)
	ctx := patient(t)
	check(t, errors.Join(ours.Publish(ctx, []relay.Message{newMessage(topic, "a")})...))

	settings := wkafka.DefaultSaramaSubscriberConfig()
	settings.Consumer.Offsets.Initial = sarama.OffsetOldest
	subscriber, err := wkafka.NewSubscriber(wkafka.SubscriberConfig{
		Brokers: cluster.ListenAddrs(), Unmarshaler: wkafka.DefaultMarshaler{}, OverwriteSaramaConfig: settings,
	}, quiet)
	check(t, err)
	closeAfter(t, subscriber)
	messages, err := subscriber.Subscribe(ctx, topic)
	check(t, err)
	got, ok := <-messages
	if !ok {
		t.Fatal("the message did not arrive")
	}
	got.Ack()
	name := cqrs.JSONMarshaler{}.NameFromMessage(got)
	if got.UUID != "" || name != "" || string(got.Payload) != "{}" {
		t.Errorf("got the id %q, the name %q and the payload %q, want only the payload", got.UUID, name, got.Payload)
	}
}

// testFullQueue shows that a message does not count as published if RabbitMQ rejects it.
func testFullQueue(t *testing.T, url string) {
	const queue = "small"
	cfg := wamqp.NewDurableQueueConfig(url)
	cfg.Queue.Arguments = amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"}
	subscriber, err := wamqp.NewSubscriber(cfg, quiet)
	check(t, err)
	closeAfter(t, subscriber)
	check(t, subscriber.SubscribeInitialize(queue))
	publisher := Through(rabbitPublisher(t, cfg), RabbitMQ)
	errs := publisher.Publish(t.Context(), []relay.Message{newMessage(queue, "a"), newMessage(queue, "b")})
	if errs[0] != nil || !relay.IsUnavailable(errs[1]) {
		t.Errorf("got %v, want the first message published and the second unavailable", errs)
	}
}
