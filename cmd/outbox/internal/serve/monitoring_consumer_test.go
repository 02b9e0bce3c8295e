package serve

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/telemetry"
)

// watchConsumer runs a consumer that uses the site's metrics, and waits until it has handled a message.
func watchConsumer(t *testing.T, s *site) {
	t.Helper()
	c, err := consumer.New(uitest.NewBox(t, 2), consumer.Config{Name: "billing", Source: uitest.Source{Bodies: []string{uitest.Event(uuid.New())}}})
	if err != nil {
		t.Fatal(err)
	}
	consumer.Handle(c, outbox.Event[struct{}]{Type: "order.placed"}, func(context.Context, *sql.Tx, struct{}) error { return nil })
	if _, err := telemetry.WatchConsumer(c, telemetry.Config{MeterProvider: s.provider}); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	await.True(t, "the consumer's metrics", func() bool {
		_, text := ask(t, s, "/metrics")
		return strings.Contains(text, "outbox_consumer_lag_seconds_count{") && strings.Contains(text, "outbox_receiver_waiting{")
	})
}
