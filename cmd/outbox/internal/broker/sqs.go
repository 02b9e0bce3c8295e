package broker

import (
	"fmt"

	"github.com/outbox-suite/outbox/publish/sqs"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var sqsKind = kind{
	system: "aws_sqs", schemes: []string{"sqs"}, publisher: openSQS, source: sqsSource,
	destination: amazonDestination("queue", func(topic string, standard bool) string { return sqs.Config{Standard: standard}.QueueName(topic) }),
	publisherForm: form{"sqs://sqs.REGION.amazonaws.com/ACCOUNT", `one CloudEvent per message to a queue of Amazon SQS;
accepted when SQS has stored it`},
	sourceForm: form{"sqs://sqs.REGION.amazonaws.com/ACCOUNT/billing.fifo", `a queue of Amazon SQS, also one that SNS fills; options: readers,
unordered, unwrap, visibility`},
}

var sqsNames = optionNames{
	connection: "ca cert key queue region tls",
	publisher:  "fifo missing_grace plain_body plain_headers prefix",
	source:     "readers unordered unwrap visibility",
}

// openSQS returns an SQS publisher. docs/deliver/brokers/sqs.md lists the options.
func openSQS(b *brokerURL, source string) (relay.Publisher, error) {
	account := b.parseAmazon(sqsNames, "queue")
	cfg := sqs.Config{
		Account: account, Source: source, Queue: b.destination("queue"), Standard: b.amazonStandard("queue"),
		MissingGrace: b.duration("missing_grace"), PlainHeaders: b.list("plain_headers"), PlainBody: b.topics("plain_body"), Logger: b.log,
	}
	config := b.amazonConfig()
	if b.err != nil {
		return nil, b.err
	}
	return sqs.New(config, cfg)
}

func sqsSource(b *brokerURL, s *Source) (receive.Source, error) {
	account := b.parseAmazon(sqsNames, "queue")
	b.required("queue", "billing.fifo")
	cfg := sqs.SourceConfig{
		Account: account, Queue: b.options["queue"], Unwrap: b.list("unwrap"),
		Visibility: b.duration("visibility"), Readers: b.number("readers"), Logger: s.log,
	}
	config := b.amazonConfig()
	if b.err != nil {
		return nil, b.err
	}
	s.servers, s.group = fmt.Sprint(b.servers, "/", config.Region, "/", account), cfg.Queue
	return sqs.NewSource(config, cfg)
}
