package broker

import (
	"slices"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

// ProducerOptions explains the options of [ParseProducer], for the help.
const ProducerOptions = `A producer's DSN takes options after a #, as in #topics=orders,refunds&source=/shop:

  prefix, schema  where its tables are
  topics          the topics that the consumer gets, as the producer names them
  topic_prefix    the option prefix in the --publish of its relay
  source          the --source of its relay`

// ParseProducer reads the DSN of a producer's outbox, with its options. The producer has no Outbox yet. No error shows the DSN.
func ParseProducer(url string) (database.Target, receive.Producer, error) {
	b := new(brokerURL)
	server, tables := b.parseDatabase(database.TrimDSN(url), "prefix", "schema", "source", "topic_prefix", "topics")
	from := receive.Producer{Topics: b.list("topics"), TopicPrefix: b.options["topic_prefix"], Source: b.producersSource()}
	from.Topics = slices.Compact(slices.Sorted(slices.Values(from.Topics)))
	return database.At(server.DSN, tables), from, cli.Usage(b.err)
}

// producersSource returns the option source.
func (b *brokerURL) producersSource() string {
	if b.has("source") && cloudevents.CheckSource(b.options["source"]) != nil { // its error may quote a part of the password
		b.failf("option source is no URI reference: give the --source of the producer's relay")
	}
	return b.options["source"]
}

// ParseConsumer is like [ParseProducer] for a consumer's outbox.
func ParseConsumer(url string) (database.Target, error) {
	b := new(brokerURL)
	server, tables := b.parseDatabase(database.TrimDSN(url), "prefix", "schema")
	return database.At(server.DSN, tables), cli.Usage(b.err)
}
