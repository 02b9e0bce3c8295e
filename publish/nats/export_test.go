package nats

import (
	"github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox/relay"
)

// Encode encodes m with the default configuration.
func Encode(m *relay.Message) (*nats.Msg, error) {
	cfg, err := Config{}.withDefaults()
	if err != nil {
		return nil, err
	}
	return (&Publisher{cfg: cfg}).encode(m)
}

// Outdated reports whether a version gets a warning.
var Outdated = outdated
