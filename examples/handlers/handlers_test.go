package main

import (
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestOrderCreatesAnInvoice(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	if _, err := box.DB().ExecContext(t.Context(), tables); err != nil {
		t.Fatal(err)
	}
	billing := outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing"})
	handleOrders(billing, box)

	placed, _ := OrderPlaced.Message("order-1", Order{ID: 1, Cents: 250})
	if err := outboxtest.Deliver(t.Context(), billing, placed); err != nil {
		t.Fatal(err)
	}
	if sent := outboxtest.Published(t, box); len(sent) != 1 || sent[0].Type != InvoiceCreated.Type {
		t.Errorf("got %v, want one new invoice", sent)
	}
}
