package main

import (
	"net/http"
	"testing"
	"time"

	"github.com/google/uuid"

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

// After a restore, a database that knows nothing of the first run handles the message again.
func TestInvoiceKeepsItsIDAfterARestore(t *testing.T) {
	placed, _ := OrderPlaced.Message("order-1", Order{ID: 1, Cents: 250})
	placed.ID = uuid.New()
	var ids []uuid.UUID
	for range 2 {
		box := outboxtest.New(t, outbox.Config{})
		if _, err := box.DB().ExecContext(t.Context(), tables); err != nil {
			t.Fatal(err)
		}
		billing := outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing"})
		handleOrders(billing, box)
		if err := outboxtest.Deliver(t.Context(), billing, placed); err != nil {
			t.Fatal(err)
		}
		for _, m := range outboxtest.Published(t, box) {
			ids = append(ids, m.ID)
		}
	}
	if len(ids) != 2 || ids[0] != ids[1] {
		t.Errorf("the two runs sent the ids %v, want one id twice", ids)
	}
}

// A slowMailer never answers.
type slowMailer struct{}

func (slowMailer) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestSlowReminderBecomesADeadLetter(t *testing.T) {
	http.DefaultClient.Transport = slowMailer{}
	defer func() { http.DefaultClient.Transport = nil }()
	box := outboxtest.New(t, outbox.Config{})
	billing := outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing"})
	handleReminders(billing)
	billing.Configure(ReminderDue.Type, consumer.Settings{Timeout: 100 * time.Millisecond, MaxAttempts: 2})

	due, _ := ReminderDue.Message("order-1", Order{ID: 1})
	err := outboxtest.Deliver(t.Context(), billing, due)
	if s, _ := billing.Outbox().Stats(t.Context()); s.Dead != 1 {
		t.Errorf("got %d dead letters and %v, want one", s.Dead, err)
	}
}
