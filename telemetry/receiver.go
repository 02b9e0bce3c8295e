package telemetry

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.30.0"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/receive"
)

// WatchReceiver reports a receiver's counts and condition until stop is called. It sends no statement.
// [WatchConsumer] includes it.
//
// All instances of a consumer count the same waiting messages, so aggregate those with max, not sum.
func WatchReceiver(r *receive.Receiver, cfg Config) (stop func() error, err error) {
	if r == nil {
		return nil, fmt.Errorf("watch receiver: %w: receiver is required", outbox.ErrInvalid)
	}
	cfg, err = cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("watch receiver: %w", err)
	}
	m := cfg.meter()
	waiting := m.gauge("outbox.receiver.waiting", "{message}", "Messages that the broker still has for the consumer; absent if that is unknown.")
	full := m.gauge("outbox.receiver.full", "{receiver}", "Whether the receiver waits because the backlog is at its limit: 1 or 0.")
	failing := m.gauge("outbox.receiver.failing", "{receiver}", "Whether the source or the database keeps the receiver from working: 1 or 0.")
	running := m.gauge("outbox.receiver.running", "{receiver}", "Whether the receiver runs, even if it fails: 1 or 0; absent without a source.")
	losses := m.gauge("outbox.receiver.losses", "{loss}", "Losses that no operator has acknowledged, up to 20.")
	messages, err := m.Int64ObservableCounter("outbox.receiver.messages", metric.WithUnit("{message}"),
		metric.WithDescription("Messages that came to a receiver, by what became of them."))
	if err := errors.Join(m.err, err); err != nil {
		return nil, fmt.Errorf("watch receiver: %w", err)
	}
	name := with(append(cfg.name(), semconv.MessagingConsumerGroupName(r.State().Consumer))...)
	registration, err := m.RegisterCallback(func(_ context.Context, observer metric.Observer) error {
		s := r.State()
		for outcome, n := range map[string]int64{"stored": s.Stored, "duplicate": s.Duplicates, "undecodable": s.Undecodable, "lost": s.Lost} {
			observer.ObserveInt64(messages, n, with(outcomeKey.String(outcome)), name)
		}
		observer.ObserveInt64(full, number(s.Full), name)
		observer.ObserveInt64(failing, number(s.Failure != ""), name)
		if s.Source != "" {
			observer.ObserveInt64(running, number(s.Running), name)
			observer.ObserveInt64(losses, int64(s.Losses), name)
		}
		if s.Running && s.Waiting >= 0 {
			observer.ObserveInt64(waiting, s.Waiting, name)
		}
		return nil
	}, messages, waiting, full, failing, running, losses)
	if err != nil {
		return nil, fmt.Errorf("watch receiver: %w", err)
	}
	return registration.Unregister, nil
}
