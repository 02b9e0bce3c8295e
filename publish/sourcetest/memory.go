package sourcetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// memory is what the instances with one database share. It is a [receive.Memory].
type memory struct {
	t    *trial
	lags bool // the consumer never counts as caught up; set before an instance starts

	mu        sync.Mutex
	past      receive.Past
	stored    map[[2]string]bool // by topic and ID
	positions map[position.Key]position.Position
	owners    []string
	losses    []receive.Loss
	instances int
	mayLose   bool // the scenario has caused a loss
}

func newMemory(t *trial) *memory {
	return &memory{
		t:         t,
		past:      receive.Past{Identity: fmt.Sprintf("%016x", rand.Uint64()), Recent: time.Now()},
		stored:    make(map[[2]string]bool),
		positions: make(map[position.Key]position.Position),
	}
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
	m.with(func() { has = m.stored[[2]string{d.Topic, d.ID}] })
	return has, nil
}

func (m *memory) HasEach(_ context.Context, all []receive.Delivery) (has []bool, _ error) {
	m.with(func() {
		for _, d := range all {
			has = append(has, m.stored[[2]string{d.Topic, d.ID}])
		}
	})
	return has, nil
}

func (m *memory) Instances(context.Context) (n int, _ error) {
	m.with(func() { n = m.instances })
	return n, nil
}

func (m *memory) Lost(_ context.Context, loss receive.Loss) error {
	m.t.KeepsSecret(fmt.Errorf("loss: %s", loss.Reason))
	m.with(func() {
		switch {
		case !m.mayLose:
			m.t.Errorf("a loss was reported, but there was none: %s", loss.Reason)
		case loss.ID == "" || loss.Topic == "" || loss.Reason == "" || loss.Messages < 0:
			m.t.Errorf("a loss is incomplete: %+v", loss)
		case !slices.ContainsFunc(m.losses, func(l receive.Loss) bool { return l.ID == loss.ID }):
			m.losses = append(m.losses, loss)
		}
	})
	return nil
}

func (m *memory) caughtUp() {
	m.with(func() {
		m.past.CaughtUp = time.Now()
		m.past.Resume = m.past.CaughtUp.Add(-m.t.target.Watch / 2) // the broker has another clock
	})
}

// allowLoss lets sources report losses from now on.
func (m *memory) allowLoss() { m.with(func() { m.mayLose = true }) }

// lost returns the different losses that were reported.
func (m *memory) lost() (losses []receive.Loss) {
	m.with(func() { losses = slices.Clone(m.losses) })
	return losses
}

// hasPositions reports whether the source keeps its positions in the database.
func (m *memory) hasPositions() (has bool) {
	m.with(func() { has = len(m.positions) > 0 })
	return has
}
