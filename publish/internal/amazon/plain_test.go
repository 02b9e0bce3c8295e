package amazon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

func TestPlainBodyRefuses(t *testing.T) {
	p := &Publisher{PlainBody: []string{"plain"}}
	for payload, want := range map[string]string{"": "is empty", "\xff": "base64", "a\x00": "base64", "\uffff": "base64"} {
		m := &relay.Message{Message: outbox.Message{Payload: []byte(payload)}}
		if _, err := p.encode(m, "plain"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("payload %q: got %v, want an error with %q", payload, err, want)
		}
		if _, err := p.encode(m, "other"); err != nil {
			t.Errorf("payload %q in an event: %v", payload, err)
		}
	}
}

func TestPlainBodyKeepsItsID(t *testing.T) {
	p := &Publisher{PlainBody: []string{"*"}, PlainHeaders: []string{"*"}}
	m := &relay.Message{Message: outbox.Message{Type: "t", ContentType: "text/plain", Payload: []byte("a"), Headers: map[string]string{}}}
	for i := range maxAttributes - 1 {
		m.Headers[fmt.Sprint("h", i)] = "v"
	}
	e, err := p.encode(m, "orders")
	if err != nil || len(e.Attributes) != maxAttributes || e.Attributes[maxAttributes-1].Name != idAttribute {
		t.Errorf("got %v, %v, want the headers and the id", e.Attributes, err)
	}
	m.Headers["last"] = "v"
	if _, err := p.encode(m, "orders"); err == nil {
		t.Error("a message without room for its id was encoded")
	}
}
