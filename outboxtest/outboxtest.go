// Package outboxtest helps applications test the messages that they enqueue and handle.
//
// [New] creates an outbox on a temporary embedded database, so tests need no server.
// [Publisher] is a fake broker that records messages and can fail or lose
// acknowledgements. [Drain] runs a relay until it has published all it can.
//
//	o := outboxtest.New(t, outbox.Config{})
//	// ... the service under test enqueues through o ...
//	var broker outboxtest.Publisher
//	if err := outboxtest.Drain(ctx, o, &broker); err != nil {
//		t.Fatal(err)
//	}
//	if got := broker.ByKey("order-1"); len(got) != 2 { ... }
//
// [Deliver] runs a consumer's handlers without a broker. With [New], their SQL must run on that database.
//
//	billing := outboxtest.NewConsumer(t, o, consumer.Config{Name: "billing"})
//	// ... create tables in o.DB(), and add the handlers, which enqueue in o ...
//	m, err := OrderPlaced.Message("order-1", Order{Cents: 100})
//	err = outboxtest.Deliver(ctx, billing, m)
//	followUps := outboxtest.Published(t, o)
//
// To test on another database, create the outbox yourself. All else works on any engine.
package outboxtest

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/engine"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// New returns a migrated outbox on a new SQLite database that is removed when the test
// ends. Create the application's tables in [outbox.Outbox.DB]. Tests that call New
// share nothing and may run in parallel. An error fails the test.
//
// The database is a temporary file. An in-memory one has a single connection, so a
// query outside an open transaction would block forever.
func New(tb testing.TB, cfg outbox.Config) *outbox.Outbox {
	tb.Helper()
	db, err := sqlite.Open(filepath.Join(tb.TempDir(), "outbox.db"))
	if err != nil {
		tb.Fatalf("outboxtest: %v", err)
	}
	tb.Cleanup(func() {
		if err := db.Close(); err != nil {
			tb.Errorf("outboxtest: close: %v", err)
		}
	})
	o, err := outbox.New(db, sqlite.New(), cfg)
	if err != nil {
		tb.Fatalf("outboxtest: %v", err)
	}
	if _, err := o.Migrate(tb.Context()); err != nil {
		tb.Fatalf("outboxtest: %v", err)
	}
	return o
}

// Drain runs a relay until every ready or due message is published or dead. It retries
// failures immediately. Delayed, dead and held messages stay parked; see
// [outbox.Outbox.Parked]. To publish delayed messages without waiting, requeue them
// first:
//
//	o.Requeue(ctx, outbox.Filter{States: []string{outbox.Scheduled}}, 0)
//
// A publisher that stays unavailable keeps Drain waiting, so give ctx a timeout.
// Drain returns the context's error when that ends, and an error when the database
// is not ready. For other settings, make a relay with relay.Config.UntilEmpty.
func Drain(ctx context.Context, o *outbox.Outbox, p relay.Publisher) error {
	erred := lastError{stopped: ctx.Err}
	r := relay.Config{
		PollMin: time.Millisecond, PollMax: 10 * time.Millisecond,
		RetryMin: time.Millisecond, RetryMax: time.Millisecond,
		BreakerMin: time.Millisecond, BreakerMax: 10 * time.Millisecond,
		UntilEmpty: true, Observer: &erred, TakeOver: consumerOf(ctx, o),
		Heartbeat: relay.NoHeartbeat, // so the takeover does not wait for the consumer to stop
	}
	for {
		run, err := relay.New(o, p, r)
		if err != nil {
			return fmt.Errorf("drain: %w", err)
		}
		if err := run.Run(ctx); err != nil {
			return fmt.Errorf("drain: %w", err)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("drain: %w%s", context.Cause(ctx), erred.text())
		}
		// Some retries may not be due yet, especially those delayed by another relay.
		retry := outbox.Filter{All: true, States: []string{outbox.Retry}}
		waiting, err := o.Parked(ctx, retry, 0, 1)
		if err != nil {
			return fmt.Errorf("drain: %w", err)
		}
		if len(waiting) == 0 {
			return nil
		}
		if _, err := o.Requeue(ctx, retry, 0); err != nil {
			return fmt.Errorf("drain: %w", err)
		}
	}
}

// consumerOf returns the name of the consumer that has served o, if any. A test may read its outbox all the same.
func consumerOf(ctx context.Context, o *outbox.Outbox) string {
	if o == nil {
		return ""
	}
	state, _ := control.Read(ctx, engine.Of(o).Table, o.DB()) // the relay reports what is wrong with the database
	return state.Handlers.Consumer
}

// lastError remembers the last error of the relay's database, or of a publisher that is unavailable.
type lastError struct {
	stopped func() error // errors after a stop are only its result

	mu   sync.Mutex
	last string
}

// Observe implements [relay.Observer].
func (l *lastError) Observe(e relay.Event) {
	switch e := e.(type) {
	case relay.Erred:
		l.set(e.Op, e.Err)
	case relay.BreakerOpened:
		l.set("publish", e.Err)
	}
}

func (l *lastError) set(op string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped() == nil {
		l.last = fmt.Sprintf(" (last error of the relay: %s: %v)", op, err)
	}
}

func (l *lastError) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}
