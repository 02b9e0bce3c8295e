package broker

import (
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/amqp1"
	"github.com/outbox-suite/outbox/relay"
)

// The semantic conventions name products, and a URL does not say which one it leads to.
var amqp1Kind = kind{
	system: "amqp", schemes: []string{"amqp1", "amqp1s"}, publisher: openAMQP1, destination: prefixOr("address"),
	publisherForm: form{"amqp1://host:5672", `one CloudEvent per message by AMQP 1.0, as to ActiveMQ Artemis,
also amqp1s://; accepted when the broker says so`},
}

var amqp1Names = optionNames{
	connection: "ca cert key password_file sasl vhost",
	publisher:  "address duplicate_id missing_grace multicast plain_headers prefix properties",
}

// openAMQP1 returns an AMQP 1.0 publisher. docs/deliver/brokers/amqp1.md lists the options.
func openAMQP1(b *brokerURL, source string) (relay.Publisher, error) {
	path := b.parsePath(b.known(amqp1Names)...)
	if path != "" {
		b.failf("the url has a path: name the queue in the option address, or use prefix")
	}
	cfg, options := amqp1Config(b, source), amqp.ConnOptions{TLSConfig: b.tlsUnless("amqp1"), SASLType: amqp1Login(b)}
	cfg.Multicast = b.boolean("multicast", false)
	cfg.DuplicateID = b.boolean("duplicate_id", false)
	if b.has("vhost") {
		options.HostName = "vhost:" + b.options["vhost"]
	}
	if b.err != nil {
		return nil, b.err
	}
	scheme := strings.Replace(b.scheme, "1", "", 1) + "://"
	return amqp1.Connect(scheme+strings.ReplaceAll(b.servers, ",", ","+scheme), cfg, options)
}

// amqp1Config reads the options that amqp1:// and servicebus:// share.
func amqp1Config(b *brokerURL, source string) amqp1.Config {
	cfg := amqp1.Config{
		Source: source, Prefix: b.options["prefix"], MissingGrace: b.duration("missing_grace"),
		PlainHeaders: b.list("plain_headers"), Properties: b.list("properties"),
	}
	if b.has("address") {
		cfg.Address = b.destination("address")
	}
	return cfg
}

// amqp1Login returns the login method, or nil for an anonymous login.
func amqp1Login(b *brokerURL) amqp.SASLType {
	access := b.access("OUTBOX_AMQP1")
	switch how := b.options["sasl"]; {
	case how == "external" && !b.has("cert"):
		b.failf("sasl=external needs a client certificate: give the options cert and key")
	case how == "external":
		return amqp.SASLTypeExternal("")
	case how != "" && how != "plain":
		b.failf("option sasl: use plain or external")
	case access.user != "":
		return func(c *amqp.Conn) error {
			password, err := access.read()
			if err != nil {
				return err
			}
			return amqp.SASLTypePlain(access.user, password)(c)
		}
	case access.hasPassword || how != "":
		b.failf("a password or sasl=plain needs a user: give it in OUTBOX_AMQP1_USER or in the url")
	}
	return nil
}
