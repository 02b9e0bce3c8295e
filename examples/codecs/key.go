package codecs

import (
	"encoding/base64"
	"errors"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
)

// EncodeKey returns a message's key for a Kafka topic that Base64Keys names.
func EncodeKey[T any](codec outbox.Codec[*T], key T) (string, error) {
	binary, err := codec.Encode(&key)
	return base64.StdEncoding.EncodeToString(binary), err
}

// DecodeKey reverses [EncodeKey], for a handler. It marks each error but an outage as permanent.
func DecodeKey[T any](codec outbox.Codec[*T], text string) (*T, error) {
	binary, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(binary) == 0 {
		return nil, consumer.Permanent(errors.New("the key is missing, too long or not in base64: check SourceConfig.Base64Keys"))
	}
	key, err := codec.Decode(binary)
	if relay.IsUnavailable(err) {
		return nil, err
	}
	return key, consumer.Permanent(err)
}
