package conformance

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// This file distinguishes a slow scenario from a broken promise. A wait fails only if the scenario
// makes no progress while the server still commits "control writes" to a separate table. Any other
// wait continues until the scenario's deadline, which makes the scenario inconclusive.

const (
	// poll is the shortest delay in await. The delay is longer after a slow condition.
	poll = 5 * time.Millisecond
	// controls is how many control writes must commit before a wait fails.
	controls = 10
)

// unserved reports whether err is a timeout, a lost connection, or a temporary refusal by the server. A busy
// server causes these, so they break no promise. Faults and cancellations that come from the suite do not count.
func unserved(d dialect.Dialect, err error) bool {
	if _, own := errors.AsType[*injected](err); own || err == nil || errors.Is(err, context.Canceled) {
		return false
	}
	if timeout := interface{ Timeout() bool }(nil); errors.As(err, &timeout) && timeout.Timeout() {
		return true
	}
	class := classOf(d, err)
	return class == dialect.Transient || class == dialect.OutcomeUnknown
}

// fromServer reports whether err is a statement's failure, and not a refusal by the outbox. That breaks no
// promise while tables are set up, or while a program starts. Only at its start does Run return such an error.
func fromServer(err error) bool {
	e, ok := errors.AsType[*outbox.Error](err)
	return ok && !errors.Is(e.Err, outbox.ErrNotReady) && !errors.Is(err, context.Canceled)
}

// classOf returns the class of err. It prefers the class in an [outbox.Error], because during a move
// the error may come from an engine other than d.
func classOf(d dialect.Dialect, err error) dialect.Class {
	if e, ok := errors.AsType[*outbox.Error](err); ok {
		return e.Class
	}
	return d.Classify(err)
}

// undecidedError says why a scenario gave up.
type undecidedError string

// Error implements error.
func (e undecidedError) Error() string { return string(e) }

// giveUp ends t.ctx, which makes the scenario inconclusive unless it has already failed. It is
// safe in any goroutine.
func (t *trial) giveUp(format string, args ...any) {
	t.cancel(undecidedError(fmt.Sprintf(format, args...)))
}

// troubleOf returns the database error in a relay's event, or nil.
func troubleOf(e relay.Event) error {
	switch e := e.(type) {
	case relay.Erred:
		return e.Err
	case relay.SettleRetried:
		return e.Err
	}
	return nil
}

// disturbs reports whether err shows that the server refused or lost a connection. A call that
// merely timed out at the end of its short lease does not count.
func disturbs(d dialect.Dialect, err error) bool {
	return unserved(d, err) && !errors.Is(err, context.DeadlineExceeded)
}

// disturb records a connection error of a background relay or producer. With the suite's long leases
// and delays, a relay may not recover from one in time. So from then on only the method breach can
// fail the scenario; other failures make it inconclusive.
func (t *trial) disturb(why string) {
	if !t.stopsServer {
		t.disturbed.CompareAndSwap(nil, &why)
	}
}

// advance reports progress that the broker does not see.
func (t *trial) advance() { t.advanced.Add(1) }

// steps returns a count that grows while the scenario makes progress.
func (t *trial) steps() int64 { return t.advanced.Load() + t.broker.steps.Load() }

// await waits until cond returns true. The argument what completes the phrase "waited for". The scenario
// fails if it makes no progress for Target.Patience, and still makes none while the control writes commit.
func (t *trial) await(what string, cond func() bool) {
	t.do("waited for %s", what)
	var (
		steps   = t.steps()
		began   = time.Now()
		next    = began.Add(t.target.Patience) // the time of the next control write
		written int
	)
	for asked := began; !cond(); asked = time.Now() {
		delay := min(poll+10*time.Since(asked), 10*poll)
		switch now := t.steps(); {
		case now != steps:
			steps, next, written = now, time.Now().Add(t.target.Patience), 0
			t.do("waited for %s", what)
		case asked.Before(next):
		case t.disturbed.Load() != nil:
			t.fail("nothing moved for %v while it waited for %s", t.target.Patience, what)
		case written == controls:
			t.fail("waited in vain for %s: nothing moved for %v, nor while the server committed %d other writes",
				what, t.target.Patience, controls)
		default:
			if err := t.control(); err == nil {
				written++
			} else if t.ctx.Err() == nil {
				written = 0
				t.do("waited for %s, and the server took no other write (%v)", what, err)
			}
			next = time.Now().Add(controlDelay)
		}
		if !backoff.Sleep(t.ctx, delay) {
			runtime.Goexit()
		}
	}
	t.do("went on after it had waited for %s", what)
}

// controlDelay is the delay after each control write. It gives relays time to catch up after a stall.
var controlDelay = time.Second

// awaitCall runs call in its own goroutine and waits for it, as await does. If call ends the
// scenario, so does awaitCall.
func (t *trial) awaitCall(what string, call func()) {
	done, returned := make(chan struct{}), false
	go func() {
		defer close(done)
		defer t.run.Recover()
		call()
		returned = true
	}()
	t.await(what, func() bool { return closed(done) })
	if !returned {
		runtime.Goexit()
	}
}

// closed reports whether c is closed.
func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// control commits a row to a table that nothing else uses, on a connection of its own.
func (t *trial) control() error {
	db, err := t.target.Open(t.ctx)
	if err != nil {
		return err
	}
	defer db.Close()
	if t.controlTable == "" {
		if err := t.createControlTable(db); err != nil {
			return err
		}
	}
	t.controlRows++
	_, err = db.ExecContext(t.ctx, fmt.Sprintf("INSERT INTO %s (n) VALUES (%d)", t.controlTable, t.controlRows))
	return err
}

// createControlTable creates the table next to the scenario's own.
func (t *trial) createControlTable(db *sql.DB) error {
	before, _, after := t.metaTable()
	name := before + "_ctrl" + after
	// A canceled statement may still create the table.
	if _, err := db.ExecContext(context.WithoutCancel(t.ctx), "CREATE TABLE "+name+" (n INT PRIMARY KEY)"); err != nil {
		return err
	}
	t.controlTable = name
	return nil
}

// dropControlTable drops the table, if there is one.
func (t *trial) dropControlTable() {
	if t.controlTable == "" {
		return
	}
	db, err := t.target.Open(context.WithoutCancel(t.ctx))
	if err != nil {
		t.leave()
		t.error("drop table %s: %v", t.controlTable, err)
		return
	}
	defer db.Close()
	t.dropTable(db, t.controlTable, new(dropRetries))
}

// returns reports whether done is closed within the given number of delays, to guess whether a call is
// waiting for a lock. It pings the server after each delay, so a stalled server uses up only one delay.
// It may still return false for a call that is not blocked, so a false result must not fail a scenario.
func (t *trial) returns(done <-chan struct{}, delays int, delay time.Duration) bool {
	for range delays {
		select {
		case <-done:
			return true
		case <-time.After(delay):
			_ = t.db.PingContext(t.ctx) // the ping only waits for the server; its result is irrelevant
		}
	}
	return false
}
