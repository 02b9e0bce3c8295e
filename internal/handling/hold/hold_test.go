package hold_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	_ "github.com/outbox-suite/outbox/internal/testing/goclock"
	"github.com/outbox-suite/outbox/outboxtest"
)

// These tests sleep in virtual time.

// newGate returns the gate of a receiver that reports every five seconds until ctx ends.
func newGate(ctx context.Context, t *testing.T, o *outbox.Outbox) *hold.Gate {
	t.Helper()
	g := hold.NewGate(o, func(ctx context.Context, gate string) {
		if err := o.Store().Report(ctx, o.DB(), "r", `{"source":"s","running":true,"gate":"`+gate+`"}`, time.Hour); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	var reports sync.WaitGroup
	t.Cleanup(reports.Wait) // a report may be sleeping for SQLite's lock, and time stops when the test ends
	reports.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(5 * time.Second):
				g.Report(ctx)
			}
		}
	})
	return g
}

func take(ctx context.Context, t *testing.T, o *outbox.Outbox) <-chan *hold.Hold {
	t.Helper()
	taken := make(chan *hold.Hold, 1)
	go func() {
		h, err := hold.Take(ctx, o, nil)
		if err != nil {
			t.Error(err)
		}
		taken <- h
	}()
	return taken
}

func wantEnter(t *testing.T, g *hold.Gate, want error) {
	t.Helper()
	if err := g.Enter(t.Context()); !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func nothing(context.Context, *sql.Tx) error { return nil }

func TestHoldWaitsForAStoreAndStopsTheNext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := outboxtest.New(t, outbox.Config{})
		g := newGate(t.Context(), t, o)
		wantEnter(t, g, nil)
		taken := take(t.Context(), t, o)
		time.Sleep(2 * time.Minute)
		if len(taken) > 0 {
			t.Fatal("the hold began during a store")
		}
		wantEnter(t, g, hold.ErrHeld)
		g.Leave()
		h := <-taken
		for range 10 { // for longer than an abandoned hold lasts
			wantEnter(t, g, hold.ErrHeld)
			time.Sleep(10 * time.Second)
		}
		h.Release(t.Context())
		wantEnter(t, g, nil)
	})
}

func TestHoldsTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := outboxtest.New(t, outbox.Config{})
		first := <-take(t.Context(), t, o)
		second := take(t.Context(), t, o)
		time.Sleep(2 * time.Minute)
		if err := first.InTx(t.Context(), nothing); err != nil || len(second) > 0 {
			t.Fatalf("got %v, and %d other holds", err, len(second))
		}
		first.Release(t.Context())
		(<-second).Release(t.Context())
	})
}

func TestAbandonedHoldEndsAndWritesNoMore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := outboxtest.New(t, outbox.Config{})
		g := newGate(t.Context(), t, o)
		alive, stall := context.WithCancel(t.Context())
		h := <-take(alive, t, o)
		stall()
		wantEnter(t, g, hold.ErrHeld)
		time.Sleep(30 * time.Second)
		wantEnter(t, g, nil)
		if err := h.InTx(t.Context(), nothing); !errors.Is(err, hold.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}

func TestHoldOutwaitsAKilledReceiver(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := outboxtest.New(t, outbox.Config{})
		alive, kill := context.WithCancel(t.Context())
		wantEnter(t, newGate(alive, t, o), nil)
		kill()
		began := time.Now()
		(<-take(t.Context(), t, o)).Release(t.Context())
		if took := time.Since(began); took < hold.LongestStore {
			t.Errorf("the hold began after %v, when the receiver's transaction could still commit", took)
		}
	})
}
