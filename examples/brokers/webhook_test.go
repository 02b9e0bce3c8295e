package brokers_test

import (
	"context"
	"database/sql"
	"net/http"
	"os"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

func publishToWebhook(ctx context.Context, box *outbox.Outbox) error {
	publisher, err := webhook.New("https://hooks.example/orders", webhook.Config{
		Secrets: strings.Fields(os.Getenv("OUTBOX_WEBHOOK_SECRETS")),
	})
	if err != nil {
		return err
	}
	defer publisher.Close()
	r, err := relay.New(box, publisher, relay.Config{Destination: "hooks.example"})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

func consumeWebhooks(ctx context.Context, db *sql.DB, mux *http.ServeMux) error {
	source, err := webhook.NewSource(webhook.SourceConfig{
		Secrets: strings.Fields(os.Getenv("OUTBOX_WEBHOOK_SECRETS")),
	})
	if err != nil {
		return err
	}
	mux.Handle("/orders", source)
	billing, err := consumer.Open(ctx, db, postgres.New(), consumer.Config{Name: "billing", Source: source})
	if err != nil {
		return err
	}
	consumer.Handle(billing, OrderPlaced, createInvoice)
	return billing.Run(ctx)
}

// docs/deliver/brokers/webhook.md quotes these functions.
var _ = []any{publishToWebhook, consumeWebhooks}
