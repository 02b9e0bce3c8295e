package suite

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/freezewatch"
	"github.com/outbox-suite/outbox/relay"
)

// Message returns a message with a new id, as a relay would hand it over.
func Message(topic, key string) relay.Message {
	return relay.Message{
		Message: outbox.Message{ID: uuid.New(), Topic: topic, Key: key, Type: "tried", ContentType: "application/json", Payload: []byte("{}")},
		Seq:     7, Lane: 3, Epoch: 5, Attempt: 1, CreatedAt: time.Date(2026, 1, 31, 15, 4, 5, 123_456_000, time.UTC),
	}
}

// Publish calls p with a timeout so long that only a hang reaches it.
func Publish(tb testing.TB, p relay.Publisher, ms ...relay.Message) []error {
	tb.Helper()
	return freezewatch.Publish(tb.Context(), p, ms)
}

// Benchmark publishes calls of 500 messages that share the given number of keys.
func Benchmark(b *testing.B, p relay.Publisher, topic string, keys int) {
	b.Helper()
	ms := make([]relay.Message, 500)
	for b.Loop() {
		for i := range ms {
			ms[i] = Message(topic, fmt.Sprintf("key-%d", i%keys))
			ms[i].Payload = make([]byte, 200)
		}
		if err := errors.Join(p.Publish(b.Context(), ms)...); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N*len(ms))/b.Elapsed().Seconds(), "messages/s")
}
