package consumer

import (
	"context"
	"database/sql"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/sqlite"
)

// manyWriters is an engine whose handlers may run concurrently.
type manyWriters struct{ dialect.Dialect }

func (manyWriters) Capabilities() dialect.Capabilities { return dialect.Capabilities{} }

func boxOnPool(t *testing.T, size int) (*outbox.Outbox, *sql.DB) {
	t.Helper()
	db, err := sqlite.Open(t.TempDir() + "/pool.db")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(size)
	o, err := outbox.New(db, manyWriters{sqlite.New()}, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return o, db
}

func TestCallsFitThePool(t *testing.T) {
	for _, c := range []struct{ pool, concurrency, own, want int }{
		{0, 0, 0, 16},
		{1, 0, 0, 1},
		{3, 0, 0, 1},
		{4, 0, 0, 2},
		{10, 0, 0, 8},
		{20, 0, 0, 16},
		{100, 0, 0, 16},
		{100, 13, 0, 13},
		{100, 0, 50, 50},
		{100, 30, 50, 30},
		{20, 50, 0, 16},
	} {
		o, _ := boxOnPool(t, c.pool)
		consumer, err := New(o, Config{Name: "a", Concurrency: c.concurrency, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		Handle(consumer, outbox.Event[int]{Type: "t"}, func(context.Context, *sql.Tx, int) error { return nil })
		consumer.Configure("t", Settings{Concurrency: c.own})
		if r := consumer.relayConfig(t.Context()); r.Workers*r.PublishConcurrency != c.want {
			t.Errorf("%+v: got %d times %d calls", c, r.Workers, r.PublishConcurrency)
		}
	}
}

// A handler that hangs leaves room for another consumer's, and the two end up with equal shares.
func TestBudgetIsFair(t *testing.T) {
	o, db := boxOnPool(t, 10)
	joined := joinBudget(o)
	if joinBudget(o) != joined {
		t.Fatal("one pool has two budgets")
	}
	bubble.Test(t, func(t *testing.T) {
		b, hangs, other := joined, new(handler), new(handler)
		leaves := map[*handler]chan func(){hangs: make(chan func(), 20), other: make(chan func(), 20)}
		want := func(a, z int) {
			t.Helper()
			if synctest.Wait(); len(leaves[hangs]) != a || len(leaves[other]) != z {
				t.Fatalf("%d and %d handlers run, want %d and %d", len(leaves[hangs]), len(leaves[other]), a, z)
			}
		}
		enter := func(h *handler) {
			for range 20 {
				go func() {
					if leave, err := b.enter(t.Context(), h, slog.New(slog.DiscardHandler)); err == nil {
						leaves[h] <- leave
					}
				}()
			}
		}
		enter(hangs)
		want(7, 0)
		enter(other)
		want(7, 1)
		for range 4 {
			(<-leaves[hangs])()
		}
		want(4, 3)
		db.SetMaxOpenConns(4)
		(<-leaves[other])()
		want(4, 2)
	})
}
