package nats_test

import (
	"log/slog"
	"strings"
	"testing"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestSourceChecksSubjects(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{Users: blindUser})
	receives := func(s *shop, subject string, options ...natsgo.Option) {
		s.Run(s.source(nats.SourceConfig{Stream: s.name, Subjects: []string{subject}}, options...))
		s.send(2, 0)
		s.awaitAll()
	}
	t.Run("mistyped", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		stop := s.Run(s.source(nats.SourceConfig{Stream: s.name, Subjects: []string{s.name + ".a", "typo"}}))
		s.AwaitError(`not subject "typo"`)
		stop()
		receives(s, "*.*") // no durable was left behind
	})
	t.Run("denied", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		receives(s, s.name+".*", asBlind)
	})
	t.Run("uncertain", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		for _, c := range []jetstream.StreamConfig{
			{Name: "mirror", Mirror: &jetstream.StreamSource{Name: s.name}},
			{Name: "sourced", Subjects: []string{"own"}, Sources: []*jetstream.StreamSource{{Name: s.name}}},
			{Name: "mapped", Subjects: []string{"in.>"}, SubjectTransform: &jetstream.SubjectTransformConfig{Source: "in.>", Destination: s.name + ".>"}},
		} {
			_, err := s.js.CreateStream(t.Context(), c)
			s.must(err)
			other := &shop{Sink: s.Sink, t: t, servers: s.servers, js: s.js, name: c.Name}
			stop := other.Run(other.source(nats.SourceConfig{Stream: c.Name, Subjects: []string{s.name + ".a"}}))
			other.awaitInfo("a durable", func(*jetstream.ConsumerInfo) bool { return true })
			stop()
		}
	})
	t.Run("former", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		s.send(2, 0)
		_, err := s.js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: s.name, Subjects: []string{"new"}})
		s.must(err)
		s.Run(s.source(nats.SourceConfig{Stream: s.name, Subjects: []string{s.name + ".*"}}))
		s.awaitAll()
	})
	t.Run("logged", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		s.durable(jetstream.ConsumerConfig{FilterSubject: s.name + ".*"})
		var log cmdtest.Buffer
		s.Run(s.source(nats.SourceConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))}))
		s.send(1, 0)
		if s.awaitAll(); !strings.Contains(log.String(), "subjects="+s.name+".*") {
			t.Errorf("the log does not name the filter: %s", log.String())
		}
	})
}
