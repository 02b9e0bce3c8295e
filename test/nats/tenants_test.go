package nats_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// A stream has one duplicate window for all its subjects.
func TestTenantsShareAStreamAndAnID(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	app, err := natstest.Connect(t, b.Address).CreateStream(t.Context(), jetstream.StreamConfig{Name: "APP", Subjects: []string{"app.>"}})
	if err != nil {
		t.Fatal(err)
	}
	m := relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: "orders", Key: "order-1", Type: "order.snapshot"}}
	for _, tenant := range []string{"app.one.", "app.two.", "app.one."} {
		p := dial(t, b, nats.Config{Subject: func(topic string) string { return tenant + topic }})
		if errs := p.Publish(t.Context(), []relay.Message{m}); errs != nil && errs[0] != nil {
			t.Fatal(errs[0])
		}
	}
	info, err := app.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if s := info.State; s.Msgs != 2 || s.NumSubjects != 2 {
		t.Errorf("after two tenants and a repeat, the stream has %d messages in %d subjects, want 2 in 2", s.Msgs, s.NumSubjects)
	}
}
