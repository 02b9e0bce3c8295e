package amqp1

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// Probe logs in and names the broker. AMQP does not show a sender the broker's settings, so Probe warns
// only of Config.Multicast and Config.DuplicateID.
//
// On Service Bus a token is for one queue or topic, so Probe tries one only if all topics share an address.
// To find out, it calls Config.Address with made-up topics.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	p.mu.Lock()
	c := p.acquire()
	p.mu.Unlock()
	defer p.release(c)
	if err := c.await(ctx); err != nil {
		return relay.Broker{}, passthrough.Unreachable(p, fmt.Errorf("%s: %w", name, err))
	}
	product := cmp.Or(strings.TrimSpace(c.property("product")+" "+c.property("version")), "an AMQP 1.0 broker")
	if p.tokens != nil {
		product = "Azure Service Bus"
		if err := p.tryToken(ctx, c); err != nil {
			return relay.Broker{}, fmt.Errorf("%s: %w", name, err)
		}
	}
	found := relay.Broker{Summary: product + " at " + c.server.String()}
	if p.cfg.Multicast && c.isArtemis() {
		found.Warnings = []string{"Artemis accepts and drops a message whose multicast address has no queue: " +
			"create the queues first, or set send-to-dla-on-no-route and a dead-letter-address"}
	}
	if p.cfg.DuplicateID && c.isArtemis() {
		found.Warnings = append(found.Warnings, "Artemis can drop the retry of a message that it has refused: "+
			"give consumers an inbox, and turn off duplicate_id (Config.DuplicateID)")
	}
	return found, nil
}

// tryToken tries a token if all topics share an address. A made-up address would not do: a login
// that is limited to its queues may get the same refusal there as a wrong one.
func (p *Publisher) tryToken(ctx context.Context, c *connection) error {
	if p.cfg.Address == nil {
		return nil
	}
	address := p.cfg.Address("outbox-probe")
	if address != p.cfg.Address("outbox-other") || !entityName.MatchString(address) {
		return nil
	}
	_, err := p.authorize(ctx, c, address)
	return err
}
