package pubsub

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

const (
	prefix      = "ce-"
	contentType = "content-type"
)

// These are Pub/Sub's limits.
const (
	maxAttributes = 100
	maxName       = 256  // bytes of an attribute's name
	maxValue      = 1024 // bytes of an attribute's value, or of an ordering key
	maxMessages   = 1000 // in a request
	// maxRequest is the size of a request in JSON. Pub/Sub also limits that, so the payload counts in base64.
	maxRequest = 10_000_000
	maxEntries = maxRequest - len(`{"messages":[]}`)
)

// An entry is a message as it is sent.
type entry struct {
	topic, key string // as Pub/Sub knows them
	head       []byte // the JSON object up to its data
	data       []byte
}

// size returns the bytes that the entry adds to a request.
func (e *entry) size() int {
	return len(e.head) + base64.StdEncoding.EncodedLen(len(e.data)) + len(`"},`)
}

// publishRequest returns the body of a request with some of the entries.
func publishRequest(entries []entry, some []int) []byte {
	size := maxRequest - maxEntries
	for _, i := range some {
		size += entries[i].size()
	}
	body := append(make([]byte, 0, size), `{"messages":[`...)
	for _, i := range some {
		body = append(base64.StdEncoding.AppendEncode(append(body, entries[i].head...), entries[i].data), `"},`...)
	}
	return append(body[:len(body)-1], `]}`...)
}

// encode returns the entry for m. No retry can help against its errors.
func (p *Publisher) encode(m *relay.Message) (entry, error) {
	e := entry{topic: p.cfg.Topic(m.Prefix + m.Topic), data: m.Payload}
	if err := checkName(e.topic); err != nil {
		return e, fmt.Errorf("%w: choose another topic, or map it with the URL option prefix or topic (Config.Topic)", err)
	}
	if m.HasKey() {
		e.key = event.OrderingKey(m, func(key string) bool { return len(key) <= maxValue && utf8.ValidString(key) })
	}
	all, err := cloudevents.Attributes(p.cfg.Source, m)
	if err != nil {
		return e, err
	}
	plain := slices.DeleteFunc(cloudevents.PlainHeaders(m, p.cfg.PlainHeaders), illegal)
	for i, a := range all {
		all[i].Name = prefix + a.Name
		if a.Name == "datacontenttype" && !cloudevents.IsStructured(a.Value) {
			all[i].Name = contentType
		}
	}
	if len(all)+len(plain) > maxAttributes || slices.ContainsFunc(all, illegal) {
		e.data = event.Exact(p.cfg.Source, m, "")
		all = slices.DeleteFunc(all, func(a cloudevents.Attribute) bool { return !slices.Contains(forFilters, a.Name) || illegal(a) })
		all = append(all, cloudevents.Attribute{Name: contentType, Value: cloudevents.ContentType})
	}
	attributes := make(map[string]string, len(all)+len(plain))
	for _, a := range append(all, plain[:min(len(plain), maxAttributes-len(all))]...) {
		attributes[a.Name] = a.Value
	}
	e.head, err = json.Marshal(struct {
		Attributes  map[string]string `json:"attributes"`
		OrderingKey string            `json:"orderingKey,omitempty"`
	}{attributes, e.key})
	if err != nil {
		return e, err
	}
	e.head = append(e.head[:len(e.head)-1], `,"data":"`...)
	if e.size() > maxEntries {
		return e, fmt.Errorf("the message has %d bytes with its attributes and in base64, and Pub/Sub's limit is 10 MB: store the payload elsewhere", e.size())
	}
	return e, nil
}

// forFilters holds the attributes that an event in JSON form repeats. A subscription's filter cannot read the data.
var forFilters = []string{prefix + "id", prefix + "source", prefix + "type", prefix + "subject", prefix + "topic"}

// illegal reports whether Pub/Sub refuses an attribute.
func illegal(a cloudevents.Attribute) bool {
	return len(a.Name) > maxName || len(a.Value) > maxValue || strings.EqualFold(a.Name[:min(len(a.Name), 4)], "goog")
}

// Decode restores a message that a [Publisher] sent from its attributes and data, except for its Age. The payload
// may alias data.
func Decode(attributes map[string]string, data []byte) (relay.Message, error) {
	if found, inData := eventAttributes(sorted(attributes)); !inData {
		return event.Decode("pubsub", found, data)
	}
	m, err := cloudevents.Parse(data)
	if err != nil {
		return m, fmt.Errorf("pubsub: %w", err)
	}
	return m, nil
}

func sorted(attributes map[string]string) []cloudevents.Attribute {
	list := make([]cloudevents.Attribute, 0, len(attributes))
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		list = append(list, cloudevents.Attribute{Name: name, Value: attributes[name]})
	}
	return list
}

// eventAttributes returns the CloudEvents attributes among those of a message. If the event is in the data, it
// returns only the content type that says so.
func eventAttributes(all []cloudevents.Attribute) (found []cloudevents.Attribute, inData bool) {
	media, named := cloudevents.Attribute{Name: "datacontenttype"}, false
	for _, a := range all {
		if name, is := strings.CutPrefix(strings.ToLower(a.Name), prefix); is {
			found, named = append(found, cloudevents.Attribute{Name: name, Value: a.Value}), named || name == media.Name
		} else if name == contentType {
			media.Value = a.Value
		}
	}
	switch {
	case cloudevents.IsStructured(media.Value):
		return []cloudevents.Attribute{media}, true
	case media.Value != "" && !named:
		found = append(found, media)
	}
	return found, false
}
