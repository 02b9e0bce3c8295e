package receive

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// A message is what a receiver stores.
type message struct {
	outbox.Message
	// former is another id under which the message may be stored: another producer's bare UUID, or a dead message's own id.
	former uuid.UUID
}

// An event is a decoded message that may not fit in an outbox yet.
type event struct {
	relay.Message
	former  uuid.UUID
	place   string // where the broker had it, if it comes from an outbox
	refused error  // as in [Delivery]
}

// decode returns what to store for a delivery: one message, or the parts of one that is undecodable. If spare is
// not zero, it is the id of an undecodable message, and of one that needs a new id.
func (r *Receiver) decode(d *Delivery, spare uuid.UUID) []message {
	e, err := r.cfg.read(d, spare)
	if err != nil {
		m := outbox.Message{ID: cmp.Or(spare, undecodableID(d)), Topic: d.Topic, Payload: d.Body, Headers: r.cfg.undecodableHeaders(d)}
		return r.cfg.keepDead(m, cmp.Or(d.refused, err))
	}
	e.refused = d.refused
	if e.former != uuid.Nil && e.CreatedAt.After(r.State().Since.Add(time.Hour)) {
		e.former = uuid.Nil // an event that came after this start cannot be stored under its bare UUID
	}
	e.Topic = cmp.Or(e.Topic, d.Topic)
	for _, name := range []string{"traceparent", "tracestate"} {
		e.Headers = withHeader(e.Headers, name, find(d.Headers, name))
	}
	return r.admit(e)
}

// undecodableID returns the id of a delivery that cannot be decoded.
func undecodableID(d *Delivery) uuid.UUID {
	if d.ID == "" {
		return uuid.New()
	}
	return uuid.NewSHA1(deriveID(d.Topic, d.ID), d.Body)
}

// read decodes a delivery by the first form that it has.
func (c *Config) read(d *Delivery, spare uuid.UUID) (e event, err error) {
	d, err = c.chooseBody(d)
	if err != nil {
		return e, err
	}
	if find(d.Attributes, "specversion") != "" {
		e.Message, err = cloudevents.FromAttributes(d.Attributes, d.Body)
		return c.finishEvent(e, d, d.Attributes, err)
	}
	structured, isEvent := parseEnvelope(d.Body, c.Plain)
	if isEvent || cloudevents.IsStructured(find(d.Attributes, "datacontenttype")) {
		e.Message, err = cloudevents.Parse(d.Body)
		if data := structured["data"]; !isJSON(e.ContentType) && bytes.HasPrefix(data, []byte(`"`)) {
			if !isUnicode(data) {
				return e, errors.New("its data is not valid Unicode: have the producer send it as data_base64")
			}
			e.Payload = []byte(scalar(data)) // text of another content type travels as a JSON string
		}
		return c.finishEvent(e, d, structured.attributes(), err)
	}
	if !c.Plain {
		return e, errors.New("it is not a CloudEvent: to accept plain messages, give --plain or set Plain, and restart")
	}
	e.Message, err = c.readPlain(d, spare)
	return e, err
}

// finishEvent completes a CloudEvent of either form, which was parsed with the result err.
func (c *Config) finishEvent(e event, d *Delivery, attributes []cloudevents.Attribute, err error) (event, error) {
	// An event with an id has all required attributes. The error is then about an optional one, such as a
	// sequence that is no number, and that must not cost the message.
	if err != nil && e.ID == uuid.Nil {
		return e, err
	}
	e.Source = find(attributes, "source")
	if isOurs(attributes) {
		e.place = cmp.Or(d.Topic, e.Topic)
	} else {
		c.adoptForeign(&e, d, attributes)
	}
	return e, nil
}

// isOurs reports whether an event comes from an outbox, by a relay or by change data capture.
func isOurs(attributes []cloudevents.Attribute) bool {
	_, err := strconv.Atoi(find(attributes, "lane"))
	hasTopic := slices.ContainsFunc(attributes, func(a cloudevents.Attribute) bool { return a.Name == "topic" })
	return err == nil && hasTopic && find(attributes, "sequence") != ""
}

// envelope holds the members of an event in JSON form.
type envelope map[string]json.RawMessage

// parseEnvelope reads body, and reports whether it is an event in JSON form. Unless the body may be a plain
// message, it is enough that it looks like one.
func parseEnvelope(body []byte, plain bool) (envelope, bool) {
	if !bytes.Contains(body, []byte(`"specversion"`)) {
		return nil, false
	}
	var e envelope
	err := json.Unmarshal(body, &e) // cloudevents.Parse reports what is wrong
	damagedEvent := err != nil && !plain
	return e, damagedEvent || scalar(e["specversion"]) != ""
}

func (e envelope) attributes() (list []cloudevents.Attribute) {
	for name, value := range e {
		if name != "data" && name != "data_base64" {
			list = append(list, cloudevents.Attribute{Name: name, Value: scalar(value)})
		}
	}
	slices.SortFunc(list, func(a, b cloudevents.Attribute) int { return strings.Compare(b.Name, a.Name) }) // so that find prefers lower case
	return list
}

// scalar returns the text of an attribute, which JSON may give as a string or a number.
func scalar(value json.RawMessage) (text string) {
	if err := json.Unmarshal(value, &text); err != nil {
		return string(value)
	}
	return text
}

// replacement matches U+FFFD in a JSON string, escaped or not.
var replacement = regexp.MustCompile(`\x{fffd}|\\u(?i:fffd)`)

// isUnicode reports whether a JSON string decodes without loss. Package json turns bad bytes and lone surrogates into U+FFFD.
func isUnicode(quoted []byte) bool {
	if !utf8.Valid(quoted) {
		return false
	}
	if !bytes.Contains(quoted, []byte(`\u`)) {
		return true
	}
	others := replacement.ReplaceAllLiteral(quoted, []byte(`\u0020`))
	return !strings.ContainsRune(scalar(others), utf8.RuneError)
}

// isJSON reports whether an event's data is a JSON value. That of application/x-ndjson, for example, is text.
func isJSON(contentType string) bool {
	mediaType, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	mediaType = strings.TrimSpace(mediaType)
	return mediaType == "" || strings.HasSuffix(mediaType, "/json") || strings.HasSuffix(mediaType, "+json")
}

// readPlain decodes a message that is not a CloudEvent.
func (c *Config) readPlain(d *Delivery, spare uuid.UUID) (m relay.Message, err error) {
	id := d.ID
	switch {
	case c.IDHeader != "":
		id = find(d.Headers, c.IDHeader)
		if id == "" {
			return m, fmt.Errorf("it lacks the header %q, which should hold its id", c.IDHeader)
		}
	case id == "" && c.NewIDs:
		id = cmp.Or(spare, uuid.New()).String()
	case id == "":
		return m, errors.New("it has no id: have the producer set one, name the header that holds it with --id-header, or give --new-ids")
	}
	if id == uuid.Nil.String() {
		return m, errZeroID
	}
	m.ID = deriveID(d.Topic, id) // even from a UUID, which may name an order in several topics
	m.Key = cmp.Or(find(d.Headers, c.KeyHeader), d.Key)
	m.Type = find(d.Headers, c.TypeHeader)
	m.ContentType = cmp.Or(find(d.Attributes, "datacontenttype"), find(d.Headers, "content-type"))
	m.Payload = d.Body
	m.Headers = asMap(d.Headers)
	if d.Key != m.Key {
		m.Headers = withOrigin(m.Headers, "key", d.Key)
	}
	return m, nil
}

// deriveID maps an id within a topic to a UUID. Inboxes store the result, so it must never change.
func deriveID(topic, id string) uuid.UUID {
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
