package main

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

func TestPlace(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	if _, err := box.DB().ExecContext(t.Context(), schema); err != nil {
		t.Fatal(err)
	}
	if err := place(t.Context(), box, Order{ID: "order-42", Cents: 700}); err != nil {
		t.Fatal(err)
	}
	got := outboxtest.Published(t, box)
	if len(got) != 1 || got[0].Key != "order-42" {
		t.Errorf("published %v, want one message for order-42", got)
	}
}

func TestOnlyUnpaidOrdersGetAReminder(t *testing.T) {
	ctx := t.Context()
	box := outboxtest.New(t, outbox.Config{})
	_, err := box.DB().ExecContext(ctx, schema)
	check(t, err)
	for _, order := range []Order{{ID: "paid"}, {ID: "unpaid"}} {
		check(t, place(ctx, box, order))
		check(t, box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			return remind(ctx, box, tx, order)
		}))
	}
	check(t, pay(ctx, box, Order{ID: "paid"}))
	if slices.Contains(types(outboxtest.Published(t, box)), PaymentDue.Type) {
		t.Fatal("a reminder was published before it was due")
	}

	_, err = box.Requeue(ctx, outbox.Filter{States: []string{outbox.Scheduled}}, 0)
	check(t, err)
	got := outboxtest.Published(t, box)
	if len(got) != 1 || got[0].Key != "unpaid" {
		t.Errorf("published %v, want only the unpaid order's reminder", got)
	}
}

func TestRun(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	var broker outboxtest.Publisher
	var logs strings.Builder
	logger := slog.New(slog.NewTextHandler(&logs, nil))
	check(t, run(t.Context(), filepath.Join(t.TempDir(), "producer.db"), &broker, logger))

	got := broker.Messages()
	if want := []string{OrderPlaced.Type, OrderPaid.Type, CourierNear.Type}; !slices.Equal(types(got), want) {
		t.Fatalf("published %v, want %v", types(got), want)
	}
	payment, err := OrderPaid.Decode(got[1].Payload)
	check(t, err)
	if payment.GetCents() != 700 || got[1].ContentType != "application/protobuf" {
		t.Errorf("the payment is %v as %s, want 700 cents as Protobuf", payment, got[1].ContentType)
	}
	if headers := got[2].Headers; headers["tenant"] != "acme" || headers["expirytime"] == "" {
		t.Errorf("the notice has the headers %v, want a tenant and a deadline", headers)
	}

	request := spans.Ended()[0].SpanContext()
	children := 0
	for _, span := range spans.Ended() {
		if span.Parent().SpanID() == request.SpanID() {
			children++
		}
	}
	if children != len(got) {
		t.Errorf("the request's span has %d children, want one for each of %d messages", children, len(got))
	}
	if logs.Len() == 0 {
		t.Error("the relay logged nothing")
	}
}

func types(messages []relay.Message) []string {
	var all []string
	for _, m := range messages {
		all = append(all, m.Type)
	}
	return all
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
