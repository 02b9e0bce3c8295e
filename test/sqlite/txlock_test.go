package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/sqlite"
)

// beginWrite begins a transaction that may read before it writes, on a pool without _txlock=immediate.
func beginWrite(ctx context.Context, db *sql.DB) (*sql.Tx, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	// This changes nothing, but waits for the write lock. Any of your tables will do.
	if _, err := tx.ExecContext(ctx, "DELETE FROM orders WHERE 0"); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return tx, nil
}

var placed = outbox.Event[int]{Topic: "orders", Type: "order.placed"}

// Requests and handlers read before they write, while a reader keeps its transaction open.
func TestDeferredTransactionsThatWriteFirst(t *testing.T) {
	const clients, each = 3, 20
	db := openShop(t, "_pragma=busy_timeout(300000)")
	jobs := openJobs(t, db, consumer.Config{})
	consumer.Handle(jobs, placed, func(ctx context.Context, tx *sql.Tx, _ int) error {
		err := readThenWrite(ctx, tx, "invoices")
		if err != nil {
			t.Errorf("handler: %v", err)
		}
		return err
	})
	defer run(t, jobs.Run)()

	download, err := db.BeginTx(t.Context(), nil)
	must(t, err)
	defer download.Rollback()
	must(t, download.QueryRowContext(t.Context(), "SELECT count(*) FROM orders").Scan(new(int)))

	place := func(ctx context.Context, n int) error {
		tx, err := beginWrite(ctx, db)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := readThenWrite(ctx, tx, "orders"); err != nil {
			return err
		}
		key := fmt.Sprint(n)
		if _, err := placed.Enqueue(ctx, jobs.Outbox(), tx, key, n); err != nil {
			return err
		}
		defer jobs.Outbox().WakeKeys(key)
		return tx.Commit()
	}
	var requests sync.WaitGroup
	for range clients {
		requests.Go(func() {
			for n := range each {
				if err := place(t.Context(), n); err != nil {
					t.Errorf("request: %v", err)
				}
			}
		})
	}
	requests.Wait()
	await.True(t, "the invoices", func() bool {
		var invoices int
		must(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM invoices").Scan(&invoices))
		return invoices == clients*each || t.Failed()
	})

	// The reader has not written first, so it cannot write at all.
	_, err = download.ExecContext(t.Context(), "INSERT INTO orders VALUES (0)")
	if sqlite.New().Classify(err) != dialect.Conflict {
		t.Errorf("a write after a read returned %v, want a conflict", err)
	}
}

func TestWhoTakesTheWriteLock(t *testing.T) {
	plain := func(ctx context.Context, db *sql.DB) (*sql.Tx, error) { return db.BeginTx(ctx, nil) }
	readOnly := func(ctx context.Context, db *sql.DB) (*sql.Tx, error) {
		return db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	}
	for name, c := range map[string]struct {
		txlock string
		begin  func(context.Context, *sql.DB) (*sql.Tx, error)
		locks  bool
	}{
		"an immediate reader": {"immediate", plain, true},
		"a read-only reader":  {"immediate", readOnly, false},
		"a deferred reader":   {"deferred", plain, false},
		"beginWrite":          {"deferred", beginWrite, true},
	} {
		db := openShop(t, "_pragma=busy_timeout(1)&_txlock="+c.txlock)
		tx, err := c.begin(t.Context(), db)
		must(t, err)
		must(t, tx.QueryRowContext(t.Context(), "SELECT count(*) FROM orders").Scan(new(int)))
		_, err = db.ExecContext(t.Context(), "INSERT INTO orders VALUES (0)")
		if locked := sqlite.New().Classify(err) == dialect.Conflict; locked != c.locks {
			t.Errorf("a write beside %s returned %v, want a conflict: %t", name, err, c.locks)
		}
		must(t, tx.Rollback())
	}
}

func readThenWrite(ctx context.Context, tx *sql.Tx, table string) error {
	var n int
	if err := tx.QueryRowContext(ctx, "SELECT count(*) FROM "+table).Scan(&n); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO "+table+" VALUES (?)", n)
	return err
}

// openShop returns a service's own pool on a new file, with the tables orders and invoices.
func openShop(t *testing.T, options string) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "shop.db")+"?_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)&"+options)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(t.Context(), "CREATE TABLE orders (n INTEGER); CREATE TABLE invoices (n INTEGER)")
	must(t, err)
	return db
}

// openJobs returns a consumer that logs nothing.
func openJobs(t *testing.T, db *sql.DB, cfg consumer.Config) *consumer.Consumer {
	t.Helper()
	cfg.Name, cfg.Logger = "jobs", slog.New(slog.DiscardHandler)
	jobs, err := consumer.Open(t.Context(), db, sqlite.New(), cfg)
	must(t, err)
	return jobs
}

// run calls f in the background until stop.
func run(t *testing.T, f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	return func() {
		cancel()
		must(t, <-done)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
