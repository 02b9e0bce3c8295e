package nats_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/publish/nats"
)

func TestNewSourceRefuses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		servers, want string
		cfg           nats.SourceConfig
	}{
		{want: "SourceConfig.Stream or"},
		{want: "cannot name a stream", cfg: nats.SourceConfig{Stream: "orders.>"}},
		{want: "cannot name a durable", cfg: nats.SourceConfig{Stream: "SHOP", Durable: "billing service"}},
		{want: "cannot name a domain", cfg: nats.SourceConfig{Stream: "SHOP", Domain: "example.org"}},
		{want: "is invalid", cfg: nats.SourceConfig{Subjects: []string{"orders", ""}}},
		{want: "is invalid", cfg: nats.SourceConfig{Subjects: []string{"orders."}}},
		{want: "is invalid", cfg: nats.SourceConfig{Subjects: []string{"orders.>.eu"}}},
		{want: "is invalid", cfg: nats.SourceConfig{Subjects: []string{"orders, refunds"}}},
		{want: "percent-encoded", servers: "nats://app:hunter2/x@127.0.0.1:4222", cfg: nats.SourceConfig{Stream: "SHOP"}},
	} {
		if _, err := nats.NewSource(c.servers, c.cfg); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("NewSource(%+v) = %v, want an error with %q and without the password", c.cfg, err, c.want)
		}
	}
}
