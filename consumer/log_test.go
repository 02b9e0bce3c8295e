package consumer_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

func TestLogHasConsumerWords(t *testing.T) {
	var text strings.Builder
	box := outboxtest.New(t, outbox.Config{})
	log := relay.NewLog(box, relay.LogConfig{Logger: slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	if _, err := consumer.New(box, consumer.Config{Name: "billing", Relay: relay.Config{Observer: relay.Observers(log)}}); err != nil {
		t.Fatal(err)
	}
	for want, event := range map[string]relay.Event{
		"consumer started":                        relay.Started{},
		"consumer is stopping":                    relay.Stopping{},
		"msg=handled":                             relay.Attempted{},
		"circuit breaker opened for all handlers": relay.BreakerOpened{},
		"circuit breaker closed for the type":     relay.BreakerClosed{Topic: "orders", Class: "order.placed"},
	} {
		log.Observe(event)
		if !strings.Contains(text.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &text)
		}
	}
}
