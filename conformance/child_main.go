package conformance

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/relay"
)

// Reopen opens, in a child process, the database that Target.Source names.
type Reopen func(source string) (dialect.Dialect, *sql.DB, error)

// envChild is the environment variable that marks a process as a child of the suite.
const envChild = "OUTBOX_CONFORMANCE_CHILD"

// exitUnserved is the exit code of a child process that ends on an [unserved] error, or on [errNoStart].
const exitUnserved = 75

// errNoStart means that the server has kept a child's relay or consumer from starting.
var errNoStart = errors.New("start")

// ofRun marks an error of a program's Run that comes from the server.
func ofRun(err error) error {
	if fromServer(err) {
		return fmt.Errorf("%w: %w", errNoStart, err)
	}
	return err
}

// childReady records that the program calls Child. Without that call, a child process would run the
// program's normal main.
var childReady atomic.Bool

// Child returns at once, unless the suite started this process. In that case it does the
// suite's work, such as running a relay, and exits. A program that sets Target.Source must
// call it first, in TestMain or main.
func Child(reopen Reopen) {
	if os.Getenv(envChild) == "" {
		childReady.Store(true)
		return
	}
	var engine dialect.Dialect
	err := childMain(os.Stdin, os.Stdout, func(source string) (dialect.Dialect, *sql.DB, error) {
		d, db, err := reopen(source)
		if engine == nil {
			engine = d
		}
		return d, db, err
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "conformance child:", err)
		if errors.Is(err, errNoStart) || engine != nil && unserved(engine, err) {
			os.Exit(exitUnserved)
		}
		os.Exit(1)
	}
	os.Exit(0)
}

// childMain reads what the child process is to do, and does it.
func childMain(stdin io.Reader, stdout io.Writer, reopen Reopen) error {
	in := json.NewDecoder(bufio.NewReader(stdin))
	var spec childSpec
	if err := in.Decode(&spec); err != nil {
		return fmt.Errorf("read what to do: %w", err)
	}
	d, db, err := reopen(spec.Source)
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(5)
	db.SetMaxIdleConns(5)

	if spec.Move != nil {
		return moveAndWait(stdin, json.NewEncoder(stdout), d, db, spec, reopen)
	}
	if spec.CatchUp != nil {
		return catchUpAndWait(stdin, json.NewEncoder(stdout), d, db, spec)
	}
	if spec.Produce != nil {
		return produceAndDie(json.NewEncoder(stdout), d, db, spec)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &worker{dialect: d, out: json.NewEncoder(stdout), spec: spec, waiting: make(map[int]chan []childError), resumed: make(chan struct{})}
	go func() {
		// Exit when the parent does.
		if err := w.listen(in); err != nil {
			os.Exit(1)
		}
		cancel()
	}()

	if spec.Member != nil {
		w.send(fromChild{Up: true})
		return ofRun(subscribe(ctx, d, db, spec))
	}
	tapped := sqlhook.Open(db, sqlhook.Hooks{Before: w.beforeStatement, After: w.afterStatement})
	defer tapped.Close()
	tapped.SetMaxIdleConns(5)
	box, err := outbox.New(tapped, hooked(d, hooks{before: w.before, after: w.after, accepted: w.acceptedSoFar, inTx: spec.SlowSettles > 0}), configOf(spec.Tables))
	if err != nil {
		return err
	}
	spec.Config.Observer = relay.ObserverFunc(w.observe)
	r, err := relay.New(box, relay.PublisherFunc(w.publish), spec.Config)
	if err != nil {
		return err
	}
	w.send(fromChild{Up: true})
	return ofRun(r.Run(ctx))
}

// produceAndDie writes one transaction and kills the process. It returns only on an error.
func produceAndDie(out *json.Encoder, d dialect.Dialect, db *sql.DB, spec childSpec) error {
	box, err := outbox.New(db, d, configOf(spec.Tables))
	if err != nil {
		return err
	}
	if err := out.Encode(fromChild{Up: true}); err != nil {
		return err
	}
	tx, err := db.BeginTx(context.Background(), nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := box.Enqueue(context.Background(), tx, spec.Produce.Messages...); err != nil {
		return err
	}
	if spec.Produce.Commit {
		if err := tx.Commit(); err != nil {
			return err
		}
	}
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	if err := self.Kill(); err != nil {
		return err
	}
	select {} // wait for the signal
}

// worker is the child's side of the pipe.
type worker struct {
	dialect dialect.Dialect
	spec    childSpec
	ops     sync.RWMutex // read-locked by every operation of the store

	mu      sync.Mutex
	out     *json.Encoder
	calls   int
	waiting map[int]chan []childError
	stopped bool
	resumed chan struct{}
	once    sync.Once
	first   sync.Once // reports the first poll
	// accepted is the highest count in the broker's answers.
	accepted int
}

func (w *worker) acceptedSoFar() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.accepted
}

func (w *worker) send(line fromChild) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_ = w.out.Encode(line) // without a parent the process ends anyway
}

func (w *worker) listen(in *json.Decoder) error {
	for {
		var line toChild
		if err := in.Decode(&line); err != nil {
			if errors.Is(err, io.EOF) {
				return io.ErrUnexpectedEOF
			}
			return err
		}
		if line.Resume {
			w.once.Do(func() { close(w.resumed) })
			continue
		}
		w.mu.Lock()
		w.accepted = max(w.accepted, line.Accepted)
		answer := w.waiting[line.Call]
		delete(w.waiting, line.Call)
		w.mu.Unlock()
		if answer != nil {
			answer <- line.Errors
		}
	}
}

func (w *worker) publish(ctx context.Context, messages []relay.Message) []error {
	answer := make(chan []childError, 1)
	w.mu.Lock()
	w.calls++
	call := w.calls
	w.waiting[call] = answer
	w.mu.Unlock()
	w.send(fromChild{Call: call, Messages: messages})
	errs := make([]error, len(messages))
	select {
	case told := <-answer:
		for i, e := range told {
			if e.Text == "" {
				continue
			}
			errs[i] = errors.New(e.Text)
			if e.Permanent {
				errs[i] = relay.Permanent(errs[i])
			}
			if e.Unavailable {
				errs[i] = relay.Unavailable(errs[i])
			}
		}
	case <-ctx.Done():
		for i := range errs {
			errs[i] = context.Cause(ctx)
		}
	}
	if ctx.Err() != nil {
		w.send(fromChild{GaveUp: true, Messages: messages})
	}
	return errs
}

// at waits for the parent if p is the child's stop point. It waits only the first time.
func (w *worker) at(p point) {
	w.mu.Lock()
	if p != w.spec.StopAt || w.stopped {
		w.mu.Unlock()
		return
	}
	w.stopped = true
	w.mu.Unlock()
	if p != inSettle {
		// Wait for other database calls: a process paused in a write would block everyone on
		// a single-writer engine.
		w.ops.Lock()
		defer w.ops.Unlock()
	}
	w.send(fromChild{Stopped: p})
	<-w.resumed
}

func (w *worker) before(_ context.Context, o op) error {
	if o.name == "settle" && len(o.settlement.Published)+len(o.settlement.PublishedParked) > 0 {
		w.at(atPublished)
	}
	w.ops.RLock()
	return nil
}

func (w *worker) after(_ context.Context, o op, ok bool, err error) error {
	w.ops.RUnlock()
	switch settled := o.settled(ok, err); {
	case o.name == "claim" && ok && err == nil:
		w.at(atClaimed)
	case len(settled) > 0:
		w.at(atSettled)
		for _, part := range settled {
			w.send(fromChild{Lane: part.lane, Settled: &part.settlement, Accepted: o.accepted})
		}
	case o.past && err == nil:
		w.at(atReadPast)
	}
	return err
}

func (w *worker) beforeStatement(s sqlhook.Statement) error {
	if s.Kind == "commit" && opOf(s.Ctx) == "settle" {
		w.at(inSettle)
		if most := w.spec.SlowSettles; most > 0 && rand.N(3) == 0 {
			time.Sleep(rand.N(most))
		}
	}
	return nil
}

func (w *worker) afterStatement(s sqlhook.Statement, err error) error {
	if (s.Kind == "exec" || s.Kind == "query") && !s.InTx && opOf(s.Ctx) == "settle" {
		w.at(inSettle)
	}
	return err
}

func (w *worker) observe(e relay.Event) {
	line := fromChild{Event: eventName(e)}
	if err := troubleOf(e); disturbs(w.dialect, err) {
		line.Trouble = err.Error()
	}
	switch e := e.(type) {
	case relay.Polled:
		w.first.Do(func() { w.send(line) })
		return
	case relay.Attempted:
		return
	case relay.LeaseLost:
		line.Lane = e.Lane
	}
	w.send(line)
}
