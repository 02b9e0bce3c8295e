package kafka_test

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/recoverytest"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// runRecoveries lets retention delete the unread records of several partitions.
func runRecoveries(t *testing.T, r reader) {
	t.Helper()
	b := recoverytest.Broker{
		Topic: func(ctx context.Context) (string, error) { return r.newTopic(ctx, 3, nil) },
		Publisher: func(context.Context) (relay.Publisher, error) {
			return kafka.Connect(r.addr, kafka.Config{}, r.options...)
		},
		Source: func(_ context.Context, topic, _ string) (receive.Source, error) {
			return kafka.NewSource(r.addr, kafka.SourceConfig{Topics: []string{topic}}, r.options...)
		},
		Lose: func(ctx context.Context, topic, _ string) error {
			return r.with(func(k *kgo.Client) error { return kafkatest.Empty(ctx, k, topic) })
		},
	}
	recoverytest.Run(t, b)
	t.Run("full", func(t *testing.T) {
		level.Long(t, "waits for the source's periodic checks")
		t.Parallel()
		recoverytest.RunFull(t, b)
	})
}
