package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

// The guides in docs/operate quote pausePayments and requeueOrders.

func pausePayments(ctx context.Context, box *outbox.Outbox) error {
	operator, err := box.As("ada", "the bank is down") // who and why, for the audit log
	if err != nil {
		return err
	}
	if err := operator.Pause(ctx, outbox.Scope{Topic: "payments"}, 2*time.Hour); err != nil {
		return err
	}
	relays, err := box.AwaitRelays(ctx) // like --wait
	if err != nil {
		return err
	}
	if len(relays.Unaware) > 0 {
		return fmt.Errorf("these relays ignore the pause: %v", relays.Unaware)
	}
	return nil
}

func requeueOrders(ctx context.Context, box *outbox.Outbox) (int, error) {
	operator, err := box.As("ada", "the topic exists again")
	if err != nil {
		return 0, err
	}
	return operator.Requeue(ctx, outbox.Filter{Topic: "orders"}, 0) // 0 means no limit
}

func TestPausePayments(t *testing.T) {
	t.Parallel() // AwaitRelays takes two seconds
	ctx := t.Context()
	box := outboxtest.New(t, outbox.Config{})
	if err := pausePayments(ctx, box); err != nil {
		t.Fatal(err)
	}
	enqueueOne(t, box, "payments")
	if got := outboxtest.Published(t, box); len(got) != 0 {
		t.Errorf("published %v during the pause, want nothing", got)
	}
}

func TestRequeueOrders(t *testing.T) {
	ctx := t.Context()
	box := outboxtest.New(t, outbox.Config{})
	enqueueOne(t, box, "orders")
	deliver(ctx, box, func(relay.Message) error { return relay.Permanent(errors.New("no such topic")) })
	if n, err := requeueOrders(ctx, box); n != 1 || err != nil {
		t.Errorf("requeueOrders = %d, %v, want 1, nil", n, err)
	}
}

func enqueueOne(t *testing.T, box *outbox.Outbox, topic string) {
	t.Helper()
	err := box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: topic, Type: "test", Payload: []byte("{}")})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
