package nats_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/receive"
)

// memory is a consumer's database, as a [receive.Memory] and a [position.Keeper].
type memory struct {
	sinktest.Log
	mu   sync.Mutex
	past receive.Past
	tables
	untracked bool // the database has no room for positions
	first     map[position.Key]position.Position
	losses    []receive.Loss
	reports   int // calls of Waiting
	waiting   int64
	warning   error
	refusal   error // of Lost
}

// tables is what a backup holds.
type tables struct {
	stored    map[string]bool
	bodies    []string // in the order in which they were stored
	ids       []string // likewise
	positions map[position.Key]position.Position
}

func (t tables) clone() tables {
	return tables{maps.Clone(t.stored), slices.Clone(t.bodies), slices.Clone(t.ids), maps.Clone(t.positions)}
}

func (t *tables) add(batch []receive.Delivery) {
	for _, d := range batch {
		if !t.stored[d.ID] {
			t.stored[d.ID] = true
			t.ids = append(t.ids, d.ID)
			t.bodies = append(t.bodies, strings.TrimSpace(string(d.Body)))
		}
	}
}

func newMemory() *memory {
	return &memory{
		past:   receive.Past{Recent: time.Now()},
		tables: tables{stored: make(map[string]bool), positions: make(map[position.Key]position.Position)},
		first:  make(map[position.Key]position.Position),
	}
}

func newUntracked() *memory {
	m := newMemory()
	m.untracked = true
	return m
}

// backUp returns a function that turns the database back to now.
func (m *memory) backUp() (restore func()) {
	var saved tables
	m.with(func() { saved = m.clone() })
	return func() { m.with(func() { m.tables = saved.clone() }) }
}

// edit changes every position.
func (m *memory) edit(change func(*position.Position)) {
	m.with(func() {
		for key, p := range m.positions {
			if key.Partition != position.Aside {
				change(&p)
				m.positions[key] = p
			}
		}
	})
}

// skip does what `outbox skip` does.
func (m *memory) skip() {
	m.edit(func(p *position.Position) { p.Skip, p.Moved = true, time.Now() })
}

func (*memory) Owner() string { return "" }

func (m *memory) First(key position.Key) (p position.Position, ok bool) {
	m.with(func() { p, ok = m.first[key] })
	return p, ok
}

func (m *memory) Read(context.Context) (all position.Snapshot, _ error) {
	m.with(func() { all.Positions = maps.Clone(m.positions) })
	return all, nil
}

func (m *memory) Move(_ context.Context, moves ...position.Move) error { return m.commit(nil, moves) }

func (m *memory) commit(batch []receive.Delivery, moves []position.Move) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, move := range moves {
		if err := move.Apply(m.positions); err != nil {
			return err
		}
		if move.From == "" {
			m.first[move.Key] = m.positions[move.Key]
		}
		if move.To == "" {
			delete(m.first, move.Key)
		}
	}
	m.add(batch)
	return nil
}

func (m *memory) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *memory) Past() (past receive.Past) {
	m.with(func() { past = m.past })
	return past
}

func (m *memory) Has(_ context.Context, d *receive.Delivery) (has bool, _ error) {
	m.with(func() { has = m.stored[d.ID] })
	return has, nil
}

func (m *memory) HasEach(ctx context.Context, all []receive.Delivery) ([]bool, error) {
	return sinktest.AskEach(ctx, m, all)
}

func (*memory) Instances(context.Context) (int, error) { return 1, nil }

func (m *memory) Lost(_ context.Context, loss receive.Loss) (err error) {
	m.with(func() {
		if err = m.refusal; err == nil && !slices.ContainsFunc(m.losses, func(l receive.Loss) bool { return l.ID == loss.ID }) {
			m.losses = append(m.losses, loss)
		}
	})
	return err
}

// remembering is a source whose sink has a memory.
type remembering struct {
	receive.Source
	memory *memory
}

func (r remembering) Receive(ctx context.Context, sink receive.Sink) error {
	if !r.memory.untracked {
		ctx = position.WithKeeper(ctx, r.memory)
	}
	return r.Source.Receive(ctx, memorySink{sink, r.memory})
}

type memorySink struct {
	receive.Sink
	*memory
}

func (s memorySink) Store(ctx context.Context, batch []receive.Delivery) error {
	return s.Advance(ctx, batch, nil)
}

func (s memorySink) Advance(ctx context.Context, batch []receive.Delivery, moves []position.Move) error {
	if err := s.Sink.Store(ctx, batch); err != nil {
		return err
	}
	return s.commit(batch, moves)
}

func (s memorySink) Waiting(n int64) {
	s.with(func() {
		s.reports++
		s.past.Joined, s.waiting = true, n
		if n == 0 {
			s.past.CaughtUp = time.Now()
			s.past.Resume = s.past.CaughtUp
		}
	})
}

func (s memorySink) Warn(err error) { s.with(func() { s.warning = err }) }

// awaitMemory waits until done, which runs under the memory's lock, reports true.
func (s *shop) awaitMemory(m *memory, what string, done func() bool) {
	s.t.Helper()
	s.eventually(what, func(context.Context) (err error) {
		m.with(func() {
			if !done() {
				err = fmt.Errorf("the losses are %+v, and the last error is %w", m.losses, s.Seen().Err)
			}
		})
		return err
	})
}

// start runs a source. Its pull outlives it for a moment and could take the next message, so stop waits
// until the durable has no pulls. Call stop only if no other source runs.
func (s *shop) start(source receive.Source) (stop func()) {
	cancel := s.Run(source)
	return func() {
		s.t.Helper()
		cancel()
		s.awaitNoPulls()
	}
}

// connect starts a source with a memory, and waits until it has checked its position.
func (s *shop) connect(m *memory, source receive.Source) (stop func()) {
	s.t.Helper()
	var before int
	m.with(func() { before = m.reports })
	stop = s.start(remembering{source, m})
	s.awaitMemory(m, "a call of Waiting", func() bool { return m.reports > before })
	return stop
}

// awaitIntact waits until the database has every message, and checks that it has each once, in order, and no loss.
func (s *shop) awaitIntact(m *memory) {
	s.t.Helper()
	s.awaitMemory(m, "every message", func() bool { return len(m.bodies) >= s.sent || len(m.losses) > 0 })
	s.wantNoLoss(m)
	m.with(func() {
		for i, body := range m.bodies {
			if body != fmt.Sprint(i+1) {
				s.t.Fatalf("message %s is stored in place %d", body, i+1)
			}
		}
	})
}

// wantLoss checks that there is one loss, with this count and this text in its reason.
func (s *shop) wantLoss(m *memory, messages int64, text string) {
	s.t.Helper()
	m.with(func() {
		if len(m.losses) != 1 || m.losses[0].Messages != messages || m.losses[0].Topic != s.name || !strings.Contains(m.losses[0].Reason, text) {
			s.t.Errorf("got the losses %+v, want one of %d messages with %q", m.losses, messages, text)
		}
	})
}

func (s *shop) wantNoLoss(m *memory) {
	s.t.Helper()
	m.with(func() {
		if len(m.losses) > 0 {
			s.t.Errorf("got the losses %+v, want none", m.losses)
		}
	})
}
