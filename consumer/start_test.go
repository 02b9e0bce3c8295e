package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// absent is a dialect whose next inspections find the connection closed.
type (
	absent struct {
		dialect.Dialect
		failures *atomic.Int64
	}
	absentStore struct {
		dialect.Store
		failures *atomic.Int64
	}
)

func (a absent) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := a.Dialect.Bind(tables)
	return absentStore{store, a.failures}, err
}

func (a absentStore) Inspect(ctx context.Context, db dialect.DB) (dialect.Inspection, error) {
	if a.failures.Add(-1) >= 0 {
		return dialect.Inspection{}, sql.ErrConnDone
	}
	return a.Store.Inspect(ctx, db)
}

// idle is a source without messages.
type idle struct{ asked atomic.Bool }

func (*idle) String() string { return "nothing" }

func (s *idle) Receive(ctx context.Context, _ receive.Sink) error {
	s.asked.Store(true)
	<-ctx.Done()
	return nil
}

// One setting makes Open, the relay and the receiver wait.
func TestWaitForDatabase(t *testing.T) {
	open := func(path string) *sql.DB {
		db, err := sqlite.Open(filepath.Join(t.TempDir(), path))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	db, d, source := open("billing.db"), absent{sqlite.New(), new(atomic.Int64)}, &idle{}
	cfg := consumer.Config{Name: "billing", Source: source, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	d.failures.Store(3)
	if _, err := consumer.Open(t.Context(), db, d, cfg); !errors.Is(err, sql.ErrConnDone) {
		t.Fatalf("by default, Open returned %v, want the first failure", err)
	}
	var started atomic.Bool
	cfg.Relay = relay.Config{WaitForDatabase: true, Observer: relay.ObserverFunc(func(e relay.Event) {
		if _, ok := e.(relay.Started); ok {
			started.Store(true)
		}
	})}
	c, err := consumer.Open(t.Context(), db, d, cfg)
	if err != nil {
		t.Fatal(err)
	}

	consumer.Handle(c, stepped, func(context.Context, *sql.Tx, int64) error { return nil })
	d.failures.Store(6)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	await.True(t, "the relay and the receiver to start", func() bool { return len(ended) > 0 || started.Load() && source.asked.Load() })
	stop()
	if err := <-ended; err != nil {
		t.Errorf("Run returned %v, want it to wait", err)
	}

	ctx, stop = context.WithTimeout(t.Context(), await.Patience)
	defer stop()
	if _, err := consumer.Open(ctx, open("no/such/folder.db"), sqlite.New(), cfg); !errors.As(err, new(*outbox.Error)) || ctx.Err() != nil {
		t.Errorf("with a wrong path, Open returned %v (context: %v), want the database's error without a wait", err, ctx.Err())
	}
}
