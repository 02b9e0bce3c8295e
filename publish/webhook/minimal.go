package webhook

import (
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/media"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// This file lists what Config.Minimal sends, not what it hides. So a new field or attribute stays private.

// minimalMessage returns the fields of m that a request may depend on.
func minimalMessage(m *relay.Message) *relay.Message {
	return &relay.Message{
		Message:   outbox.Message{ID: m.ID, Type: m.Type, ContentType: m.ContentType, Payload: m.Payload},
		CreatedAt: m.CreatedAt,
	}
}

// minimalNames holds the attributes that a request may have.
var minimalNames = []string{"specversion", "id", "source", "type", "time", "datacontenttype", "nodata"}

// minimalAttributes returns the attributes of a [minimalMessage] for binary mode.
func minimalAttributes(source string, m *relay.Message) []cloudevents.Attribute {
	all, _ := cloudevents.Attributes(source, m) // only a header can fail, and m has none
	return slices.DeleteFunc(all, func(a cloudevents.Attribute) bool { return !slices.Contains(minimalNames, a.Name) })
}

// minimalEvent returns a [minimalMessage] as an event in JSON.
func minimalEvent(source string, m *relay.Message) []byte {
	event := []byte(cloudevents.Start + "}")
	for _, a := range minimalAttributes(source, m) {
		if a.Name != "specversion" && a.Name != "nodata" { // Start has the one, and only binary mode needs the other
			event = cloudevents.AppendAttribute(event, a.Name, a.Value)
		}
	}
	unclosed := event[:len(event)-1]
	return append(media.AppendData(unclosed, m.ContentType, m.Payload), '}')
}
