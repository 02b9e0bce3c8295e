package nats

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

// message is a message of a stream.
type message struct {
	*nats.Msg
	seq    uint64
	time   time.Time
	number uint64 // the delivery's consumer sequence; 0 if the message was read from the stream
	more   bool   // further messages were waiting at the delivery
}

func (m *message) delivery(stream string) receive.Delivery {
	d := receive.Delivery{
		Attributes: make([]cloudevents.Attribute, 0, len(m.Header)),
		Headers:    make([]cloudevents.Attribute, 0, len(m.Header)),
		Body:       m.Data,
		Topic:      m.Subject,
		ID:         fmt.Sprintf("%s/%d/%d", stream, m.seq, m.time.UnixNano()), // a new stream reuses the sequence
	}
	for name, values := range m.Header {
		for _, value := range values {
			if name != pinHeader {
				d.Headers = append(d.Headers, cloudevents.Attribute{Name: name, Value: value})
			}
		}
	}
	slices.SortStableFunc(d.Headers, func(a, b cloudevents.Attribute) int { return strings.Compare(a.Name, b.Name) })
	contentType := ""
	for _, h := range d.Headers {
		if name, is := strings.CutPrefix(strings.ToLower(h.Name), prefix); is {
			d.Attributes = append(d.Attributes, cloudevents.Attribute{Name: name, Value: cloudevents.Unescape(h.Value)})
		} else if name == "content-type" {
			contentType = h.Value
		}
	}
	// In the publisher's own events, Content-Type is only the copy of a message header.
	if contentType != "" && !slices.ContainsFunc(d.Attributes, func(a cloudevents.Attribute) bool { return a.Name == "datacontenttype" || a.Name == "lane" }) {
		d.Attributes = append(d.Attributes, cloudevents.Attribute{Name: "datacontenttype", Value: contentType})
	}
	return d
}
