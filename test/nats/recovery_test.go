package nats_test

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/recoverytest"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestRecovery(t *testing.T) {
	level.Gate(t, "runs consumers that recover from losses")
	recoverFromDrops(t, func(topic string) nats.SourceConfig { return nats.SourceConfig{Stream: streamOf(topic)} })
}

func TestRecoveryWithAFilter(t *testing.T) {
	level.Long(t, "repeats the recoveries")
	recoverFromDrops(t, func(topic string) nats.SourceConfig { return nats.SourceConfig{Subjects: []string{topic}} })
}

func recoverFromDrops(t *testing.T, config func(topic string) nats.SourceConfig) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	broker := recoverytest.Broker{
		Topic:     func(ctx context.Context) (string, error) { return newTopic(ctx, js, jetstream.StreamConfig{}) },
		Publisher: func(context.Context) (relay.Publisher, error) { return nats.Connect(b.URL(), nats.Config{}, patient) },
		Source: func(_ context.Context, topic, _ string) (receive.Source, error) {
			return nats.NewSource(b.URL(), config(topic), patient)
		},
		Lose: func(ctx context.Context, topic, _ string) error {
			stream, err := js.Stream(ctx, streamOf(topic))
			if err != nil {
				return err
			}
			return stream.Purge(ctx)
		},
	}
	recoverytest.Run(t, broker)
	recoverytest.RunFull(t, broker)
}
