package broker

import (
	"github.com/outbox-suite/outbox/publish/sns"
	"github.com/outbox-suite/outbox/relay"
)

var snsKind = kind{
	system: "aws.sns", schemes: []string{"sns"}, publisher: openSNS,
	destination: amazonDestination("topic", func(topic string, standard bool) string { return sns.Config{Standard: standard}.TopicName(topic) }),
	publisherForm: form{"sns://sns.REGION.amazonaws.com/ACCOUNT", `one CloudEvent per message to a topic of Amazon SNS;
accepted when SNS has taken it`},
}

var snsNames = optionNames{connection: "ca cert key region tls", publisher: "fifo missing_grace plain_body plain_headers prefix topic"}

// openSNS returns an SNS publisher. docs/deliver/brokers/sns.md lists the options.
func openSNS(b *brokerURL, source string) (relay.Publisher, error) {
	account := b.parseAmazon(snsNames, "topic")
	cfg := sns.Config{
		Account: account, Source: source, Topic: b.destination("topic"), Standard: b.amazonStandard("topic"),
		MissingGrace: b.duration("missing_grace"), PlainHeaders: b.list("plain_headers"), PlainBody: b.topics("plain_body"), Logger: b.log,
	}
	config := b.amazonConfig()
	if b.err != nil {
		return nil, b.err
	}
	return sns.New(config, cfg)
}
