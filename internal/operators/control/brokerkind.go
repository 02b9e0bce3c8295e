package control

import (
	"cmp"
	"reflect"
	"strings"
)

// OtherBroker is the kind of every publisher that is not built in. It may serve any broker.
const OtherBroker = "other"

// Database is the kind of a publisher that stores messages in another outbox, its target.
const Database = "database"

// Discard is the kind of the publisher that drops every message.
const Discard = "discard"

// Subscribers is the kind of the publisher that leaves messages to the outbox's subscribers.
const Subscribers = "subscribers"

// isLocal reports whether this kind of broker sends messages to no consumer.
func isLocal(kind string) bool {
	return kind == "stdout" || kind == "file" || kind == Discard || kind == Subscribers
}

const module = "github.com/outbox-suite/outbox/"

// brokerKinds holds the kinds. Relays of different releases compare them, so never change one.
var brokerKinds = map[string]string{
	"publish/amqp1.Publisher":          "amqp1",
	"publish/discard.publisher":        Discard,
	"publish/file.Publisher":           "file",
	"publish/file.Stream":              "stdout",
	"publish/kafka.Publisher":          "kafka",
	"publish/nats.Publisher":           "nats",
	"publish/pubsub.Publisher":         "pubsub",
	"publish/rabbitmq.Publisher":       "rabbitmq",
	"publish/redis.Publisher":          "redis",
	"publish/sns.Publisher":            "sns",
	"publish/sqs.Publisher":            "sqs",
	"publish/subscription.publisher":   Subscribers,
	"publish/webhook.Hosts":            "webhook",
	"publish/webhook.Publisher":        "webhook",
	"receive.Receiver":                 Database,
	"cmd/outbox/internal/broker.route": Database,
}

// BrokerOf returns the kind of broker that a publisher serves. It does not look into wrappers or routers.
//
// It knows the publishers by their types' names. A method would be one more exported name of each, and
// a user's type that embeds a publisher would inherit it, wherever that type sends its messages.
func BrokerOf(publisher any) string {
	t := reflect.TypeOf(publisher)
	if t == nil {
		return OtherBroker
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	folder, ours := strings.CutPrefix(t.PkgPath(), module)
	if !ours {
		return OtherBroker
	}
	return cmp.Or(brokerKinds[folder+"."+t.Name()], OtherBroker)
}
