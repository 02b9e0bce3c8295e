package nats_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func wantWait(t *testing.T, p relay.Publisher, m relay.Message, remedy string) {
	t.Helper()
	err := suite.Publish(t, p, m)[0]
	if !relay.IsBackpressure(err) || errors.Join(says(err, remedy), says(err, "volatile=true")) != nil {
		t.Fatalf("got %v, want backpressure with the remedies %q and volatile=true", err, remedy)
	}
}

func wantAccepted(t *testing.T, p relay.Publisher, messages ...relay.Message) {
	t.Helper()
	if err := errors.Join(suite.Publish(t, p, messages...)...); err != nil {
		t.Fatal(err)
	}
}

func wantStored(t *testing.T, js jetstream.JetStream, topic string, want uint64) {
	t.Helper()
	s, err := js.Stream(t.Context(), streamOf(topic))
	if err != nil {
		t.Fatal(err)
	}
	if got := s.CachedInfo().State.Msgs; got != want {
		t.Fatalf("the stream has %d messages, want %d", got, want)
	}
}

func recreate(t *testing.T, js jetstream.JetStream, topic string, c jetstream.StreamConfig) {
	t.Helper()
	c.Name = streamOf(topic)
	if err := js.DeleteStream(t.Context(), c.Name); err != nil {
		t.Fatal(err)
	}
	if _, err := newTopic(t.Context(), js, c); err != nil {
		t.Fatal(err)
	}
}

func TestVolatileStream(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{Users: blindUser, Account: `mappings {"alias.*": "topic.{{wildcard(1)}}"}`})
	js := natstest.Connect(t, b.Address)
	inMemory := jetstream.StreamConfig{Storage: jetstream.MemoryStorage}
	for remedy, c := range map[string]jetstream.StreamConfig{
		"file storage":     inMemory,
		"default mode":     {PersistMode: jetstream.AsyncPersistMode},
		"start a consumer": {Retention: jetstream.InterestPolicy},
	} {
		t.Run(remedy, func(t *testing.T) {
			topic, safe := stream(t, js, c), stream(t, js, jetstream.StreamConfig{})
			m := message(topic)
			named, unnamed := dial(t, b, nats.Config{Stream: streamOf(topic)}), dial(t, b, nats.Config{})
			wantWait(t, named, m, remedy)
			wantWait(t, unnamed, m, remedy)
			wantStored(t, js, topic, 0)
			wantAccepted(t, unnamed, message(safe))
			wantAccepted(t, dial(t, b, nats.Config{Volatile: true}), m)

			for _, p := range []relay.Publisher{named, unnamed} {
				recreate(t, js, topic, jetstream.StreamConfig{})
				wantAccepted(t, p, m)
				wantStored(t, js, topic, 1)
				recreate(t, js, topic, c)
				wantWait(t, p, message(topic), remedy)
			}
		})
	}
	t.Run("Mapped", func(t *testing.T) {
		wantWait(t, dial(t, b, nats.Config{}), message("alias."+streamOf(stream(t, js, inMemory))), "file storage")
	})
	t.Run("Denied", func(t *testing.T) {
		topic := stream(t, js, inMemory)
		wantAccepted(t, dial(t, b, nats.Config{Stream: streamOf(topic)}, asBlind), message(topic))
	})
	t.Run("RecreatedAhead", func(t *testing.T) {
		topic, p := stream(t, js, jetstream.StreamConfig{}), dial(t, b, nats.Config{})
		wantAccepted(t, p, message(topic))
		recreate(t, js, topic, jetstream.StreamConfig{Storage: jetstream.MemoryStorage, FirstSeq: 100})
		await.NoError(t, "a refusal", func(context.Context) error { return says(suite.Publish(t, p, message(topic))[0], "file storage") })
	})
	// The stream remembers the id of a message that it has dropped.
	t.Run("ConsumerArrives", func(t *testing.T) {
		p := dial(t, b, nats.Config{})
		wantAccepted(t, p, message(stream(t, js, jetstream.StreamConfig{})))
		m := message(stream(t, js, jetstream.StreamConfig{Retention: jetstream.InterestPolicy, Duplicates: time.Hour}))
		wantWait(t, p, m, "start a consumer")
		if _, err := js.CreateConsumer(t.Context(), streamOf(m.Topic), jetstream.ConsumerConfig{Durable: "reader"}); err != nil {
			t.Fatal(err)
		}
		wantAccepted(t, p, m)
		wantStored(t, js, m.Topic, 1)
	})
}

func TestVerdictCostsNothingPerMessage(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	topic, p := stream(t, js, jetstream.StreamConfig{}), dial(t, b, nats.Config{})
	requests := func() uint64 {
		info, err := js.AccountInfo(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return info.API.Total
	}
	before, began := requests(), time.Now()
	for range 200 {
		wantAccepted(t, p, message(topic))
	}
	got := requests() - before
	if want := 3 + uint64(time.Since(began)/(5*time.Second)); got > want {
		t.Errorf("200 calls made %d requests to the API, want at most %d", got, want)
	}
}
