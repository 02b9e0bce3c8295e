package main

import (
	"log/slog"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/telemetry"
)

// newObserver returns the value for relay.Config.Observer.
func newObserver(box *outbox.Outbox, logger *slog.Logger) (relay.Observer, error) {
	spansAndMetrics, err := telemetry.New(telemetry.Config{})
	if err != nil {
		return nil, err
	}
	logs := relay.NewLog(box, relay.LogConfig{Logger: logger})
	return relay.Observers(logs, spansAndMetrics), nil
}
