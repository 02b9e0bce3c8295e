package telemetry

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/metric"

	"github.com/outbox-suite/outbox/shop"
)

// WatchShop reports which outboxes are served and which sleep, until stop is called. Pass it
// [shop.Shop.Status]. It sends no statement.
func WatchShop(status func() []shop.Status, cfg Config) (stop func() error, err error) {
	cfg, err = cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("watch shop: %w", err)
	}
	m := cfg.meter()
	serving := m.gauge("outbox.relay.serving", "{outbox}", "Whether the outbox is served: 1, or 0 while it is unreachable, locked or not ready.")
	asleep := m.gauge("outbox.relay.asleep", "{outbox}", "Whether the relay lets the outbox's database sleep: 1 or 0.")
	if m.err != nil {
		return nil, fmt.Errorf("watch shop: %w", m.err)
	}
	registration, err := m.RegisterCallback(func(_ context.Context, observer metric.Observer) error {
		for _, s := range status() {
			name := with(Config{Outbox: s.Name}.name()...)
			observer.ObserveInt64(serving, number(s.Err == nil), name)
			observer.ObserveInt64(asleep, number(s.Asleep), name)
		}
		return nil
	}, serving, asleep)
	if err != nil {
		return nil, fmt.Errorf("watch shop: %w", err)
	}
	return registration.Unregister, nil
}

// Attach returns an observer for an outbox of a shop, and reports the metrics of [WatchTables]
// until ctx ends. All metrics carry the outbox's name. The counts come from the shop, without a
// query, so set shop.Config.Stats. Call Attach from shop.Entry.Attach.
func Attach(ctx context.Context, m *shop.Member, cfg Config) (*Observer, error) {
	cfg.Outbox = m.Name()
	o, err := New(cfg) //nolint:contextcheck // metrics belong to no request
	if err != nil {
		return nil, err
	}
	stop, err := watchStats(o.cfg, func(context.Context) (reading, error) {
		s := m.Status()
		return reading{s.Stats, s.Waits, s.Controls, s.Obedience, s.Explained, s.Subscribers}, nil
	})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = stop() })
	return o, nil
}
