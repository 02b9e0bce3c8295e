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
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// This file tells a slow scenario from a broken promise. A wait fails only when the scenario
// stands still while the server demonstrably works. Any other wait goes on until the scenario's
// deadline, which makes it inconclusive.

const (
	// poll is the shortest pause in await. The pause is longer after a slow condition.
	poll = 5 * time.Millisecond
	// controls is how many control writes must commit before a wait fails.
	controls = 10
)

// unserved reports whether err is a timeout, a lost connection, or the server's refusal for the
// moment. A busy server causes these, so they break no promise. Faults and cancellations that
// come from the suite do not count.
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

// classOf prefers the class that an outbox gave err, since a move has two engines.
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
// only ran out of its short lease does not count.
func disturbs(d dialect.Dialect, err error) bool {
	return unserved(d, err) && !errors.Is(err, context.DeadlineExceeded)
}

// disturb records a connection error of a background relay or producer. With the suite's long
// leases and pauses, a relay may not recover in time. From then on, only breach can fail the
// scenario; other findings make it inconclusive.
func (t *trial) disturb(why string) {
	if !t.stopsServer {
		t.disturbed.CompareAndSwap(nil, &why)
	}
}

// advance reports progress that the broker does not see.
func (t *trial) advance() { t.advanced.Add(1) }

// steps returns a count that grows while the scenario makes progress.
func (t *trial) steps() int64 { return t.advanced.Load() + t.broker.steps.Load() }

// await waits for cond. what completes the phrase "waited for". The scenario fails if it makes no
// progress for Target.Patience, and still none while the control writes commit.
func (t *trial) await(what string, cond func() bool) {
	t.do("waited for %s", what)
	var (
		steps   = t.steps()
		began   = time.Now()
		next    = began.Add(t.target.Patience) // of the next control write
		written int
	)
	for asked := began; !cond(); asked = time.Now() {
		pause := min(poll+10*time.Since(asked), 10*poll)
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
			next = time.Now().Add(controlPause)
		}
		if !backoff.Sleep(t.ctx, pause) {
			runtime.Goexit()
		}
	}
	t.do("went on after it had waited for %s", what)
}

// controlPause follows each control write. It gives relays time to catch up after a stall.
var controlPause = time.Second

// awaitCall awaits the return of a call that must not block. call runs in its own goroutine. If
// it ends the scenario, so does awaitCall.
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

// returns guesses whether a call is free of lock waits. It reports whether done is closed within
// the given number of pauses. A round trip to the server follows each, so a stall uses up only
// one. The answer may still be wrongly false, so that must not fail a scenario.
func (t *trial) returns(done <-chan struct{}, pauses int, pause time.Duration) bool {
	for range pauses {
		select {
		case <-done:
			return true
		case <-time.After(pause):
			_ = t.db.PingContext(t.ctx) // only its duration matters
		}
	}
	return false
}
