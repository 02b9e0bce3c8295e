package relay_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	engine "github.com/outbox-suite/outbox/internal/testing/memory"
)

// memory is an in-memory engine on the synctest clock, so that tests can check timing to
// the millisecond.
type memory struct{ *engine.Store }

func newMemory(lanes int) *memory { return &memory{engine.New(lanes)} }

// open returns an outbox over the engine. The pool is never connected.
func (m *memory) open(t *testing.T) *outbox.Outbox {
	t.Helper()
	o, err := outbox.New(new(sql.DB), m, outbox.Config{Lanes: len(m.Lanes)})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// enqueue adds messages and returns their ids.
func (m *memory) enqueue(t *testing.T, o *outbox.Outbox, messages ...outbox.Message) []uuid.UUID {
	t.Helper()
	for i := range messages {
		if messages[i].Topic == "" {
			messages[i].Topic = "orders"
		}
		messages[i].Type = "test"
	}
	ids, err := o.Enqueue(t.Context(), new(sql.Tx), messages...)
	if err != nil {
		t.Fatal(err)
	}
	return ids
}

// before calls f before each horizon and each read of ready rows, outside the lock.
func (m *memory) before(f func(ctx context.Context, op string)) {
	m.Around = func(ctx context.Context, op string, _ int, do func() error) error {
		if op == "horizon" || op == "ready" || op == "round" {
			f(ctx, op)
		}
		return do()
	}
}

// partitioned is a memory that implements [dialect.Partitioner].
type partitioned struct {
	*memory
	kept dialect.Partitions
	err  error
	age  time.Duration
}

// Bind implements [dialect.Dialect].
func (p *partitioned) Bind(dialect.Tables) (dialect.Store, error) { return p, nil }

func (p *partitioned) PartitionSQL() string { panic("unused") }

func (p *partitioned) PartitionDone(context.Context, dialect.DB) (bool, error) { panic("unused") }

func (p *partitioned) KeepPartitions(_ context.Context, _ dialect.DB, olderThan time.Duration) (dialect.Partitions, error) {
	p.age = olderThan
	return p.kept, p.err
}

// classError is an error of a class.
type classError = engine.Error
