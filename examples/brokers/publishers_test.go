package brokers_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/relay"
)

func newRouter(kafkaPublisher, partnerWebhook relay.Publisher) (*router.Router, error) {
	return router.New(
		router.Route{Pattern: "partner.*", Publisher: partnerWebhook, Name: "partner"},
		router.Route{Pattern: "*", Publisher: kafkaPublisher, Name: "kafka"},
	)
}

func enqueueForBoth(ctx context.Context, box *outbox.Outbox, tx *sql.Tx, m outbox.Message) error {
	_, err := box.Enqueue(ctx, tx, router.FanOut(m, "orders", "partner.orders")...)
	return err
}

// TestFanOut runs the functions above, which docs/deliver/publishers.md quotes.
func TestFanOut(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	err := box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		return enqueueForBoth(ctx, box, tx, outbox.Message{Key: "order-42", Type: "order.placed"})
	})
	if err != nil {
		t.Fatal(err)
	}
	var kafka, partner outboxtest.Publisher
	both, err := newRouter(&kafka, &partner)
	if err != nil {
		t.Fatal(err)
	}
	if err := outboxtest.Drain(t.Context(), box, both); err != nil {
		t.Fatal(err)
	}
	for topic, broker := range map[string]*outboxtest.Publisher{"orders": &kafka, "partner.orders": &partner} {
		if got := broker.Messages(); len(got) != 1 || got[0].Topic != topic {
			t.Errorf("the broker of %s got %v, want one message with that topic", topic, got)
		}
	}
}
