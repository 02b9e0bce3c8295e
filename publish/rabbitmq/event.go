package rabbitmq

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

const (
	prefix = "cloudEvents_"
	// contentType is the attribute that travels in the content_type property.
	contentType = "datacontenttype"
	// maxShortString is the maximum length of an AMQP short string, such as a header name.
	maxShortString = 255
	// headerOverhead is the number of bytes that a header takes in addition to its name and value.
	headerOverhead = 6
	// propertiesOverhead bounds the size of the other properties and the frame.
	propertiesOverhead = 1 << 10
)

// publishing is a message as it is sent.
type publishing struct {
	exchange, key string
	mandatory     bool // the server must return it if it reaches no queue
	headers       int  // an upper bound on the size of the properties frame
	amqp.Publishing
}

// place is the exchange or queue that is checked before sending.
type place struct{ exchange, queue string }

func (m *publishing) place() place {
	if m.exchange != "" {
		return place{exchange: m.exchange}
	}
	return place{queue: m.key}
}

// encode converts m for sending, with a copy of its payload.
func (p *Publisher) encode(m *relay.Message) (*publishing, error) {
	exchange, key := p.cfg.Route(m.Prefix + m.Topic)
	if err := checkRoute(exchange, key); err != nil {
		return nil, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: %w", m.Topic, err))
	}
	if n := len(m.Payload); n > p.cfg.MaxBytes {
		return nil, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: the payload has %d bytes, and at most %d are sent: raise the publisher's limit and the broker's max_message_size, or store the payload elsewhere", m.Topic, n, p.cfg.MaxBytes))
	}
	attributes, err := cloudevents.Attributes(p.cfg.Source, m)
	if err != nil {
		return nil, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: %w", m.Topic, err))
	}
	out := &publishing{exchange: exchange, key: key, headers: propertiesOverhead, Publishing: amqp.Publishing{
		Headers:      make(amqp.Table, len(attributes)),
		DeliveryMode: amqp.Persistent,
		MessageId:    m.ID.String(),
		Timestamp:    m.CreatedAt,
		Type:         m.Type,
		Body:         bytes.Clone(m.Payload),
	}}
	out.mandatory = exchange == "" || !p.cfg.AllowUnrouted
	for _, a := range attributes {
		if a.Name == contentType && !cloudevents.IsStructured(a.Value) {
			out.ContentType = a.Value
			continue
		}
		name := prefix + a.Name
		if len(name) > maxShortString {
			return nil, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: a header's name has %d bytes, AMQP takes %d: shorten it", m.Topic, len(a.Name), maxShortString-len(prefix)))
		}
		out.Headers[name] = a.Value
		out.headers += headerOverhead + len(name) + len(a.Value)
	}
	for _, h := range cloudevents.PlainHeaders(m, p.cfg.PlainHeaders) {
		if len(h.Name) <= maxShortString && !p.reserved(h.Name) {
			out.Headers[h.Name] = h.Value
			out.headers += headerOverhead + len(h.Name) + len(h.Value)
		}
	}
	if err := properties.Set(out, p.cfg.Properties, m.Headers); err != nil {
		return nil, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: %w", m.Topic, err))
	}
	if len(m.Type) > maxShortString || len(out.ContentType) > maxShortString {
		return nil, relay.Permanent(fmt.Errorf("rabbitmq publisher: topic %q: type and content type have %d and %d bytes, AMQP takes %d: shorten them", m.Topic, len(m.Type), len(out.ContentType), maxShortString))
	}
	return out, nil
}

// reserved reports whether a header must not be sent under its own name, because the server might
// act on it. CC and BCC route a message, and plugins take commands from x- headers.
func (p *Publisher) reserved(name string) bool {
	named := func(n string) bool { return strings.EqualFold(n, name) }
	return name == "CC" || name == "BCC" || strings.HasPrefix(name, "x-") && !slices.ContainsFunc(p.cfg.PlainHeaders, named)
}

func checkRoute(exchange, key string) error {
	switch {
	case exchange == "" && key == "":
		return errors.New("its queue has no name: choose another topic, or map it")
	case len(exchange) > maxShortString || len(key) > maxShortString:
		return fmt.Errorf("its exchange and routing key have %d and %d bytes, AMQP takes %d: choose another topic, or map it", len(exchange), len(key), maxShortString)
	}
	return nil
}

// Decode restores a message that a [Publisher] sent, except for its Age. The payload aliases
// the delivery's body.
func Decode(d *amqp.Delivery) (relay.Message, error) {
	attributes := make([]cloudevents.Attribute, 0, len(d.Headers)+1)
	if d.ContentType != "" {
		attributes = append(attributes, cloudevents.Attribute{Name: contentType, Value: d.ContentType})
	}
	for name, value := range d.Headers {
		if len(name) <= len(prefix) || name[:len(prefix)] != prefix {
			continue // a header that the broker added, such as x-death
		}
		text, ok := value.(string)
		if !ok {
			return relay.Message{}, fmt.Errorf("rabbitmq: header %s is a %T and not a string", name, value)
		}
		attributes = append(attributes, cloudevents.Attribute{Name: name[len(prefix):], Value: text})
	}
	return event.Decode("rabbitmq", attributes, d.Body)
}
