package brokers_test

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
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

// docs/deliver/publishers.md quotes these functions.
var _ = []any{newRouter, enqueueForBoth}
