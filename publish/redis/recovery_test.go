package redis_test

import (
	"context"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/recoverytest"
	"github.com/outbox-suite/outbox/receive"
)

func TestRecovery(t *testing.T) {
	level.Long(t, "runs consumers that recover from losses")
	t.Parallel()
	recoverFromTrims(t, newBroker(t))
}

func TestRecoveryOnRedis8(t *testing.T) {
	level.Long(t, "repeats the recoveries")
	t.Parallel()
	recoverFromTrims(t, launch(t, recent(t), ""))
}

func recoverFromTrims(t *testing.T, b *broker) {
	target := sourceTarget(b)
	broker := recoverytest.Broker{
		Topic: target.Topic, Publisher: target.Publisher,
		Source: func(ctx context.Context, topic, _ string) (receive.Source, error) { return target.New(ctx, topic) },
		Lose:   func(ctx context.Context, topic, _ string) error { return b.do(ctx, "xtrim", topic, "maxlen", 0) },
	}
	recoverytest.Run(t, broker)
	recoverytest.RunFull(t, broker)
}
