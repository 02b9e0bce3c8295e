package rabbitmq

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

func TestPropertiesRefuse(t *testing.T) {
	if _, err := (Config{Properties: []string{"replyTo"}}).withDefaults(); err == nil || !strings.Contains(err.Error(), "reply_to") {
		t.Errorf("got %v, want an error that lists the properties", err)
	}
	for name, value := range map[string]string{"correlation_id": strings.Repeat("x", 256), "reply_to": directReplyTo, "expiration": "-1", "priority": "256"} {
		cfg, err := Config{Properties: []string{name}}.withDefaults()
		if err != nil {
			t.Fatal(err)
		}
		m := &relay.Message{Message: outbox.Message{Topic: "orders", Headers: map[string]string{name: value}}}
		if _, err := (&Publisher{cfg: cfg}).encode(m); !relay.IsPermanent(err) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v, want a refusal that names it", name, err)
		}
		if _, _, _, err := Encode(m); err != nil {
			t.Errorf("%s is not listed, but: %v", name, err)
		}
	}
}
