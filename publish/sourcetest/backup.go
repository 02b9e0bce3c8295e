package sourcetest

import (
	"maps"
	"slices"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// A backup is the suite's database at one moment.
type backup struct {
	past      receive.Past
	stored    map[[2]string]bool
	positions map[position.Key]position.Position
	events    []*event
}

func (m *memory) backUp() *backup {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &backup{past: m.past, stored: maps.Clone(m.stored), positions: maps.Clone(m.positions), events: m.t.storedEvents()}
}

// restore turns the messages and the positions back together.
func (m *memory) restore(b *backup) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.past = b.past
	m.stored = maps.Clone(b.stored)
	m.positions = maps.Clone(b.positions)
	m.t.keepOnly(b.events)
}

// clone returns another database with the same contents and identity.
func (m *memory) clone() *memory {
	other := newMemory(m.t)
	other.restore(m.backUp())
	m.with(func() { other.owners = slices.Clone(m.owners) })
	return other
}

// mark changes every position.
func (b *backup) mark(change func(*position.Position)) {
	for key, p := range b.positions {
		if key.Partition != position.Aside {
			change(&p)
			b.positions[key] = p
		}
	}
}
