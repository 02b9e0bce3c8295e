package rabbitmq

import (
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/relay"
)

// Encode encodes m with the default configuration.
func Encode(m *relay.Message) (exchange, key string, p amqp.Publishing, err error) {
	cfg, err := Config{}.withDefaults()
	if err != nil {
		return "", "", p, err
	}
	out, err := (&Publisher{cfg: cfg}).encode(m)
	if err != nil {
		return "", "", p, err
	}
	return out.exchange, out.key, out.Publishing, nil
}
