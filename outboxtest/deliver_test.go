package outboxtest_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestDeliverNamesMistakes(t *testing.T) {
	c, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{Name: "billing"})
	if err != nil {
		t.Fatal(err)
	}
	consumer.Handle(c, outbox.Event[struct{}]{Type: "follows up"}, func(ctx context.Context, tx *sql.Tx, _ struct{}) error {
		_, err := c.Outbox().Enqueue(ctx, tx, outbox.Message{Topic: "invoices", Type: "invoice.created"})
		return err
	})
	foreign := func(context.Context, *sql.DB, *sql.TxOptions) (int, outbox.Tx, error) {
		return 0, nil, errors.ErrUnsupported
	}
	consumer.HandleWith(c, foreign, outbox.Event[struct{}]{Type: "needs another engine"}, func(context.Context, int, struct{}) error { return nil })
	for kind, want := range map[string]string{"follows up": "see NewConsumer", "needs another engine": "unsupported"} {
		if err := outboxtest.Deliver(t.Context(), c, outbox.Message{Type: kind}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a handler that %s: got %v, want an error about %q", kind, err, want)
		}
	}
}
