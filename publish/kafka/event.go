package kafka

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

const (
	prefix = "ce_"
	// contentType is the header of the attribute datacontenttype.
	contentType = "content-type"
)

// The maximum overhead of a batch, a record and a header, in bytes.
const (
	batchOverhead  = 128
	recordOverhead = 48
	headerOverhead = 10
)

// encode returns the record for m, with a copy of its payload, and an upper bound on its size.
func (p *Publisher) encode(m *relay.Message) (*kgo.Record, int, error) {
	topic := p.cfg.Topic(m.Prefix + m.Topic)
	if !isTopic(topic) {
		return nil, 0, relay.Permanent(fmt.Errorf("kafka publisher: topic %q: %q is not a valid Kafka topic name, which has up to 249 of the characters a-z, A-Z, 0-9, '.', '_' and '-': choose another topic, or map it", m.Topic, topic))
	}
	key, err := p.recordKey(m, topic)
	if err != nil {
		return nil, 0, relay.Permanent(fmt.Errorf("kafka publisher: topic %q: %w", m.Topic, err))
	}
	attributes, err := cloudevents.Attributes(p.cfg.Source, m)
	if err != nil {
		return nil, 0, relay.Permanent(fmt.Errorf("kafka publisher: topic %q: %w", m.Topic, err))
	}
	for i, a := range attributes {
		attributes[i].Name = headerOf(a)
	}
	r, size := newRecord(topic, key, m, append(attributes, cloudevents.PlainHeaders(m, p.cfg.PlainHeaders)...))
	if most := p.cfg.MaxBytes - batchOverhead; size > most {
		return nil, 0, relay.Permanent(fmt.Errorf("kafka publisher: topic %q: the message has %d bytes with its headers, and at most %d are sent: raise the publisher's limit and the topic's max.message.bytes, or store the payload elsewhere", m.Topic, size, most))
	}
	return r, size, nil
}

// usualHeaders holds the headers of the attributes that most messages have, so that encode need not build them.
var usualHeaders = map[string]string{
	"specversion": prefix + "specversion", "id": prefix + "id", "source": prefix + "source", "type": prefix + "type",
	"subject": prefix + "subject", "time": prefix + "time", "topic": prefix + "topic", "sequence": prefix + "sequence",
	"lane": prefix + "lane", "epoch": prefix + "epoch", "attempt": prefix + "attempt",
}

// headerOf returns the name of an attribute's header.
func headerOf(a cloudevents.Attribute) string {
	if name, ok := usualHeaders[a.Name]; ok {
		return name
	}
	if a.Name == "datacontenttype" && !cloudevents.IsStructured(a.Value) {
		return contentType
	}
	return prefix + a.Name
}

// newRecord returns a record with these headers, and an upper bound on its size. The key and the headers' values share one allocation.
func newRecord(topic, key string, m *relay.Message, headers []cloudevents.Attribute) (*kgo.Record, int) {
	texts, size := len(key), recordOverhead+len(m.Payload)
	for _, h := range headers {
		texts, size = texts+len(h.Value), size+headerOverhead+len(h.Name)
	}
	room := make([]byte, texts)
	bytesOf := func(text string) (b []byte) {
		n := copy(room, text)
		b, room = room[:n:n], room[n:]
		return b
	}
	r := &kgo.Record{Topic: topic, Value: bytes.Clone(m.Payload), Headers: make([]kgo.RecordHeader, len(headers))}
	if m.HasKey() {
		r.Key = bytesOf(key)
	}
	for i, h := range headers {
		r.Headers[i] = kgo.RecordHeader{Key: h.Name, Value: bytesOf(h.Value)}
	}
	return r, size + texts
}

func isTopic(name string) bool {
	for i := range len(name) {
		switch c := name[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '_', c == '-':
		default:
			return false
		}
	}
	return name != "" && name != "." && name != ".." && len(name) <= 249
}

// Decode restores a message that a [Publisher] sent, except for its Age. The payload aliases
// the record's value.
func Decode(r *kgo.Record) (relay.Message, error) {
	return event.Decode("kafka", attributesOf(r), r.Value)
}

// attributesOf returns the CloudEvents attributes among a record's headers. A null header counts as absent.
// Other producers, such as Debezium, do not mark an empty key or a missing payload, so the record must tell.
func attributesOf(r *kgo.Record) []cloudevents.Attribute {
	attributes := make([]cloudevents.Attribute, 0, len(r.Headers))
	for _, h := range r.Headers {
		switch {
		case h.Value == nil:
		case h.Key == prefix+"subject" && len(h.Value) == 0 && r.Key != nil && len(r.Key) == 0:
			attributes = append(attributes, cloudevents.Attribute{Name: "emptykey", Value: "true"})
		case h.Key == contentType:
			attributes = append(attributes, cloudevents.Attribute{Name: "datacontenttype", Value: string(h.Value)})
		case len(h.Key) > len(prefix) && h.Key[:len(prefix)] == prefix:
			attributes = append(attributes, cloudevents.Attribute{Name: h.Key[len(prefix):], Value: string(h.Value)})
		}
	}
	if r.Value == nil {
		attributes = append(attributes, cloudevents.Attribute{Name: "nodata", Value: "true"})
	}
	return attributes
}

// delivery converts a record. An offset is used again if the topic is created anew or loses records, so
// the id also holds the topic's id and the record's time. Inboxes store ids, so the form must never change.
func (s *Source) delivery(r *kgo.Record, topic topicID) receive.Delivery {
	headers := make([]cloudevents.Attribute, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = cloudevents.Attribute{Name: h.Key, Value: string(h.Value)}
	}
	return receive.Delivery{
		Attributes: attributesOf(r), Headers: headers, Body: r.Value, Topic: r.Topic, Key: s.messageKey(r),
		ID: fmt.Sprintf("%x/%d/%d/%d", topic, r.Partition, r.Offset, r.Timestamp.UnixMilli()),
	}
}
