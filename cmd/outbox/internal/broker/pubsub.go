package broker

import (
	"net/http"
	"strings"

	"github.com/outbox-suite/outbox/publish/pubsub"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var pubsubKind = kind{
	system: "gcp_pubsub", schemes: []string{"pubsub"}, publisher: openPubSub, source: pubsubSource, destination: prefixOr("topic"),
	publisherForm: form{"pubsub://REGION-pubsub.googleapis.com/PROJECT", `one CloudEvent per message to Google Pub/Sub;
accepted when it has an id there`},
	sourceForm: form{"pubsub://pubsub.googleapis.com/PROJECT", "a subscription of Google Pub/Sub; options: subscription, unordered"},
}

var pubsubNames = optionNames{
	connection: "ca cert credentials_file key tls",
	publisher:  "missing_grace plain_headers prefix topic",
	source:     "subscription unordered",
}

// openPubSub returns a Pub/Sub publisher. docs/deliver/brokers/pubsub.md lists the options.
func openPubSub(b *brokerURL, source string) (relay.Publisher, error) {
	client, endpoint, project := pubsubProject(b)
	cfg := pubsub.Config{Source: source, Topic: b.destination("topic"), PlainHeaders: b.list("plain_headers"), MissingGrace: b.duration("missing_grace"), Logger: b.log}
	if b.err != nil {
		return nil, b.err
	}
	return pubsub.New(client, endpoint, project, cfg)
}

func pubsubSource(b *brokerURL, s *Source) (receive.Source, error) {
	client, endpoint, project := pubsubProject(b)
	if b.err != nil {
		return nil, b.err
	}
	s.servers, s.group = project, b.options["subscription"] // every endpoint leads to the same subscription
	return pubsub.NewSource(client, endpoint, project, pubsub.SourceConfig{Subscription: s.group, Logger: s.log})
}

// pubsubProject reads the URL. The client is nil for an emulator, which gets no login.
func pubsubProject(b *brokerURL) (client *http.Client, endpoint, project string) {
	project = strings.TrimSuffix(b.parsePath(b.known(pubsubNames)...), "/")
	switch {
	case b.user != nil:
		b.failf("the URL has a user: leave it out, and log in with Google's default credentials or the option credentials_file")
	case b.servers == "", project == "", strings.Contains(b.servers, ","), strings.Contains(project, "/"):
		b.failf("url cannot be used: write it as pubsub://REGION-pubsub.googleapis.com/PROJECT, with any topic or subscription as an option")
	case strings.Contains(b.options["topic"]+b.options["prefix"]+b.options["subscription"], "/"):
		b.failf("a topic or subscription has a slash: give only its name, without projects/PROJECT/")
	}
	encrypted := b.boolean("tls", true)
	if !encrypted {
		if b.has("credentials_file") || b.tls() != nil {
			b.failf("tls=false is for emulators, and sends no login: leave it out, or the options credentials_file, ca, cert and key")
		}
		return nil, "http://" + b.servers, project
	}
	transport := pubsub.NewTransport()
	transport.TLSClientConfig = b.tls()
	return &http.Client{Transport: newGoogleLogin(b, transport)}, "https://" + b.servers, project
}
