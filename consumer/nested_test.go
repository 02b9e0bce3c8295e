package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

const nestedWords = " was called inside another transaction"

// A nest has the parts of a service that share a pool and a log. A second writer fails at once.
type nest struct {
	t          *testing.T
	log        strings.Builder
	logger     *slog.Logger
	box, other *outbox.Outbox
	inbox      *inbox.Inbox
}

func newNest(t *testing.T) *nest {
	t.Helper()
	n := &nest{t: t}
	n.logger = slog.New(slog.NewTextHandler(&n.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	db, err := sqlite.Open(filepath.Join(t.TempDir(), "shop.db") + "?_busy_timeout=1")
	n.must(err)
	t.Cleanup(func() { _ = db.Close() })
	n.box, err = outbox.New(db, sqlite.New(), outbox.Config{Logger: n.logger})
	n.must(err)
	n.other, err = outbox.New(db, sqlite.New(), outbox.Config{Logger: n.logger, Prefix: "other"})
	n.must(err)
	n.inbox, err = inbox.New(sqlite.New(), inbox.Config{Tries: 1})
	n.must(err)
	_, err = n.box.Migrate(t.Context())
	n.must(err)
	n.log.Reset()
	return n
}

func (n *nest) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *nest) wantWarnings(want int) {
	n.t.Helper()
	if got := strings.Count(n.log.String(), nestedWords); got != want {
		n.t.Errorf("got %d warnings, want %d:\n%s", got, want, &n.log)
	}
}

// place is a function that begins its own transaction.
func (n *nest) place(ctx context.Context) error {
	return n.box.InTx(ctx, nil, func(context.Context, *sql.Tx) error { return nil })
}

// handle passes messages to a new consumer, as one batch if there are several.
func (n *nest) handle(ctx context.Context, messages int, add func(*consumer.Consumer)) {
	c, err := consumer.New(n.box, consumer.Config{Name: "jobs", Logger: n.logger})
	n.must(err)
	add(c)
	var batch []relay.Message
	for range messages {
		batch = append(batch, relay.Message{Message: outbox.Message{ID: uuid.New(), Type: stepped.Type, Payload: []byte("1")}})
	}
	n.must(errors.Join(c.Publish(handling.WithCall(ctx, handling.Call{Batch: messages > 1}), batch)...))
}

// outers has each way to run a function in a transaction, which then commits.
var outers = map[string]func(*nest, context.Context, func(context.Context)){
	"InTx": func(n *nest, ctx context.Context, f func(context.Context)) {
		n.must(n.box.InTx(ctx, nil, func(ctx context.Context, _ *sql.Tx) error { f(ctx); return nil }))
	},
	"another outbox": func(n *nest, ctx context.Context, f func(context.Context)) {
		n.must(n.other.InTx(ctx, nil, func(ctx context.Context, _ *sql.Tx) error { f(ctx); return nil }))
	},
	"inbox": func(n *nest, ctx context.Context, f func(context.Context)) {
		_, err := n.inbox.Handle(ctx, n.box.DB(), "me", "outer", func(ctx context.Context, _ *sql.Tx) error { f(ctx); return nil })
		n.must(err)
	},
	"handler": func(n *nest, ctx context.Context, f func(context.Context)) {
		n.handle(ctx, 1, func(c *consumer.Consumer) {
			consumer.Handle(c, stepped, func(ctx context.Context, _ *sql.Tx, _ int64) error { f(ctx); return nil })
		})
	},
	"shared transaction": func(n *nest, ctx context.Context, f func(context.Context)) {
		n.handle(ctx, 2, func(c *consumer.Consumer) {
			consumer.Handle(c, stepped, func(ctx context.Context, _ *sql.Tx, _ int64) error { f(ctx); return nil })
		})
	},
	"batch": func(n *nest, ctx context.Context, f func(context.Context)) {
		n.handle(ctx, 2, func(c *consumer.Consumer) {
			consumer.HandleBatch(c, stepped, func(ctx context.Context, _ *sql.Tx, _ []int64) error { f(ctx); return nil })
		})
	},
}

func TestNestedInTxWarnsOnce(t *testing.T) {
	for name, outer := range outers {
		t.Run(name, func(t *testing.T) {
			n := newNest(t)
			outer(n, t.Context(), func(ctx context.Context) {
				for range 2 {
					err := n.place(ctx)
					failure, ok := errors.AsType[*outbox.Error](err)
					if !ok || failure.Class != dialect.Conflict || !strings.Contains(err.Error(), "InTx"+nestedWords) {
						t.Errorf("got %v, want a conflict that names its cause", err)
					}
				}
			})
			n.wantWarnings(1)
			if !strings.Contains(n.log.String(), "(*nest).place") {
				t.Errorf("the warning does not name the caller: %s", &n.log)
			}
		})
	}
}

func TestEndedTransactionCausesNoWarning(t *testing.T) {
	for name, outer := range outers {
		t.Run(name, func(t *testing.T) {
			n := newNest(t)
			var kept context.Context
			outer(n, t.Context(), func(ctx context.Context) { kept = context.WithoutCancel(ctx) }) //nolint:fatcontext // it must outlive the call
			n.must(n.place(kept))
			n.wantWarnings(0)
		})
	}
	t.Run("canceled", func(t *testing.T) {
		n := newNest(t)
		n.box.DB().SetMaxOpenConns(1) // place waits for the rollback
		ctx, cancel := context.WithCancel(t.Context())
		_ = n.box.InTx(ctx, nil, func(ctx context.Context, _ *sql.Tx) error {
			cancel()
			return n.place(context.WithoutCancel(ctx))
		})
		n.wantWarnings(0)
	})
}

func TestHandlerWithoutTxMayCallInTx(t *testing.T) {
	n := newNest(t)
	n.handle(t.Context(), 1, func(c *consumer.Consumer) {
		consumer.HandleWithoutTx(c, stepped, func(ctx context.Context, _ int64) error { return n.place(ctx) })
	})
	n.wantWarnings(0)
}

// Another database is no cause for a warning, and does not hide the first one's transaction.
func TestInTxOfAnotherDatabase(t *testing.T) {
	n := newNest(t)
	elsewhere := outboxtest.New(t, outbox.Config{Logger: n.logger})
	outers["InTx"](n, t.Context(), func(ctx context.Context) {
		_ = elsewhere.InTx(ctx, nil, func(ctx context.Context, _ *sql.Tx) error {
			n.wantWarnings(0)
			return n.place(ctx)
		})
	})
	n.wantWarnings(1)
}

// The inbox has no logger, so it uses the outer transaction's.
func TestNestedInboxWarnsOnce(t *testing.T) {
	for _, name := range []string{"InTx", "handler"} {
		n := newNest(t)
		outers[name](n, t.Context(), func(ctx context.Context) {
			for range 2 {
				_, err := n.inbox.Handle(ctx, n.box.DB(), "me", "inner", func(context.Context, *sql.Tx) error { return nil })
				if err == nil || !strings.Contains(err.Error(), "Inbox.Handle"+nestedWords) {
					t.Errorf("in %s: got %v, want an error that names its cause", name, err)
				}
			}
		})
		n.wantWarnings(1)
	}
}

// The warning comes before the wait for a connection, which only the context ends.
func TestNestedInTxInAPoolOfOne(t *testing.T) {
	n := newNest(t)
	db := n.box.DB()
	db.SetMaxOpenConns(1)
	outers["InTx"](n, t.Context(), func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		result := make(chan error)
		go func() { result <- n.place(ctx) }()
		await.True(t, "the wait for a connection", func() bool { return db.Stats().WaitCount > 0 })
		n.wantWarnings(1)
		cancel()
		if err := <-result; !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), nestedWords) {
			t.Errorf("got %v, want context.Canceled and its cause", err)
		}
	})
}

// An error that is no wait stays as it is.
func TestNestedInTxKeepsItsFunctionsError(t *testing.T) {
	n := newNest(t)
	own := errors.New("out of stock")
	outers["InTx"](n, t.Context(), func(ctx context.Context) {
		err := n.box.InTx(ctx, &sql.TxOptions{ReadOnly: true}, func(context.Context, *sql.Tx) error { return own })
		if err != own { //nolint:errorlint // it must not be wrapped
			t.Errorf("got %v, want %v", err, own)
		}
	})
}
