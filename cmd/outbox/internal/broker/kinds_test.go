package broker

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/publish/amqp1"
	"github.com/outbox-suite/outbox/publish/discard"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/publish/pubsub"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/publish/sns"
	"github.com/outbox-suite/outbox/publish/sqs"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// This is the only package that links every publisher.
func TestEveryPublisherHasAKind(t *testing.T) {
	byKind := map[string][]relay.Publisher{
		"amqp1":       {new(amqp1.Publisher)},
		"database":    {new(receive.Receiver), new(route)},
		"discard":     {discard.New()},
		"file":        {new(file.Publisher)},
		"kafka":       {new(kafka.Publisher)},
		"nats":        {new(nats.Publisher)},
		"pubsub":      {new(pubsub.Publisher)},
		"rabbitmq":    {new(rabbitmq.Publisher)},
		"redis":       {new(redis.Publisher)},
		"sns":         {new(sns.Publisher)},
		"sqs":         {new(sqs.Publisher)},
		"stdout":      {new(file.Stream)},
		"subscribers": {subscription.NewPublisher()},
		"webhook":     {new(webhook.Publisher), webhook.Hosts{}, new(webhook.Hosts)},

		control.OtherBroker: {nil, relay.PublisherFunc(nil), struct{ *kafka.Publisher }{}},
	}
	for want, publishers := range byKind {
		for _, p := range publishers {
			if got := control.BrokerOf(p); got != want {
				t.Errorf("%T has the kind %q, want %q", p, got, want)
			}
		}
	}
	folders, err := os.ReadDir(filepath.FromSlash("../../../../publish"))
	if err != nil {
		t.Fatal(err)
	}
	noBrokers := []string{"cloudevents", "internal", "publishtest", "router", "sourcetest"}
	for _, folder := range folders {
		if name := strings.Replace(folder.Name(), "subscription", "subscribers", 1); folder.IsDir() && byKind[name] == nil && !slices.Contains(noBrokers, name) {
			t.Errorf("publish/%s has no kind: add its publisher to control.BrokerOf and to this test", name)
		}
	}
}
