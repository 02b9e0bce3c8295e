package kafka_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
)

// database is a [position.Keeper] whose positions a test can change.
type database struct {
	sinktest.Log
	owner string

	mu        sync.Mutex
	positions map[position.Key]position.Position
	owners    []string
	crashes   bool // the next Move fails after its first move
}

func newDatabase(owner string) *database {
	return &database{owner: owner, owners: []string{owner}, positions: make(map[position.Key]position.Position)}
}

// clone returns a copy to which the instance owner reports too.
func (d *database) clone(owner string) *database {
	now, _ := d.Read(context.Background())
	return &database{owner: owner, owners: append(now.Owners, owner), positions: now.Positions}
}

// skip does what `outbox skip` does. No instance may run.
func (d *database) skip() {
	for key, p := range d.positions {
		p.Skip, p.Moved = true, time.Now()
		d.positions[key] = p
	}
}

// reread does what `outbox reread` does. No instance may run.
func (d *database) reread() {
	for key, p := range d.positions {
		p.Undecided, p.Reread = false, p.Undecided
		d.positions[key] = p
	}
}

func (d *database) Owner() string { return d.owner }

func (*database) First(position.Key) (position.Position, bool) { return position.Position{}, false }

func (d *database) Read(context.Context) (position.Snapshot, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return position.Snapshot{Positions: maps.Clone(d.positions), Owners: slices.Clone(d.owners)}, nil
}

func (d *database) Move(_ context.Context, moves ...position.Move) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, m := range moves {
		if err := m.Apply(d.positions); err != nil {
			return err
		}
		if d.crashes {
			d.crashes = false
			return errors.New("the database fails on purpose")
		}
	}
	return nil
}
