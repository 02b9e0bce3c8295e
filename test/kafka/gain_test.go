package kafka_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// The new topic's records are older than all that the consumer has read. One is older than its start too.
func TestGainedTopicIsReadFromTheStart(t *testing.T) {
	const day = 24 * time.Hour
	c, r, _ := orders(t)
	must(t, c.CreateTopic("payments", 1, nil))
	send := func(topic string, age time.Duration) {
		t.Helper()
		must(t, r.open(t).ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("{}"), Timestamp: time.Now().Add(-age)}).FirstErr())
	}
	send("payments", 6*day)
	send("payments", 4*day)
	send("payments", 3*day)
	send("orders", 0)

	o := outboxtest.New(t, outbox.Config{})
	deploy := func(start time.Time, want int64, topics ...string) {
		t.Helper()
		in, err := receive.New(o, receive.Config{Name: "billing", Plain: true, Start: start, Logger: slog.New(slog.DiscardHandler)})
		must(t, err)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer func() { stop(); running.Wait(); must(t, in.Close()) }()
		running.Go(func() {
			if err := in.Run(ctx, r.source(t, topics...)); err != nil {
				t.Error(err)
			}
		})
		await.True(t, "the consumer to catch up", func() bool { s := in.State(); return !s.CaughtUp.IsZero() && s.Waiting == 0 })
		if s := in.State(); s.Stored != want || s.Duplicates > 0 || s.Losses > 0 {
			t.Errorf("with %v, the state is %+v, want %d new messages and no loss", topics, s, want)
		}
	}
	deploy(time.Now().Add(-5*day), 1, "orders")
	deploy(time.Now(), 2, "orders", "payments")
}
