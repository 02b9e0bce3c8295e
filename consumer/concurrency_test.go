package consumer

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestCallsWithoutTx(t *testing.T) {
	for _, c := range []struct {
		pool, concurrency, own, txTypes int
		calls, txCalls                  int
		logs                            bool
	}{
		{pool: 1, calls: 16, txCalls: 1},
		{pool: 5, concurrency: 8, own: 50, calls: 8, txCalls: 3},
		{pool: 5, txTypes: 1, calls: 16, txCalls: 3, logs: true},
		{pool: 5, txTypes: 2, calls: 16, txCalls: 3, logs: true},
		{pool: 1, txTypes: 20, calls: 16, txCalls: 1, logs: true},
		{pool: 20, txTypes: 1, calls: 16, txCalls: 16},
		{pool: 20, own: 100, txTypes: 1, calls: 100, txCalls: 16},
	} {
		var text strings.Builder
		o, _ := boxOnPool(t, c.pool)
		consumer, err := New(o, Config{Name: "a", Concurrency: c.concurrency, Logger: slog.New(slog.NewTextHandler(&text, nil))})
		if err != nil {
			t.Fatal(err)
		}
		HandleWithoutTx(consumer, outbox.Event[int]{Type: "job"}, func(context.Context, int) error { return nil })
		consumer.Configure("job", Settings{Concurrency: c.own})
		for i := range c.txTypes {
			Handle(consumer, outbox.Event[int]{Type: fmt.Sprint("tx", i)}, func(context.Context, *sql.Tx, int) error { return nil })
		}
		r := consumer.relayConfig(t.Context())
		got := c
		got.calls = r.Workers * r.PublishConcurrency
		got.txCalls = int(consumer.identity.TxCalls.Load())
		got.logs = strings.Contains(text.String(), "the pool limits")
		if got != c {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

// A turn at the write lock ends with its context, even if its handler hangs.
func TestWritersTakeTurns(t *testing.T) {
	_, db := boxOnPool(t, 0)
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	bubble.Test(t, func(t *testing.T) {
		b := joinBudget(o)
		hung, cancel := context.WithTimeout(t.Context(), maxDelay)
		defer cancel()
		endHung := b.beginWrite(hung)
		end := b.beginWrite(t.Context())
		if hung.Err() == nil {
			t.Error("two writers have a turn at once")
		}
		endHung()
		end()
	})
}
