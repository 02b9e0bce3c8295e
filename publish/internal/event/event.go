// Package event holds what all publishers do with an event, whatever their broker.
package event

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// Source returns a publisher's configured source, or the default. It fails if that is invalid.
func Source(configured string) (string, error) {
	source := cmp.Or(configured, cloudevents.DefaultSource)
	return source, cloudevents.CheckSource(source)
}

// DuplicateID returns the id by which a receiver drops duplicates: the message's id, varied for
// each replay.
func DuplicateID(m *relay.Message) string {
	if m.Replay == 0 {
		return m.ID.String()
	}
	return m.ID.String() + "-replay-" + strconv.Itoa(m.Replay)
}

// Decode is [cloudevents.FromAttributes] with the broker's name before its error.
func Decode(broker string, attributes []cloudevents.Attribute, body []byte) (relay.Message, error) {
	m, err := cloudevents.FromAttributes(attributes, body)
	if err != nil {
		return m, fmt.Errorf("%s: %w", broker, err)
	}
	return m, nil
}
