package shopfile

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/operators/schemaglob"
	"github.com/outbox-suite/outbox/receive"
)

// producersKey is the one setting that is no flag. It maps the names of a consumer's producers to their topics.
const producersKey = "producers"

// A namedProducer is an item of that setting.
type namedProducer struct {
	place
	name   string
	topics []string
}

// producers reads the setting.
func (r *reader) producers(p yamlPair) setting {
	s := setting{place: place{r.path, p.key.Line}, key: producersKey}
	for _, item := range r.pairs(p.value, "`producer: [topic, topic]`") {
		named := namedProducer{place: place{r.path, item.key.Line}, name: item.key.Value, topics: r.topics(item)}
		s.producers = append(s.producers, named)
		s.value += fmt.Sprintf("%q%q", named.name, named.topics)
	}
	if len(s.producers) == 0 && len(p.value.Content) == 0 && p.value.Value == "" {
		r.failf(s.line, "producers names none: give each with its topics, as in {orders: [orders, refunds]}, or remove the line")
	}
	return s
}

// topics reads a producer's list of topics.
func (r *reader) topics(p yamlPair) (topics []string) {
	if p.value.Kind != yaml.SequenceNode || len(p.value.Content) == 0 {
		r.failf(p.key.Line, "the producer %s needs a list of topics, as in [orders, refunds]", cli.Shown(p.key.Value))
		return nil
	}
	for _, n := range p.value.Content {
		if n.Alias != nil {
			n = n.Alias
		}
		topic := strings.TrimSpace(n.Value)
		if err := checkSpelling("a topic", n); err != nil {
			r.failf(n.Line, "%w", err)
		} else if topic == "" || n.Tag == "!!null" || len(topic) > maxValue {
			r.failf(n.Line, "a topic of the producer %s is no name: write them as in [orders, refunds]", cli.Shown(p.key.Value))
		}
		topics = append(topics, topic)
	}
	return topics
}

// TopicsFrom returns the topics that the entry says it gets from a producer, if any.
func (e *Entry) TopicsFrom(producer string) []string {
	for _, named := range e.settings[producersKey].producers {
		if named.name == producer {
			return named.topics
		}
	}
	if name, options, ok := e.namedSource(); ok && name == producer {
		s, _ := broker.ParseSubscriptionTo(name, options) // a check of the file reports a mistake
		return s.Topics
	}
	return nil
}

// Publishes returns the topic prefix and the source that the entry's relay gives the messages of a schema.
func (e *Entry) Publishes(p *cli.Process, schema string) (topicPrefix, source string, err error) {
	if s := e.settings["publish"]; s.key != "" && !s.isNone() {
		var publish string
		publish, err = e.url(p, "publish")
		topicPrefix = broker.OptionsOf(publish).Get("prefix")
	}
	return broker.WithSchema(topicPrefix, schema), broker.WithSchema(e.Flags.Source, schemaglob.InSource(schema)), err
}

// producersOf returns the producers that a consumer's entry names. It connects to none.
func (l *Loader) producersOf(e *Entry, all []*Entry) (list []receive.Producer, _ error) {
	s, given := e.settings[producersKey]
	if given && !e.Receives() {
		return nil, s.errorf("producers needs from, since only a receiver mends a loss: remove it; a consumer in Go names them in receive.Config")
	}
	for _, named := range s.producers {
		from, err := l.producer(named, e, all)
		if err != nil {
			return nil, err
		}
		list = append(list, from)
	}
	return list, nil
}

func (l *Loader) producer(named namedProducer, consumer *Entry, all []*Entry) (from receive.Producer, _ error) {
	o, err := l.outboxNamed(named.place, named.name, consumer, all)
	if err != nil {
		return from, err
	}
	from.Topics = named.topics
	if from.TopicPrefix, from.Source, err = o.entry.Publishes(l.P, o.tables.Schema); err != nil {
		return from, err
	}
	if from.Outbox, err = o.server.Outbox(o.tables); err != nil {
		return from, o.entry.blame(err)
	}
	return from, nil
}

// A namedOutbox is an entry of the file, or one outbox of a pattern.
type namedOutbox struct {
	entry  *Entry
	server database.Server
	tables database.Target
}

// outboxNamed returns the producer that a consumer names in the line at.
func (l *Loader) outboxNamed(at place, full string, consumer *Entry, all []*Entry) (o namedOutbox, err error) {
	name, schema, isTenant := strings.Cut(full, "/")
	i := slices.IndexFunc(all, func(e *Entry) bool { return e.Name == name })
	switch {
	case i < 0:
		return o, at.errorf("the producer %s is not in this file: add an entry with its dsn, and with publish: none if another process serves it", cli.Shown(name))
	case all[i] == consumer:
		return o, at.errorf("%s cannot be its own producer: name the outbox that sends the messages", name)
	}
	o.entry, o.tables = all[i], all[i].Flags.Target
	if o.server, err = l.pool(o.entry); err != nil {
		return o, err
	}
	d := o.server.Engine.Dialect()
	switch isPattern := schemaglob.Is(d, o.tables.Schema); {
	case isPattern && (!isTenant || schemaglob.Is(d, schema) || !schemaglob.Match(schemaglob.Fold(d, o.tables.Schema), schemaglob.Fold(d, schema))):
		return o, at.errorf("the producer %s is a pattern: name each of its outboxes that the consumer gets messages from, as %[1]s/SCHEMA", name)
	case isPattern:
		o.tables.Schema = schema
	case isTenant:
		return o, at.errorf("the producer %s is no pattern: name it without a slash", name)
	}
	return o, nil
}

// sameProducer reports whether a reload may keep a in place of b. The consumer's own settings have the topics.
func sameProducer(a, b receive.Producer) bool {
	return a.Outbox.DB() == b.Outbox.DB() && a.Outbox.Tables() == b.Outbox.Tables() && a.TopicPrefix == b.TopicPrefix && a.Source == b.Source
}
