package receive

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// decode returns what to store for a delivery: one message, or the parts of one that is undecodable.
func (c *Config) decode(d *Delivery) []outbox.Message {
	m, err := c.read(d)
	if err != nil {
		id := uuid.New()
		if d.ID != "" {
			id = uuid.NewSHA1(derive(d.Topic, d.ID), d.Body)
		}
		return c.keepDead(outbox.Message{ID: id, Topic: d.Topic, Payload: d.Body, Headers: asMap(d.Headers)}, err)
	}
	m.Topic = cmp.Or(m.Topic, d.Topic)
	for _, name := range []string{"traceparent", "tracestate"} {
		m.Headers = withHeader(m.Headers, name, find(d.Headers, name))
	}
	return c.admit(m)
}

// read decodes a delivery by the first form that it has.
func (c *Config) read(d *Delivery) (relay.Message, error) {
	var e envelope
	var m relay.Message
	var err error
	switch {
	case find(d.Attributes, "specversion") != "":
		e = envelope{
			Source: find(d.Attributes, "source"), PartitionKey: scalar(find(d.Attributes, cloudevents.PartitionKey)),
			Lane: scalar(find(d.Attributes, "lane")), Epoch: scalar(find(d.Attributes, "epoch")),
		}
		m, err = cloudevents.FromAttributes(d.Attributes, d.Body)
	case e.parse(d.Body, c.Plain) || cloudevents.IsStructured(find(d.Attributes, "datacontenttype")):
		m, err = cloudevents.Parse(d.Body)
		m.Payload = e.payload(&m)
	case c.Plain:
		return c.readPlain(d)
	default:
		return m, errors.New("it is not a CloudEvent: to accept plain messages, give --plain or set Plain")
	}
	// An event with an id has all required attributes. The error is then about an optional one, such as a
	// sequence that is no number, and that must not cost the message.
	if err != nil && m.ID == uuid.Nil {
		return m, err
	}
	if m.Source = e.Source; e.Lane == "" || e.Epoch == "" { // the event is another producer's
		m.Key = cmp.Or(find(d.Headers, c.KeyHeader), string(e.PartitionKey), m.Key, d.Key)
	}
	return m, nil
}

// envelope holds the attributes of an event that package cloudevents does not return.
type envelope struct {
	SpecVersion, Lane, Epoch, PartitionKey scalar
	Source                                 string
	Data                                   json.RawMessage
}

// scalar is the text of an attribute, which JSON may give as a string or a number.
type scalar string

// UnmarshalJSON implements [json.Unmarshaler].
func (s *scalar) UnmarshalJSON(value []byte) error {
	if json.Unmarshal(value, (*string)(s)) != nil {
		*s = scalar(value)
	}
	return nil
}

// parse reads body, and reports whether it is an event in JSON form. Unless the body may be a plain
// message, it is enough that it looks like one.
func (e *envelope) parse(body []byte, plain bool) bool {
	if !bytes.Contains(body, []byte(`"specversion"`)) {
		return false
	}
	err := json.Unmarshal(body, e) // cloudevents.Parse reports what is wrong
	return e.SpecVersion != "" || err != nil && !plain
}

// payload returns m's payload. An event in JSON form carries text of another content type as a JSON string.
func (e *envelope) payload(m *relay.Message) []byte {
	var text string
	if !isJSON(m.ContentType) && bytes.HasPrefix(e.Data, []byte(`"`)) && json.Unmarshal(e.Data, &text) == nil {
		return []byte(text)
	}
	return m.Payload
}

// isJSON reports whether an event's data is a JSON value. That of application/x-ndjson, for example, is text.
func isJSON(contentType string) bool {
	mediaType, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	mediaType = strings.TrimSpace(mediaType)
	return mediaType == "" || strings.HasSuffix(mediaType, "/json") || strings.HasSuffix(mediaType, "+json")
}

// readPlain decodes a message that is not a CloudEvent.
func (c *Config) readPlain(d *Delivery) (m relay.Message, err error) {
	id := d.ID
	if c.IDHeader != "" {
		if id = find(d.Headers, c.IDHeader); id == "" {
			return m, fmt.Errorf("it lacks the header %q, which should hold its id", c.IDHeader)
		}
	} else if id == "" {
		return m, errors.New("it has no id: have the producer set one, or name the header that holds it")
	}
	if id == uuid.Nil.String() {
		return m, errZeroID
	}
	m.ID = derive(d.Topic, id) // even from a UUID, which may name an order in several topics
	m.Key, m.Type = cmp.Or(find(d.Headers, c.KeyHeader), d.Key), find(d.Headers, c.TypeHeader)
	m.ContentType = cmp.Or(find(d.Attributes, "datacontenttype"), find(d.Headers, "content-type"))
	m.Payload, m.Headers = d.Body, asMap(d.Headers)
	return m, nil
}

// derive maps an id within a topic to a UUID. Inboxes store the result, so it must never change.
func derive(topic, id string) uuid.UUID {
	return uuid.NewSHA1(uuid.NewSHA1(uuid.NameSpaceURL, []byte(topic)), []byte(id))
}

// find returns the value of the first header with this name, in any case.
func find(headers []cloudevents.Attribute, name string) string {
	for _, h := range headers {
		if name != "" && strings.EqualFold(h.Name, name) {
			return h.Value
		}
	}
	return ""
}

// asMap converts headers. It joins the values of a repeated name with commas, as HTTP does.
func asMap(headers []cloudevents.Attribute) map[string]string {
	values := make(map[string][]string, len(headers))
	for _, h := range headers {
		values[h.Name] = append(values[h.Name], h.Value)
	}
	joined := make(map[string]string, len(values))
	for name, list := range values {
		joined[name] = strings.Join(list, ", ")
	}
	return joined
}

// withHeader adds a header, unless it is empty or already there.
func withHeader(headers map[string]string, name, value string) map[string]string {
	if _, has := headers[name]; has || value == "" {
		return headers
	}
	if headers == nil {
		headers = make(map[string]string)
	}
	headers[name] = value
	return headers
}
