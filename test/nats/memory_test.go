package nats_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/receive"
)

// memory is a consumer's database, as a [receive.Memory].
type memory struct {
	mu      sync.Mutex
	past    receive.Past
	stored  map[string]bool
	losses  []receive.Loss
	asked   int // calls of Has
	reports int // calls of Waiting
	warning error
	refusal error // of Lost
}

func newMemory() *memory {
	return &memory{past: receive.Past{Recent: time.Now()}, stored: make(map[string]bool)}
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
	m.with(func() { has, m.asked = m.stored[d.ID], m.asked+1 })
	return has, nil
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
	return r.Source.Receive(ctx, memorySink{sink, r.memory})
}

type memorySink struct {
	receive.Sink
	*memory
}

func (s memorySink) Store(ctx context.Context, batch []receive.Delivery) error {
	if err := s.Sink.Store(ctx, batch); err != nil {
		return err
	}
	s.with(func() {
		for i := range batch {
			s.stored[batch[i].ID] = true
		}
	})
	return nil
}

func (s memorySink) Waiting(n int64) {
	s.with(func() {
		if s.reports++; n == 0 {
			s.past.CaughtUp = time.Now()
			s.past.Resume = s.past.CaughtUp
		}
	})
}

func (s memorySink) Warn(err error) { s.with(func() { s.warning = err }) }

// awaitMemory waits until done, which runs under the memory's lock, reports true.
func (s *shop) awaitMemory(m *memory, what string, done func() bool) {
	s.t.Helper()
	eventually(s.t, what, func(context.Context) (err error) {
		m.with(func() {
			if !done() {
				err = fmt.Errorf("the losses are %+v, and the last error is %w", m.losses, s.Seen().Err)
			}
		})
		return err
	})
}

// connect runs a source with a memory, and waits until it has checked its position.
func (s *shop) connect(m *memory, source receive.Source) (stop func()) {
	s.t.Helper()
	var before int
	m.with(func() { before = m.reports })
	stop = s.Run(remembering{source, m})
	s.awaitMemory(m, "a call of Waiting", func() bool { return m.reports > before })
	return stop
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
