package nats_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cutovertest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// work reads and acknowledges all waiting messages, as another program does.
func (s *shop) work() {
	c, err := s.js.Consumer(s.t.Context(), s.name, numbered.Consumer)
	s.must(err)
	s.awaitInfo("the worker", func(i *jetstream.ConsumerInfo) bool {
		batch, err := c.FetchNoWait(100)
		s.must(err)
		for m := range batch.Messages() {
			s.must(m.DoubleAck(s.t.Context()))
		}
		return i.NumAckPending == 0 && i.NumPending == 0 && i.Delivered.Stream == uint64(s.sent)
	})
}

// wantUndecided runs a source, which must flag its position before it connects. It then does what `outbox reread` does.
func (s *shop) wantUndecided(m *memory, source receive.Source) {
	s.t.Helper()
	s.connect(m, source)()
	m.edit(func(p *position.Position) {
		if !p.Undecided {
			s.t.Fatalf("the position %+v is not undecided", p)
		}
		p.Undecided, p.Reread = false, true
	})
}

// stopNote ends a position's note once a source has stopped.
const stopNote = " stopped"

// awaitStopNote repeats a run of a source until its stop has left the note. A stop gives up if the machine is slow.
func (s *shop) awaitStopNote(m *memory, run func()) {
	s.t.Helper()
	await.True(s.t, "the note of a stop", func() (noted bool) {
		run()
		m.edit(func(p *position.Position) { noted = strings.HasSuffix(p.Note, stopNote) })
		return noted
	})
}

func TestNewDatabase(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	cutovertest.RunNewDatabase(t, "sequence=3", func(t *testing.T) cutovertest.Group {
		t.Helper()
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		return cutovertest.Group{
			Name: numbered.Consumer, Topic: s.name,
			Source: func() receive.Source { return s.source(nats.SourceConfig{}) },
			Send:   func(int) { s.send(1, 0) },
			Pass:   func(n int) { s.replaceDurable(uint64(n) + 1) },
			Delete: func() { s.must(s.js.DeleteConsumer(t.Context(), s.name, numbered.Consumer)) },
		}
	})
}

func TestSecondCutover(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	for name, pass := range map[string]func(*shop){
		"Worker": (*shop).work,
		"Tool":   func(s *shop) { s.replaceDurable(6) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cutovertest.Run(t, func(t *testing.T) cutovertest.Group {
				t.Helper()
				s := newShop(t, b.Address, jetstream.StreamConfig{})
				s.durable(jetstream.ConsumerConfig{})
				return cutovertest.Group{
					Name: numbered.Consumer, Topic: s.name, StopNote: stopNote,
					Source: func() receive.Source { return s.source(nats.SourceConfig{}) },
					Send:   func(int) { s.send(1, 0) },
					Pass:   func(int) { pass(s) },
				}
			})
		})
	}
}

func TestUsersOwnDurable(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	run := func(name string, retention jetstream.RetentionPolicy, test func(*shop, *memory, receive.Source)) {
		t.Run(name, func(t *testing.T) {
			s, m := newShop(t, b.Address, jetstream.StreamConfig{Retention: retention}), newMemory()
			s.durable(jetstream.ConsumerConfig{})
			source := s.source(nats.SourceConfig{})
			s.catchUp(m, source, 2)
			s.awaitStopNote(m, func() { s.connect(m, source)() })
			test(s, m, source)
			s.wantNoLoss(m)
		})
	}
	run("RestoreRepairsItself", jetstream.LimitsPolicy, func(s *shop, m *memory, source receive.Source) {
		stop := s.connect(m, source)
		restore := m.backUp()
		s.send(2, 0)
		s.awaitAll()
		restore()
		stop()
		s.connect(m, source)
		s.awaitIntact(m)
	})
	run("StopAfterAStore", jetstream.LimitsPolicy, func(s *shop, m *memory, source receive.Source) {
		s.awaitStopNote(m, func() {
			stop := s.connect(m, source)
			s.send(1, 0)
			s.awaitAll()
			stop()
		})
	})
	run("WorkerWithANewDurable", jetstream.LimitsPolicy, func(s *shop, m *memory, source receive.Source) {
		s.replaceDurable(3)
		s.send(2, 0)
		s.work()
		s.wantUndecided(m, source)
	})
	run("RestoreBringsBackASkip", jetstream.LimitsPolicy, func(s *shop, m *memory, source receive.Source) {
		m.skip()
		restore := m.backUp()
		s.catchUp(m, source, 2)
		restore()
		s.connect(m, source)
		s.awaitIntact(m)
	})
	run("WorkerOnAWorkQueue", jetstream.WorkQueuePolicy, func(s *shop, m *memory, source receive.Source) {
		s.send(2, 0)
		s.work()
		s.wantUndecided(m, source)
	})
}
