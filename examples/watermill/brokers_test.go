package watermill

import (
	"context"
	"io"
	"os"
	"strconv"
	"testing"

	"github.com/IBM/sarama"
	mill "github.com/ThreeDotsLabs/watermill"
	wamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	wkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp "github.com/rabbitmq/amqp091-go"
	goredis "github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/internal/testing/rabbittest"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

const topic, group = "orders", "billing"

var quiet mill.NopLogger

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

// A broker has both libraries' clients for one topic and one group.
type broker struct {
	theirPublisher  message.Publisher
	theirSubscriber message.Subscriber
	ourPublisher    relay.Publisher
	ourSource       receive.Source
	bodyField       string
	kind            Broker
}

func TestKafka(t *testing.T) {
	address := kafkatest.Start(t).Address
	t.Run("move", func(t *testing.T) { testMove(t, onKafka(t, address)) })
	t.Run("partitioners", func(t *testing.T) { testPartitioners(t, address) })
}

func onKafka(t *testing.T, address string) broker {
	createTopic(t, address, topic, 6)
	settings := wkafka.DefaultSaramaSubscriberConfig()
	settings.Consumer.Offsets.Initial = sarama.OffsetOldest
	subscriber, err := wkafka.NewSubscriber(wkafka.SubscriberConfig{
		Brokers: []string{address}, ConsumerGroup: group, Unmarshaler: wkafka.DefaultMarshaler{}, OverwriteSaramaConfig: settings,
	}, quiet)
	check(t, err)
	ours, err := kafka.Connect(address, kafka.Config{Partitioner: kafka.FNV1a})
	check(t, err)
	closeAfter(t, ours)
	source, err := kafka.NewSource(address, kafka.SourceConfig{Topics: []string{topic}})
	check(t, err)
	return broker{kafkaPublisher(t, address), subscriber, ours, source, "", Kafka}
}

func kafkaPublisher(t *testing.T, address string) message.Publisher {
	cfg := wkafka.PublisherConfig{Brokers: []string{address}}
	ConfigureKafka(&cfg)
	publisher, err := wkafka.NewPublisher(cfg, quiet)
	check(t, err)
	closeAfter(t, publisher)
	return publisher
}

// createTopic returns a client for the new topic's broker.
func createTopic(t *testing.T, address, name string, partitions int32) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	check(t, err)
	t.Cleanup(client.Close)
	check(t, kafkatest.CreateTopic(patient(t), client, name, partitions, nil))
	return client
}

func TestRabbitMQ(t *testing.T) {
	url := rabbittest.New(t, nil).URL()
	t.Run("move", func(t *testing.T) { testMove(t, onRabbitMQ(t, url)) })
	t.Run("full queue", func(t *testing.T) { testFullQueue(t, url) })
}

func onRabbitMQ(t *testing.T, url string) broker {
	cfg := wamqp.NewDurablePubSubConfig(url, wamqp.GenerateQueueNameConstant(group))
	subscriber, err := wamqp.NewSubscriber(cfg, quiet)
	check(t, err)
	route := func(topic string) (exchange, key string) { return topic, "" }
	ours, err := rabbitmq.Connect(url, rabbitmq.Config{Route: route}, amqp.Config{})
	check(t, err)
	closeAfter(t, ours)
	source, err := rabbitmq.NewSource(url, rabbitmq.SourceConfig{}, amqp.Config{})
	check(t, err)
	return broker{rabbitPublisher(t, cfg), subscriber, ours, source, "", RabbitMQ}
}

func rabbitPublisher(t *testing.T, cfg wamqp.Config) message.Publisher {
	ConfigureRabbitMQ(&cfg)
	publisher, err := wamqp.NewPublisher(cfg, quiet)
	check(t, err)
	closeAfter(t, publisher)
	return publisher
}

func TestRedis(t *testing.T) {
	t.Run("move", func(t *testing.T) { testMove(t, onRedis(t, RedisFields{})) })
	t.Run("packed metadata", func(t *testing.T) { testPackedMetadata(t, onRedis(t, nil)) })
}

// onRedis starts a server. A nil marshaller means Watermill's default.
func onRedis(t *testing.T, marshaller redisstream.Marshaller) broker {
	port := freeport.For(t)
	options := func() *goredis.Options {
		return &goredis.Options{Addr: freeport.Address(port), ReadTimeout: await.Patience}
	}
	client := goredis.NewClient(options())
	server := proctest.Process{
		Args:  []string{need.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--appendonly", "yes"},
		Ready: func(ctx context.Context) error { return client.Ping(ctx).Err() },
	}
	server.Launch(t)
	theirs, err := redisstream.NewPublisher(redisstream.PublisherConfig{Client: client, Marshaller: marshaller}, quiet)
	check(t, err)
	closeAfter(t, theirs)
	subscriber, err := redisstream.NewSubscriber(redisstream.SubscriberConfig{Client: goredis.NewClient(options()), ConsumerGroup: group}, quiet)
	check(t, err)
	ours, err := redis.Connect(options(), redis.Config{})
	check(t, err)
	closeAfter(t, ours)
	source, err := redis.NewSource(options(), redis.SourceConfig{Streams: []string{topic}})
	check(t, err)
	return broker{theirs, subscriber, ours, source, "payload", Redis}
}

// patient returns a context that bounds a hang.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	t.Cleanup(cancel)
	return ctx
}

// start calls run in the background, until the test ends.
func start(t *testing.T, run func(context.Context) error) {
	ended := make(chan error)
	go func() { ended <- run(t.Context()) }()
	t.Cleanup(func() { check(t, <-ended) })
}

func closeAfter(t *testing.T, c io.Closer) {
	t.Cleanup(func() { check(t, c.Close()) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
