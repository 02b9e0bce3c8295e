package kafka

import (
	"encoding/base64"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

var errNotBase64 = errors.New("its key is not standard base64, with padding and without line breaks: " +
	"enqueue it with such a key, or leave the topic out of base64_keys (Config.Base64Keys)")

// recordKey returns the key of m's record in a Kafka topic, which also chooses its partition. A schema registry puts
// the schema's id into a binary key. Some databases' base64 functions add line breaks, which it refuses.
func (p *Publisher) recordKey(m *relay.Message, topic string) (string, error) {
	if !event.Listed(p.cfg.Base64Keys, m.Topic, topic) {
		return m.Key, nil
	}
	key, err := base64.StdEncoding.DecodeString(m.Key)
	// Two spellings of the same bytes would be two keys in the outbox, with no order between them.
	if err != nil || base64.StdEncoding.EncodeToString(key) != m.Key {
		return "", errNotBase64
	}
	return string(key), nil
}

// messageKey returns the key that a record has for the receiver.
func (s *Source) messageKey(r *kgo.Record) string {
	if event.Listed(s.cfg.Base64Keys, r.Topic) {
		return base64.StdEncoding.EncodeToString(r.Key)
	}
	return string(r.Key)
}
