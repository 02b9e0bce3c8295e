package storetest

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// patience bounds a hang.
const patience = 3 * time.Minute

// Await waits until done returns true.
func (f *Fixture) Await(what string, done func() bool) {
	f.Helper()
	for deadline := time.Now().Add(patience); !done(); {
		if time.Now().After(deadline) {
			f.Fatalf("timed out waiting for: %s", what)
		}
		select {
		case <-f.needless:
			return
		case <-time.After(max(f.Engine.PollEvery, 2*time.Millisecond)):
		}
	}
}

// A call runs beside the test.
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

// result waits for a call and requires it to have no error.
func (f *Fixture) result(c *call) bool {
	f.Helper()
	select {
	case <-c.done:
	case <-time.After(patience):
		f.Fatal("the call does not return")
	}
	f.OK(c.err)
	return c.ok
}

// waits reports whether c waits for a lock of holder before it returns.
func (f *Fixture) waits(c *call, holder *sql.Tx) bool {
	f.Helper()
	g := *f
	g.needless = c.done
	time.Sleep(f.Engine.PollEvery) // or the server may still show the last waiter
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
	// Some engines count the waiters of the whole server. Only mutants have it to themselves.
	if f.change != nil && f.waits(c, holder) {
		f.Fatal("the call waits for a lock")
	}
	return f.result(c)
}

// insist repeats do while a lock timeout ends it, as a relay does.
func (f *Fixture) insist(do func() (bool, error)) func() (bool, error) {
	ctx := f.Context()
	return func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		for {
			if ok, err := do(); err == nil || f.Engine.Dialect.Classify(err) != dialect.Conflict || ctx.Err() != nil {
				return ok, err
			}
		}
	}
}
