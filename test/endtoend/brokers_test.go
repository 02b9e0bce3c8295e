package endtoend

import (
	"context"
	"testing"

	"github.com/outbox-suite/outbox/relay"
)

// broker is a broker under test. Each keeps a key's order for a single consumer.
type broker struct {
	name string
	// launch starts a server for a test, and returns it with its URL.
	launch func(t *testing.T) (server, string)
	// prepare creates the topic's destination.
	prepare   func(ctx context.Context, url, topic string) error
	publisher func(url string) (relay.Publisher, error)
	subscribe func(ctx context.Context, url, topic string) (subscription, error)
	// with is the only engine that this broker is tested with, unless OUTBOX_FULL is set. Empty means all engines.
	with string
}

var brokers = []broker{
	{"nats", launchNATS, prepareNATS, publishNATS, subscribeNATS, ""},
	{"rabbitmq", launchRabbitMQ, prepareRabbitMQ, publishRabbitMQ, subscribeRabbitMQ, ""},
	{"kafka", launchKafka, prepareKafka, publishKafka, subscribeKafka, ""},
	{"redis", launchRedis, prepareRedis, publishRedis, subscribeRedis, "sqlite"},
}

func brokerNamed(name string) broker {
	for _, b := range brokers {
		if b.name == name {
			return b
		}
	}
	panic("there is no broker " + name)
}

// server is a broker's server. It keeps its address and its data when it is killed and
// started.
type server interface {
	Kill(ctx context.Context) error
	Start(ctx context.Context) error
}
