package amqp1

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

// Artemis can remember the id of a message that it has refused, and a sender cannot tell a lost refusal from a lost
// acceptance. So Artemis gets a duplicate id only on request. Adding the attempt's number to that id would miss
// restarts, requeues and uncounted attempts.

const (
	prefix = "cloudEvents_"
	// contentType is the attribute that travels in the property content-type.
	contentType = "datacontenttype"
	// maxGroup is the length of the longest session id of Service Bus.
	maxGroup = 128
	// defaultPriority is the priority of a message that has none.
	defaultPriority = 4
)

// address returns where m goes.
func (p *Publisher) address(m *relay.Message) (string, error) {
	address := p.cfg.Prefix + m.Prefix
	switch {
	case p.cfg.Address != nil:
		address = p.cfg.Address(m.Prefix + m.Topic)
	case strings.HasPrefix(address, "/queues/") || strings.HasPrefix(address, "/exchanges/"):
		address += strings.ReplaceAll(url.QueryEscape(m.Topic), "+", "%20")
	default:
		address += m.Topic
	}
	switch {
	case address == "" || !utf8.ValidString(address): // either would harm the whole connection
		return "", errors.New("its address is empty or not UTF-8: choose another topic, or map it")
	case p.tokens != nil:
		return address, checkEntity(address)
	}
	return address, nil
}

// encode converts m for sending to the address, with a copy of its payload.
func (p *Publisher) encode(m *relay.Message, address string) (*amqp.Message, error) {
	attributes, err := cloudevents.Attributes(p.cfg.Source, m)
	if err != nil {
		return nil, err
	}
	out := &amqp.Message{
		Header: &amqp.MessageHeader{Durable: true, Priority: defaultPriority},
		Properties: &amqp.MessageProperties{
			MessageID: event.DuplicateID(m), GroupID: new(event.OrderingKey(m, isGroup)), CreationTime: new(m.CreatedAt),
		},
		ApplicationProperties: make(map[string]any, len(attributes)),
		Data:                  [][]byte{bytes.Clone(m.Payload)},
	}
	for _, a := range attributes {
		switch {
		case !utf8.ValidString(a.Value):
			return nil, fmt.Errorf("attribute %s is not UTF-8: encode it, for example as base64", a.Name)
		case a.Name == contentType && !cloudevents.IsStructured(a.Value) && isSymbol(a.Value):
			out.Properties.ContentType = &a.Value
		default:
			out.ApplicationProperties[prefix+a.Name] = a.Value
		}
	}
	for _, h := range cloudevents.PlainHeaders(m, p.cfg.PlainHeaders) {
		if !p.reserved(h.Name) {
			out.ApplicationProperties[h.Name] = h.Value
		}
	}
	if p.cfg.DuplicateID {
		out.ApplicationProperties["_AMQ_DUPL_ID"] = event.BrokerID(p.cfg.Source, address, m)
	}
	if err := properties.Set(out.Properties, p.cfg.Properties, m.Headers); err != nil {
		return nil, err
	}
	if p.tokens != nil {
		out.Properties.MessageID = event.BrokerID(p.cfg.Source, address, m) // Service Bus drops duplicates by it
		return out, checkProperties(out.ApplicationProperties)
	}
	return out, nil
}

// isGroup reports whether every broker takes the key as a group-id.
func isGroup(key string) bool {
	return len(key) <= maxGroup && !strings.ContainsFunc(key, unicode.IsControl)
}

// isSymbol reports whether s fits AMQP's type symbol, which holds only ASCII.
func isSymbol(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r > unicode.MaxASCII })
}

// reserved reports whether a header must not be sent under its own name, because a broker might act on it.
// Artemis takes commands from names that begin with _ or JMS, and RabbitMQ from CC, BCC and x- headers.
func (p *Publisher) reserved(header string) bool {
	named := func(n string) bool { return strings.EqualFold(n, header) }
	return strings.HasPrefix(header, "_") || strings.HasPrefix(header, "JMS") || header == "CC" || header == "BCC" ||
		strings.HasPrefix(header, "x-") && !slices.ContainsFunc(p.cfg.PlainHeaders, named)
}

// Decode restores a message that a [Publisher] sent, except for its Age. It also reads other producers' events in binary
// mode. With Microsoft's SDK for Service Bus, copy the three fields that it needs from RawAMQPMessage:
// ApplicationProperties, Data and the property ContentType. The payload may alias the data.
func Decode(m *amqp.Message) (relay.Message, error) {
	attributes := make([]cloudevents.Attribute, 0, len(m.ApplicationProperties)+1)
	if m.Properties != nil && m.Properties.ContentType != nil {
		attributes = append(attributes, cloudevents.Attribute{Name: contentType, Value: *m.Properties.ContentType})
	}
	for property, value := range m.ApplicationProperties {
		attribute, ok := strings.CutPrefix(property, prefix)
		if !ok {
			attribute, ok = strings.CutPrefix(property, "cloudEvents:")
		}
		if !ok || value == nil {
			continue
		}
		if at, ok := value.(time.Time); ok {
			value = at.UTC().Format(time.RFC3339Nano)
		}
		attributes = append(attributes, cloudevents.Attribute{Name: attribute, Value: fmt.Sprint(value)})
	}
	if m.Value != nil || len(m.Sequence) > 0 {
		return relay.Message{}, errors.New("amqp1: the body is a value or a sequence, and not data")
	}
	body := m.GetData()
	if len(m.Data) > 1 {
		body = bytes.Join(m.Data, nil)
	}
	return event.Decode("amqp1", attributes, body)
}
