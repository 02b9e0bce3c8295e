package watermill

import (
	"strings"

	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
)

// ConfigureConsumer makes a consumer read Watermill's messages as well as an outbox's.
// On Redis, also set cfg.Receive.BodyField to "payload".
func ConfigureConsumer(cfg *consumer.Config) {
	cfg.Receive = receive.Config{IDHeader: "_watermill_message_uuid", TypeHeader: "name", KeyHeader: "key"}
}

// RedisFields is a marshaller for producers whose entries a consumer reads.
type RedisFields struct{}

// Marshal adds the name, the key and the attributes of [Through] as fields of their own.
func (RedisFields) Marshal(topic string, msg *message.Message) (map[string]any, error) {
	fields, err := redisstream.DefaultMarshallerUnmarshaller{}.Marshal(topic, msg)
	if err != nil {
		return nil, err
	}
	fields["name"] = msg.Metadata.Get("name")
	fields["key"] = msg.Metadata.Get("key")
	for name, value := range msg.Metadata {
		if name, ok := strings.CutPrefix(name, string(Redis)); ok && fields[name] == nil {
			fields[name] = value
		}
	}
	return fields, nil
}
