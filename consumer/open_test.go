package consumer_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestOpenTakesTheOutboxSettings(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	shared := &outbox.Config{Lanes: 3}
	for _, name := range []string{"mail", "billing"} {
		c, err := consumer.Open(t.Context(), box.DB(), box.Dialect(), consumer.Config{Name: name, Outbox: shared})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Outbox().Tables(); got.Prefix != name || got.Lanes != 3 {
			t.Errorf("the tables are %+v, want the prefix %s and 3 lanes", got, name)
		}
	}
	for _, wrong := range []outbox.Config{{Prefix: "orders"}, {Lanes: -1}} {
		_, err := consumer.Open(t.Context(), box.DB(), box.Dialect(), consumer.Config{Name: "mail", Outbox: &wrong})
		if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "Config.Outbox") {
			t.Errorf("Open with %+v: got %v, want ErrInvalid that names Config.Outbox", wrong, err)
		}
	}
}
