package sourcetest

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/receive"
)

var (
	errDatabase = errors.New("the database fails on purpose")
	notInName   = regexp.MustCompile(`\W`)
)

// A behavior is what the database does before it stores a batch. An error fails the call of Store.
type behavior func(ctx context.Context, batch []receive.Delivery, events []*event) error

// instance runs a source as a receiver does.
type instance struct {
	t      *trial
	memory *memory
	keeper *keeper
	name   string
	source receive.Source
	stop   func() // ends the context and waits for Receive
	// hasStart reports whether the source comes from StartingAt.
	hasStart bool

	mu       sync.Mutex
	behavior behavior
	seen     seen
}

// seen is what an instance has done so far.
type seen struct {
	returns  int   // of Receive
	err      error // the last one from Receive
	inStore  int   // the deliveries in calls of Store that have not returned
	largest  int   // batch
	reports  int   // calls of Waiting
	waiting  int64 // the last report
	advanced bool  // a batch has come with moves
}

// consumer returns the consumer's name.
func (t *trial) consumer() string { return notInName.ReplaceAllString(t.topic, "-") }

// start starts an instance that reaches the broker through x. Both arguments may be nil.
func (t *trial) start(x *proxy.Proxy, b behavior) *instance {
	in := &instance{t: t, memory: t.memory, keeper: newKeeper(t.memory), name: fmt.Sprintf("instance %d", len(t.instances)+1), behavior: b}
	var err error
	if x == nil {
		in.source, err = t.target.New(t.Ctx, t.topic)
	} else {
		in.source, err = t.target.Network.New(t.Ctx, x.Addr(), t.topic)
	}
	t.Must(err, "make a source")
	if t.decorated {
		in.source = decorator{in.source}
	}
	if starter, ok := receive.As[receive.Starter](in.source); ok && !t.from.IsZero() {
		in.source, in.hasStart = starter.StartingAt(t.from), true
	}
	ctx, cancel := context.WithCancel(t.Ctx)
	in.memory.with(func() { in.memory.instances++ })
	var running sync.WaitGroup
	running.Go(func() {
		defer t.Recover()
		for more := true; more; more = backoff.Sleep(ctx, 2*rig.RetryEvery) {
			in.receive(ctx)
		}
	})
	in.stop = sync.OnceFunc(func() {
		cancel()
		t.Returns("Receive, whose context had ended,", running.Wait)
		in.memory.with(func() { in.memory.instances-- })
	})
	t.Cleanup(in.stop)
	t.instances = append(t.instances, in)
	return in
}

func (in *instance) receive(ctx context.Context) {
	s := &sink{memory: in.memory, in: in}
	var checked, reportedStart atomic.Bool
	ctx = passthrough.OnStart(ctx, func() { reportedStart.Store(true) })
	ctx = passthrough.WithSinkCheck(ctx, func(any) { checked.Store(true) })
	err := in.source.Receive(position.WithKeeper(ctx, in.keeper), s)
	in.t.KeepsSecret(err)
	if checksSink(in.source) && !checked.Load() {
		in.t.Errorf("Receive did not call passthrough.CheckSink")
	}
	if checksSink(in.source) && reportedStart.Load() != in.hasStart {
		in.t.Errorf("Receive must call passthrough.ReportStart if, and only if, the source has a start")
	}
	in.note(func(seen *seen) {
		s.ended, seen.err = true, err
		seen.returns++
	})
	if errors.Is(err, position.ErrElsewhere) && ctx.Err() == nil {
		in.t.Errorf("Receive returned because a position was elsewhere, instead of reading from there")
	}
	if err == nil && ctx.Err() == nil {
		in.t.Errorf("Receive returned nil before its context ended")
	}
}

// checksSink reports whether a source is built in and reports losses. Only such a source can and must call [passthrough.CheckSink].
func checksSink(source receive.Source) bool {
	folder, name := path.Split(reflect.Indirect(reflect.ValueOf(source)).Type().PkgPath())
	ours, _ := path.Split(reflect.TypeFor[instance]().PkgPath())
	isFixture := name == "sourcetest" || strings.HasSuffix(name, "_test")
	return folder == ours && !isFixture && name != "webhook"
}

func (in *instance) note(f func(*seen)) {
	in.mu.Lock()
	defer in.mu.Unlock()
	f(&in.seen)
}

func (in *instance) now() seen {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.seen
}

func (in *instance) behave(b behavior) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.behavior = b
}

func (in *instance) history() string {
	s := in.now()
	return fmt.Sprintf("%s: Receive has returned %d times, last with: %v", in.name, s.returns, s.err)
}

func (in *instance) awaitConnected() {
	in.t.await(in.name+" to call Waiting", func() bool { return in.now().reports > 0 })
}

func (in *instance) awaitHolding() {
	in.t.await(in.name+" to call Store", func() bool { return in.now().inStore > 0 })
}

// blocked returns a behavior that waits until release is called, as at a full backlog.
func blocked() (b behavior, release func()) {
	released := make(chan struct{})
	return func(ctx context.Context, _ []receive.Delivery, _ []*event) error {
		select {
		case <-released:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}, sync.OnceFunc(func() { close(released) })
}

// slow is a database that needs a moment for each batch.
func slow(ctx context.Context, _ []receive.Delivery, _ []*event) error {
	backoff.Sleep(ctx, rig.PollEvery)
	return ctx.Err()
}

// decorator is a user's wrapper of a source.
type decorator struct{ receive.Source }

func (d decorator) Unwrap() receive.Source { return d.Source }
