package outbox_test

import (
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// Another release may repeat a handler's run, so never change these ids.
func TestFollowUpID(t *testing.T) {
	cause := outbox.Message{ID: uuid.MustParse("01941f29-7c00-7a3b-8c4d-5e6f70819203"), Key: uuid.NewString(), Payload: []byte(uuid.NewString())}
	for _, c := range []struct{ service, name, want string }{
		{"billing", "invoice", "01941f29-7c00-81ad-8304-8e8582323a78"},
		{"billing", "receipt", "01941f29-7c00-8dff-bd28-70b8bbc0cda4"},
		{"billing/köln", "invoice", "01941f29-7c00-819a-adff-264aea8f1ff7"},
		{"billingin", "voice", "01941f29-7c00-80c8-8a65-374ff9284237"},
		{"", "", "01941f29-7c00-8eee-9b09-5b613161ad98"},
	} {
		if got := cause.FollowUpID(c.service, c.name).String(); got != c.want {
			t.Errorf("FollowUpID(%q, %q) = %s, want %s", c.service, c.name, got, c.want)
		}
	}
}

// Otherwise all follow-ups of a handler that has lost its context would share one id.
func TestFollowUpIDNeedsACause(t *testing.T) {
	if got := (outbox.Message{}).FollowUpID("billing", "invoice"); got != uuid.Nil {
		t.Errorf("got %v, want the zero UUID", got)
	}
}
