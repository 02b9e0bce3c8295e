package event_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

// These values must stay, or an upgrade would split a key's messages.
func TestOrderingKey(t *testing.T) {
	const id = "0197c3a0-5b1e-7c3d-9a52-3f4b8d0e6a01"
	for want, m := range map[string]outbox.Message{
		id:         {ID: uuid.MustParse(id)},
		"order-42": {Key: "order-42"},
		"sha256-ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad": {Key: "abc"},
		"sha256-e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855": {EmptyKey: true},
	} {
		if got := event.OrderingKey(&relay.Message{Message: m}, func(key string) bool { return !strings.Contains(key, "a") }); got != want {
			t.Errorf("key %q: got %s, want %s", m.Key, got, want)
		}
	}
}

func TestBrokerID(t *testing.T) {
	type sending struct {
		source, destination string
		relay.Message
	}
	first := sending{"/shop", "a.b", relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: "b"}, Prefix: "a."}}
	id := func(change func(*sending)) string {
		s := first
		change(&s)
		return event.BrokerID(s.source, s.destination, &s.Message)
	}
	want := id(func(*sending) {})
	if got := id(func(s *sending) { s.Attempt, s.Epoch, s.Age, s.Source, s.source = 2, 2, 2, s.source, "/relay" }); got != want {
		t.Errorf("another relay's retry has the id %s, want %s", got, want)
	}
	for name, change := range map[string]func(*sending){
		"id":                 func(s *sending) { s.ID = uuid.New() },
		"replay":             func(s *sending) { s.Replay++ },
		"publisher's source": func(s *sending) { s.source = "/other" },
		"message's source":   func(s *sending) { s.Source = "/other" },
		"prefix":             func(s *sending) { s.Prefix = "other." },
		"topic":              func(s *sending) { s.Topic = "other" },
		"border":             func(s *sending) { s.Prefix, s.Topic = "", "a.b" },
		"destination":        func(s *sending) { s.destination = strings.Repeat("ü ", 500) },
	} {
		// SQS, SNS and Service Bus take 128 characters.
		if got := id(change); got == want || !regexp.MustCompile(`^[-a-z0-9]{1,128}$`).MatchString(got) {
			t.Errorf("with another %s, the id is %s, and the first was %s", name, got, want)
		}
	}
}
