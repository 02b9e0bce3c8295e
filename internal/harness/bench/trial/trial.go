// Package trial takes four measures of anything that works like an outbox: drain, latency, writers and
// steady. `outbox bench` runs them on [Ours] and the [Loop], and bench/peers adds other libraries.
//
// bench/compare builds this package against the last release too, so it may use only released names.
package trial

import (
	"context"
	"database/sql"
	"fmt"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
)

// A Contender is one instance of an outbox.
type Contender interface {
	// Send commits messages in one transaction.
	Send(ctx context.Context, messages ...outbox.Message) error
	// Relay publishes to b until stop is closed. It should keep its connections when it stops.
	Relay(ctx context.Context, b *Broker, stop <-chan struct{}) error
	// Pool returns the pool that Relay uses.
	Pool() Pool
}

// A Trial is a producer and its relays, on tables of their own.
type Trial struct {
	Source   *Source
	Producer Contender
	Relays   []Contender
	// Wake, if set, receives the key of each message that is sent at a steady rate, after its commit.
	Wake func(keys ...string)
	// Senders limits the concurrent transactions at a steady rate. Default: 16.
	Senders int

	// Base and Admin read the server's counters, for [Trial.Steady].
	Base  *baseline.Baseline
	Admin *sql.DB
	// Sessions is the number of each relay's connections whose CPU time it reads: at least as many as
	// the relay uses, and at most as many as its pool holds.
	Sessions int
	// OwnCPU, if set, returns the CPU time of this process so far.
	OwnCPU func() time.Duration

	// Note receives what a reader of the figures should know. If it is nil, an error that a relay
	// survives fails the trial.
	Note func(text string)
}

// Run runs the relays until f returns. The context of f ends if a relay fails.
func (t *Trial) Run(ctx context.Context, b *Broker, f func(ctx context.Context) error) error {
	err := beside(ctx, f, len(t.Relays), func(ctx context.Context, i int, stop <-chan struct{}) (err error) {
		pprof.Do(ctx, pprof.Labels("side", "relay"), func(ctx context.Context) { err = t.Relays[i].Relay(ctx, b, stop) })
		return err
	})
	switch met := b.erred.Load(); {
	case met == nil || ctx.Err() != nil:
		return err
	case err != nil:
		return fmt.Errorf("%w (first error: %w)", err, *met)
	case t.Note == nil:
		return *met
	default:
		t.Note("a relay met an error and went on: " + (*met).Error())
		return nil
	}
}

// beside calls f while n tasks run, and then closes their channel stop. The first error ends all calls.
func beside(ctx context.Context, f func(context.Context) error, n int, task func(ctx context.Context, i int, stop <-chan struct{}) error) error {
	stop := make(chan struct{})
	return Together(ctx, n+1, func(ctx context.Context, i int) error {
		if i < n {
			return task(ctx, i, stop)
		}
		defer close(stop)
		return f(ctx)
	})
}

// closed reports whether stop is closed.
func closed(stop <-chan struct{}) bool {
	select {
	case <-stop:
		return true
	default:
		return false
	}
}

// Together calls do n times concurrently, and waits. The first error ends the other calls.
func Together(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() {
			if err := do(ctx, i); err != nil {
				cancel(err)
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}
