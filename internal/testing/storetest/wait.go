package storetest

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// Await waits until done reports true. It checks no more often than the engine allows.
func (f *Fixture) Await(what string, done func() bool) {
	f.Helper()
	await.True(f, what, func() bool {
		if done() {
			return true
		}
		select {
		case <-f.stop:
			return true
		case <-time.After(f.Engine.PollEvery):
			return false
		}
	})
}

// A call is a function that runs in its own goroutine.
type call struct {
	done chan struct{}
	ok   bool
	err  error
}

// start runs do in a goroutine. The test's cleanup waits for it.
func (f *Fixture) start(do func() (bool, error)) *call {
	c := &call{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.ok, c.err = do()
	}()
	f.Cleanup(func() { <-c.done })
	return c
}

// errorOf waits for a call and returns its error.
func (f *Fixture) errorOf(c *call) error {
	f.Helper()
	select {
	case <-c.done:
	case <-time.After(await.Patience):
		f.Fatalf("the call has not returned after %v", await.Patience)
	}
	return c.err
}

// result waits for a call and requires it to have no error.
func (f *Fixture) result(c *call) bool {
	f.Helper()
	f.OK(f.errorOf(c))
	return c.ok
}

// winners runs n calls of do at once, and counts those that return true.
func (f *Fixture) winners(n int, do func() (bool, error)) (won int) {
	f.Helper()
	var calls []*call
	for range n {
		calls = append(calls, f.start(do))
	}
	for _, c := range calls {
		if f.result(c) {
			won++
		}
	}
	return won
}

// waits reports whether c waits for a lock of holder. It reports false if c returns first.
func (f *Fixture) waits(c *call, holder *sql.Tx) bool {
	f.Helper()
	g := *f
	g.stop = c.done
	time.Sleep(f.Engine.PollEvery) // the server may still show an earlier waiter
	f.Engine.AwaitWaiter(&g, holder)
	select {
	case <-c.done:
		f.OK(c.err)
		return false
	default:
		return true
	}
}

// passes returns the result of do, which must return while holder keeps its locks.
func (f *Fixture) passes(holder *sql.Tx, do func() (bool, error)) bool {
	f.Helper()
	c := f.start(do)
	// Some engines count lock waits for the whole server, so check for a wait only in a mutation run,
	// which has its own server.
	if f.change != nil && f.waits(c, holder) {
		f.Fatal("the call waits for a lock, want it to return without waiting")
	}
	return f.result(c)
}

// insist returns a function that repeats do after each conflict, as a relay does.
func (f *Fixture) insist(do func() (bool, error)) func() (bool, error) {
	ctx := f.Context()
	return func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, await.Patience)
		defer cancel()
		for {
			if ok, err := do(); err == nil || f.Engine.Dialect.Classify(err) != dialect.Conflict || ctx.Err() != nil {
				return ok, err
			}
		}
	}
}

// Deadline returns a context with ctx's values whose deadline passes when expire is called.
func Deadline(ctx context.Context) (_ context.Context, expire func()) {
	d := deadline{context.WithoutCancel(ctx), make(chan struct{})}
	return d, func() { close(d.done) }
}

type deadline struct {
	context.Context //nolint:containedctx // it is a context
	done            chan struct{}
}

func (d deadline) Done() <-chan struct{} { return d.done }

func (d deadline) Err() error {
	select {
	case <-d.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
