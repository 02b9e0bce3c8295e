package redis

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

// data is the name of the field that holds the payload.
const data = "data"

// producers is how many producer ids the messages are spread over for IDMP, XADD's option that drops duplicates.
// By default a stream remembers only 100 ids per producer, and one call may repeat more messages than that.
const producers = 64

// entry is a message as it is sent.
type entry struct {
	stream       string
	producer, id string // the arguments of IDMP
	values       []any
	err          error // the outcome of the XADD
}

// encode returns the entry for m, with a copy of its payload.
func (p *Publisher) encode(m *relay.Message) (*entry, error) {
	stream := p.cfg.Stream(m.Prefix + m.Topic)
	if stream == "" {
		return nil, relay.Permanent(fmt.Errorf("redis publisher: topic %q: its stream has no name: choose another topic, or map it", m.Topic))
	}
	attributes, err := cloudevents.Attributes(p.cfg.Source, m)
	if err != nil {
		return nil, relay.Permanent(fmt.Errorf("redis publisher: topic %q: %w", m.Topic, err))
	}
	values := make([]any, 0, 2*len(attributes)+2)
	for _, a := range attributes {
		values = append(values, a.Name, a.Value)
	}
	for _, h := range cloudevents.PlainHeaders(m, p.cfg.PlainHeaders) {
		// Skip names that consist only of a-z and 0-9: such a header is already a field, or its name is reserved.
		if strings.Trim(h.Name, "abcdefghijklmnopqrstuvwxyz0123456789") != "" {
			values = append(values, h.Name, h.Value)
		}
	}
	if m.Payload != nil {
		values = append(values, data, bytes.Clone(m.Payload))
	}
	return &entry{
		stream:   stream,
		producer: cmp.Or(m.Source, p.cfg.Source) + "#" + strconv.Itoa(int(crc32.ChecksumIEEE(m.ID[:])%producers)),
		id:       event.BrokerID(p.cfg.Source, stream, m),
		values:   values,
	}, nil
}

// xadd returns the command that appends e.
func (p *Publisher) xadd(e *entry, idmp bool) []any {
	args := []any{"xadd", e.stream}
	if p.cfg.NoCreate {
		args = append(args, "nomkstream")
	}
	if idmp {
		args = append(args, "idmp", e.producer, e.id)
	}
	return append(append(args, "*"), e.values...)
}

// Decode restores a message that a [Publisher] sent from its entry's fields, except for its
// Age.
func Decode(values map[string]any) (relay.Message, error) {
	attributes := make([]cloudevents.Attribute, 0, len(values))
	var payload []byte
	for name, value := range values {
		text, ok := value.(string)
		switch {
		case !ok:
			return relay.Message{}, fmt.Errorf("redis: field %s is a %T and not a string", name, value)
		case name == data:
			payload = []byte(text)
		default:
			attributes = append(attributes, cloudevents.Attribute{Name: name, Value: text})
		}
	}
	return event.Decode("redis", attributes, payload)
}
