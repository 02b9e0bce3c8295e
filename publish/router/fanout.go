package router

import (
	"maps"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// FanOut returns a copy of m for each distinct topic. Enqueue the copies together; each is then
// published and retried as a message of its own. The copies keep m's key, so one that fails holds
// back the later ones; give them different keys to avoid that.
//
// A copy's id is a version 5 UUID of m's id and the topic, so fanning out the same message again
// yields the same ids. If m has no id, it first gets a new one.
func FanOut(m outbox.Message, topics ...string) []outbox.Message {
	if m.ID == (uuid.UUID{}) {
		m.ID = uuid.Must(uuid.NewV7())
	}
	seen := make(map[string]bool, len(topics))
	messages := make([]outbox.Message, 0, len(topics))
	for _, topic := range topics {
		if seen[topic] {
			continue
		}
		seen[topic] = true
		one := m
		one.ID = uuid.NewSHA1(m.ID, []byte(topic))
		one.Topic = topic
		one.Headers = maps.Clone(m.Headers)
		messages = append(messages, one)
	}
	return messages
}
