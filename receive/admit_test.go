package receive_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func TestUnfitMessagesFromARelayAreKeptOnce(t *testing.T) {
	f := start(t, receive.Config{})
	huge := map[string]string{"note": strings.Repeat("x", 1<<20)}
	batch := []relay.Message{
		{Seq: 1, Message: outbox.Message{Topic: "no-id"}},
		{Seq: 2, Message: outbox.Message{Topic: "no-id"}},
		{Seq: 3, Message: outbox.Message{Topic: "huge", ID: uuid.New(), Headers: huge}},
		{Seq: 4, Message: outbox.Message{Topic: "steps", ID: uuid.New(), Payload: []byte("1")}},
	}
	for range 2 {
		f.must(errors.Join(f.r.Publish(t.Context(), batch)...))
	}
	f.wantSteps(1)
	if dead := f.dead(); len(dead) != 3 {
		t.Errorf("got %d dead messages, want 3", len(dead))
	}
}
