package rabbitmq

import (
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// Probe connects and names the server. It has no warnings, because AMQP does not show a
// queue's settings.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	conn, err := p.connected(ctx)
	if err != nil {
		return relay.Broker{}, passthrough.Unreachable(p, err)
	}
	server := conn.amqp.Properties
	return relay.Broker{Summary: fmt.Sprintf("%v %v at %s, virtual host %s",
		server["product"], server["version"], conn.raw.RemoteAddr(), conn.amqp.Config.Vhost)}, nil
}
