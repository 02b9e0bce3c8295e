package conformance

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// trial is one run of a scenario, with its tables, broker, relays and history. Only the scenario's goroutine may call
// methods that can end it, such as fail, must and await. The methods error, breach and note are safe in any goroutine.
type trial struct {
	// ctx ends at the scenario's deadline, or when giveUp or endWork is called.
	ctx    context.Context //nolint:containedctx // of this run
	cancel context.CancelCauseFunc
	// endWork ends ctx, and so the calls and transactions that are still open. It does not affect the verdict.
	endWork context.CancelFunc
	// rand is the source of all random choices of the scenario's goroutine.
	rand *rand.Rand
	// box is the outbox over the scenario's own tables. db is its pool, which connects as the tables' owner.
	box *outbox.Outbox
	db  *sql.DB
	// producer, operator and consumer use restricted roles. The consumer may also enqueue.
	producer, operator *outbox.Outbox
	consumer           *sql.DB
	// broker records what is published, and can be told to misbehave.
	broker *broker

	// run holds the findings, notes and clean-ups.
	run    *scenario.Trial
	name   string
	target *Target
	tables dialect.Tables
	// withRoutines is set if the scenario calls the routines.
	withRoutines bool
	shareTx      bool
	// settingUp is set until the scenario's tables are ready.
	settingUp bool

	// advanced counts progress. controlTable receives the control writes, which show that the server
	// works; see watch.go.
	advanced     atomic.Int64
	controlTable string
	controlRows  int
	// disturbed is the first unexpected connection error of a background relay or producer. Such
	// errors are expected if the scenario stops the server, and in the pools of proxiedDBs.
	disturbed   atomic.Pointer[string]
	stopsServer bool
	proxiedDBs  sync.Map
	// mayHaveLost is set once the scenario has stopped a server whose commits are not durable, unless it had failed before.
	mayHaveLost atomic.Bool

	mu       sync.Mutex
	doing    string
	onStops  []func()
	relays   []stopper
	wrote    []written
	revision map[string]int64
	serial   int
	dropped  map[string]bool // tables, named as the engine quotes them
	// left is set if some tables may remain after the scenario.
	left bool
	// omitted holds the parts of the promise that went untested.
	omitted []omission
	// firstMissing is the index in wrote at which allPublished resumes. All earlier messages are published.
	firstMissing int
}

// stopper is a relay of the scenario, in this process or in a child process.
type stopper interface{ stop() }

const defaultOwnLane = 8

// try runs the scenario. It returns the result's status, reason, observations and notes.
func try(ctx context.Context, target *Target, s *Scenario) Result {
	timeout := target.Timeout
	if s.Soak {
		timeout += target.Soak
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	own, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	work, endWork := context.WithCancel(own)
	defer endWork()
	t := &trial{
		ctx: work, cancel: giveUp, endWork: endWork, name: s.Name, target: target, broker: newBroker(),
		run:      &scenario.Trial{Interrupted: func() bool { return own.Err() != nil }},
		rand:     scenario.Rand(target.Seed, s.Name),
		revision: make(map[string]int64),
		dropped:  make(map[string]bool),

		stopsServer: s.Soak || slices.Contains(s.Needs, Restart) || slices.Contains(s.Needs, Crash),
	}
	t.phase(ctx.Done(), defaultPatience, func() { //nolint:contextcheck // clean-ups outlive the deadline on purpose
		t.settingUp = true
		t.setUp(s)
		t.settingUp = false
		s.run(t)
	})
	t.phase(ctx.Done(), defaultPatience, t.stopAll)
	t.phase(ctx.Done(), 5*defaultPatience, t.run.RunCleanups)
	t.mu.Lock()
	defer t.mu.Unlock()
	found := t.run.Result()
	res := Result{Status: Passed, Got: found.Got, Notes: found.Notes}
	var why undecidedError
	var skip omission
	switch {
	case res.Got != "" && t.mayHaveLost.Load():
		res.Status, res.Got = Inconclusive, ""
		res.Reason = "the server may have lost commits when it stopped, as the warning says; make them durable and try again: " + found.Got
		res.Remedies = []string{"make commits durable"}
	case res.Got != "":
		res.Status = Failed
	case errors.As(context.Cause(own), &skip):
		res = skipped(skip)
		res.Notes = found.Notes
	case errors.As(context.Cause(own), &why):
		res.Status, res.Reason = Inconclusive, string(why)
		res.Remedies = []string{"run again on an idle server with free connections"}
	case ctx.Err() != nil:
		res.TimedOut = true
		res.Status, res.Reason = Inconclusive, fmt.Sprintf("its time (%v) ran out while it %s", timeout, cmp.Or(t.doing, "was running"))
		res.Remedies = []string{toWaitLonger}
	default:
		res.explain(t.omitted)
	}
	if t.left {
		text := fmt.Sprintf("tables named %s_… may be left", target.Prefix)
		if res.Status == Failed {
			res.Got += "\n" + text
		} else {
			res.Reason += "; " + text
			res.NotApplicable = false
			res.Remedies = append(res.Remedies, "drop the tables that are left, and run again")
		}
	}
	return res
}

// phase runs f in its own goroutine and waits for it. Once expired is closed it waits only for grace, so that
// a call that ignores its context does not prevent the next phase.
func (t *trial) phase(expired <-chan struct{}, grace time.Duration, f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer t.run.Recover()
		f()
	}()
	select {
	case <-done:
		return
	case <-expired:
	}
	select {
	case <-done:
	case <-time.After(grace):
		t.leave()
	}
}

// tablesOf names tables by the target's schema and prefix.
func tablesOf(target *Target, suffix string) dialect.Tables {
	return dialect.Tables{Schema: target.Schema, Prefix: target.Prefix + "_" + suffix, Lanes: defaultOwnLane}
}

// setUp makes the scenario's own tables.
func (t *trial) setUp(s *Scenario) {
	// The suffix ignores the seed, so that a rerun avoids the tables of a run that crashed.
	suffix := fmt.Sprintf("%08x", rand.Uint32())
	tables := tablesOf(t.target, suffix)
	if t.target.Place != nil {
		own := *t.target
		remove, err := t.target.Place(t.ctx, &own, suffix)
		t.must(err, "make a place for the tables")
		t.onCleanup(func() { // runs last, after the tables are dropped and all pools closed
			if err := remove(context.WithoutCancel(t.ctx)); err != nil {
				t.error("remove the place of the tables: %v", err)
			}
		})
		t.target = &own
		tables = dialect.Tables{Schema: own.Schema, Prefix: own.Prefix}
	}
	t.onCleanup(t.dropControlTable)
	db := t.open()
	tables.Lanes = cmp.Or(s.lanes, defaultOwnLane)
	t.tables = tables
	t.use(db)
	t.migrate(t.box)
	t.shareTx = s.shareTx
	t.withRoutines = s.routines || slices.Contains(s.Needs, Routines)
	if t.withRoutines {
		t.installRoutines()
	}
	if t.target.As != nil {
		t.producer = t.newBox(t.as(&t.tables, Producer), t.target.Dialect)
		t.operator = t.newBox(t.as(&t.tables, Operator), t.target.Dialect)
		t.consumer = t.as(&t.tables, Consumer, Producer)
		t.must(t.producer.Check(t.ctx), "check the tables as a producer")
		t.must(t.operator.Check(t.ctx), "check the tables as an operator")
	}
}

// use makes all roles use db.
func (t *trial) use(db *sql.DB) {
	t.db, t.consumer = db, db
	t.box = t.newBox(db, t.target.Dialect)
	t.producer, t.operator = t.box, t.box
}

// as returns a new pool limited to the roles' privileges, if the target supports roles.
func (t *trial) as(tables *dialect.Tables, roles ...Role) *sql.DB {
	if t.target.As == nil {
		return t.open()
	}
	db, err := t.target.As(t.ctx, *tables, roles...)
	t.must(err, "open as %v", roles)
	return t.adopt(db)
}

// onStop registers f to run before the relays are stopped at the end.
func (t *trial) onStop(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onStops = append(t.onStops, f)
}

// stopAll ends what still runs in the background. It precedes the clean-ups.
func (t *trial) stopAll() {
	t.mu.Lock()
	onStops := t.onStops
	t.mu.Unlock()
	for _, f := range onStops {
		f()
	}
	t.stopRelays()
}

// stopRelays stops every relay that still runs, and waits for them.
func (t *trial) stopRelays() {
	t.mu.Lock()
	relays := t.relays
	t.relays = nil
	t.mu.Unlock()
	var all sync.WaitGroup
	for _, r := range relays {
		all.Go(r.stop)
	}
	all.Wait()
}

// fail ends the scenario: the promise is broken, or the scenario cannot go on.
func (t *trial) fail(format string, args ...any) {
	t.error(format, args...)
	runtime.Goexit()
}

// error records a broken promise and continues. The scenario becomes inconclusive instead if an
// argument is an [unserved] error or the server's error in the set-up, or if a background connection has failed before.
func (t *trial) error(format string, args ...any) {
	for _, arg := range args {
		if err, ok := arg.(error); ok && !t.run.Interrupted() && (unserved(t.target.Dialect, err) || t.settingUp && fromServer(err)) {
			t.giveUp(format, args...)
			return
		}
	}
	if why := t.disturbed.Load(); why != nil && !t.run.Interrupted() {
		t.giveUp("%s, after this error: %s", fmt.Sprintf(format, args...), *why)
		return
	}
	t.breach(format, args...)
}

// breach records a broken promise and continues. Call it instead of error for a failure that a lost
// connection cannot explain. After the deadline or giveUp, it only adds a note.
func (t *trial) breach(format string, args ...any) { t.run.Errorf(format, args...) }

// note adds a measurement or a count to the result.
func (t *trial) note(format string, args ...any) { t.run.Notef(format, args...) }

// onCleanup registers f to run after the scenario, in last-in, first-out order.
func (t *trial) onCleanup(f func()) { t.run.Cleanup(f) }

// inconclusive ends the scenario without a verdict, unless it has already failed.
func (t *trial) inconclusive(format string, args ...any) {
	t.giveUp(format, args...)
	runtime.Goexit()
}

// must ends the scenario on an error.
func (t *trial) must(err error, doing string, args ...any) {
	if err != nil {
		t.fail("%s: %v", fmt.Sprintf(doing, args...), err)
	}
}

// expect checks a count.
func (t *trial) expect(what string, got, want int) {
	if got != want {
		t.error("%s: got %d, want %d", what, got, want)
	}
}

// do records the current step, for the timeout message.
func (t *trial) do(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.doing = fmt.Sprintf(format, args...)
}

// progress reports a long scenario's progress.
func (t *trial) progress(format string, args ...any) {
	if t.target.progress != nil {
		t.target.progress(t.name, fmt.Sprintf(format, args...))
	}
}

// together calls f(0) to f(n-1) at the same moment, and waits for the calls.
func together(n int, f func(i int)) {
	var all sync.WaitGroup
	start := make(chan struct{})
	for i := range n {
		all.Go(func() {
			<-start
			f(i)
		})
	}
	close(start)
	all.Wait()
}

// small shrinks loads further, for the race detector and the suite's own tests.
var small = race.Enabled

// size returns the size of a load: normally the argument full, in a short run the argument short,
// and even less if loads are small.
func (t *trial) size(full, short int) int {
	switch {
	case small || t.target.small:
		return (short + 3) / 4
	case t.target.Short:
		return short
	default:
		return full
	}
}

// open returns a new pool to the server, closed after the scenario.
func (t *trial) open() *sql.DB {
	db, err := t.target.Open(t.ctx)
	t.must(err, "open")
	return t.adopt(db)
}

// poolSize limits each pool, so parallel scenarios do not exhaust the server's connections.
const poolSize = 5

// adopt limits a pool, and closes it after the scenario.
func (t *trial) adopt(db *sql.DB) *sql.DB {
	db.SetMaxOpenConns(poolSize)
	db.SetMaxIdleConns(poolSize)
	t.onCleanup(func() { _ = db.Close() })
	return db
}

// newBox returns an outbox over the scenario's tables.
func (t *trial) newBox(db *sql.DB, d dialect.Dialect) *outbox.Outbox {
	return t.boxOf(&t.tables, db, d)
}

// boxOf is newBox over other tables.
func (t *trial) boxOf(tables *dialect.Tables, db *sql.DB, d dialect.Dialect) *outbox.Outbox {
	box, err := outbox.New(db, d, configOf(*tables))
	t.must(err, "new outbox")
	return box
}

// configOf returns the settings for the tables. The outbox logs no warnings, because the run has named them at its start.
func configOf(t dialect.Tables) outbox.Config {
	return outbox.Config{Schema: t.Schema, Prefix: t.Prefix, Lanes: t.Lanes, Logger: silent}
}

// store returns the engine bound to the scenario's tables.
func (t *trial) store() dialect.Store { return t.box.Store() }
