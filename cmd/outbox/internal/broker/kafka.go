package broker

import (
	"cmp"
	"crypto/tls"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var kafkaKind = kind{
	system: "kafka", schemes: []string{"kafka"}, publisher: openKafka, source: kafkaSource, destination: prefixOr("topic"),
	publisherForm: form{"kafka://host:9092", `one CloudEvent per record to Kafka; accepted when all in-sync
replicas have it`},
	sourceForm: form{"kafka://host:9092?topics=orders,refunds", "Kafka topics; options: base64_keys, group"},
}

var kafkaNames = optionNames{
	connection: "base64_keys ca cert key password_file sasl sasl_extensions tls token_file",
	publisher:  "clients compression create max_bytes missing_grace partitioner plain_headers prefix topic transactional_id",
	source:     "group topics",
}

// openKafka returns a Kafka publisher. docs/deliver/brokers/kafka.md lists the options.
func openKafka(b *brokerURL, source string) (relay.Publisher, error) {
	b.parse(b.known(kafkaNames)...)
	cfg := kafka.Config{
		Source: source, TransactionalID: b.options["transactional_id"],
		Partitioner: kafka.Partitioner(b.options["partitioner"]), PlainHeaders: b.list("plain_headers"),
		MissingGrace: b.duration("missing_grace"), Topic: b.destination("topic"), CreateTopics: b.boolean("create", false),
		Clients: b.number("clients"), MaxBytes: b.number("max_bytes"), Base64Keys: b.topics("base64_keys"),
	}
	options := kafkaClient(b)
	if b.err != nil {
		return nil, b.err
	}
	return kafka.Connect(b.servers, cfg, options...)
}

func kafkaSource(b *brokerURL, s *Source) (receive.Source, error) {
	b.parse(b.known(kafkaNames)...)
	s.group, s.reads = b.options["group"], b.required("topics", "orders,refunds")
	cfg := kafka.SourceConfig{Topics: s.reads, Group: s.group, Base64Keys: b.topics("base64_keys")}
	options := kafkaClient(b)
	if b.err != nil {
		return nil, b.err
	}
	return kafka.NewSource(b.servers, cfg, options...)
}

var kafkaCodecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// kafkaClient returns the client's options for TLS, login and compression.
func kafkaClient(b *brokerURL) (options []kgo.Opt) {
	config, how := b.tls(), b.options["sasl"]
	// An eavesdropper could replay an OAuth or IAM login, so these logins use TLS by default.
	encrypted := b.boolean("tls", config != nil || how == saslOAuth || how == saslIAM)
	switch {
	case encrypted:
		options = append(options, kgo.DialTLSConfig(cmp.Or(config, &tls.Config{MinVersion: tls.VersionTLS12})))
	case config != nil:
		b.failf("options ca, cert and key make the connection TLS: leave tls out")
	}
	if mechanism := kafkaLogin(b); mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	if how == saslPlain && !encrypted && !b.has("tls") {
		b.failf("sasl=plain would send the password unencrypted: add tls=true, or tls=false if the brokers have no TLS")
	}
	if codec, ok := kafkaCodecs[b.options["compression"]]; ok {
		options = append(options, kgo.ProducerBatchCompression(codec))
	} else if b.has("compression") {
		b.failf("option compression: use none, gzip, snappy, lz4 or zstd")
	}
	return options
}
