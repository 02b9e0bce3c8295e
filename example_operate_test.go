package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

// The guides in docs/operate quote pausePayments, requeueOrders and listOrders.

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

func listOrders(ctx context.Context, box *outbox.Outbox, review func(uuid.UUID, []byte) error) error {
	filter := outbox.Filter{Topic: "orders", Since: 12 * time.Hour}
	_, err := box.WalkPublished(ctx, filter, outbox.FindOptions{Payload: true}, func(m outbox.PublishedMessage) error {
		return review(m.ID, m.Payload)
	})
	return err
}

func TestListOrders(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	enqueueOne(t, box, "payments")
	for range 101 {
		enqueueOne(t, box, "orders")
	}
	deliver(t.Context(), box, func(relay.Message) error { return nil })
	var b strings.Builder
	err := listOrders(t.Context(), box, func(_ uuid.UUID, payload []byte) error {
		_, err := b.Write(payload)
		return err
	})
	if n := strings.Count(b.String(), "{}"); n != 101 || err != nil {
		t.Errorf("listOrders found %d payloads and returned %v, want 101", n, err)
	}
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
