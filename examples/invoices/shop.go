package main

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A shop stands in for the service that takes orders, and for its broker. A real service reads a source such as nats.NewSource.
type shop chan receive.Delivery

// announce sends an event about a tenant's order.
func (s shop) announce(tenant string, event outbox.Event[Order], o Order) {
	m, err := event.Message(fmt.Sprint("order-", o.ID), o)
	check(err)
	m.ID = uuid.New()
	m.Headers = map[string]string{"tenant": tenant}
	s <- receive.Delivery{Body: cloudevents.Append(nil, "/shop", &relay.Message{Message: m, CreatedAt: time.Now()})}
}

func (s shop) String() string { return "the shop" }

func (s shop) Receive(ctx context.Context, sink receive.Sink) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case d := <-s:
			if err := sink.Store(ctx, []receive.Delivery{d}); err != nil {
				return err
			}
		}
	}
}
