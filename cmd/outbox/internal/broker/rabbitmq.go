package broker

import (
	"cmp"
	"net/url"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var rabbitKind = kind{
	system: "rabbitmq", schemes: []string{"amqp", "amqps"}, publisher: openRabbitMQ, source: rabbitSource, destination: rabbitDestination,
	publisherForm: form{"amqp://host:5672/vhost", `one CloudEvent per message to RabbitMQ, also amqps://; accepted
when the broker has confirmed it`},
	sourceForm: form{"amqp://host:5672/vhost?queue=billing", `a RabbitMQ queue, also amqps://; to bind it: exchange, routing_keys;
single_instance=true reads a queue that would be refused`},
}

// rabbitDestination follows the semantic conventions for RabbitMQ.
func rabbitDestination(path string, options url.Values, topic string) string {
	key := prefixOr("routing_key")(path, options, topic)
	if exchange := options.Get("exchange"); exchange != "" {
		return exchange + ":" + key
	}
	return key
}

var rabbitNames = optionNames{
	connection: "ca cert key password_file sasl token_file",
	publisher:  "allow_unrouted channels create exchange max_bytes missing_grace plain_headers prefix properties routing_key",
	source:     "exchange queue routing_keys single_instance",
}

// openRabbitMQ returns a RabbitMQ publisher. docs/deliver/brokers/rabbitmq.md lists the options.
func openRabbitMQ(b *brokerURL, source string) (relay.Publisher, error) {
	options := rabbitClient(b)
	exchange, key := b.options["exchange"], b.destination("routing_key")
	cfg := rabbitmq.Config{
		Source: source, PlainHeaders: b.list("plain_headers"), MissingGrace: b.duration("missing_grace"),
		CreateQueues: b.boolean("create", false), Channels: b.number("channels"), MaxBytes: b.number("max_bytes"),
		AllowUnrouted: b.boolean("allow_unrouted", false), Properties: b.list("properties"),
		Route: func(topic string) (string, string) {
			if key == nil {
				return exchange, topic
			}
			return exchange, key(topic)
		},
	}
	if cfg.CreateQueues && exchange != "" {
		b.failf("options create and exchange exclude each other: bind queues to the exchange yourself")
	}
	if cfg.AllowUnrouted && exchange == "" {
		b.failf("option allow_unrouted needs an exchange: name one")
	}
	if b.err != nil {
		return nil, b.err
	}
	return rabbitmq.Connect(b.urls(), cfg, options)
}

func rabbitSource(b *brokerURL, s *Source) (receive.Source, error) {
	options := rabbitClient(b)
	cfg := rabbitmq.SourceConfig{
		Queue: b.options["queue"], Exchange: b.options["exchange"], RoutingKeys: b.list("routing_keys"),
		SingleInstance: b.boolean("single_instance", false), Logger: s.log,
	}
	if b.err != nil {
		return nil, b.err
	}
	s.servers, s.group = b.servers+"/"+options.Vhost, cfg.Queue
	return rabbitmq.NewSource(b.urls(), cfg, options)
}

// rabbitClient parses b, and returns the connection's options for virtual host, TLS and login.
func rabbitClient(b *brokerURL) amqp.Config {
	path := b.parsePath(b.known(rabbitNames)...)
	vhost, err := url.PathUnescape(path)
	if err != nil || strings.Contains(path, "/") {
		b.failf("the path is not a valid virtual host: percent-encode it")
	}
	return amqp.Config{Vhost: cmp.Or(vhost, "/"), TLSClientConfig: b.tlsUnless("amqp"), SASL: rabbitLogin(b)}
}

// rabbitLogin returns the login method, or nil for the default guest user.
func rabbitLogin(b *brokerURL) []amqp.Authentication {
	access := b.access("OUTBOX_RABBITMQ")
	switch how := b.options["sasl"]; {
	case how == "external":
		return []amqp.Authentication{&amqp.ExternalAuth{}}
	case how != "" && how != "plain":
		b.failf("option sasl: use plain or external")
	case b.has("token_file"): // the server takes a token as a password
		return []amqp.Authentication{plainAccess{access.user, b.secret("token_file", "").read}}
	case access.user != "":
		return []amqp.Authentication{plainAccess{access.user, access.read}}
	case access.hasPassword:
		b.failf("a password needs a user: give it in OUTBOX_RABBITMQ_USER or in the url")
	}
	return nil
}

// plainAccess reads its password at every connection.
type plainAccess struct {
	user string
	read func() (string, error)
}

func (plainAccess) Mechanism() string { return "PLAIN" }

func (a plainAccess) Response() string {
	password, err := a.read()
	if err != nil {
		password = "" // the server refuses, and the publisher retries
	}
	return "\x00" + a.user + "\x00" + password
}
