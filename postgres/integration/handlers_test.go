package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
)

// pgxPool returns a native pool with n connections.
func (f *fixture) pgxPool(n int32) *pgxpool.Pool {
	f.Helper()
	cfg, err := pgxpool.ParseConfig(f.DSN)
	f.OK(err)
	cfg.MaxConns = n
	pool, err := pgxpool.NewWithConfig(f.Context(), cfg)
	f.OK(err)
	f.Cleanup(pool.Close)
	return pool
}

// Two consumers share a small pool, and each handler also reads outside its transaction. If they took
// all connections, they would wait for each other until their timeout.
func TestConsumersShareAPool(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		other := &fixture{f.Fixture}
		other.Tables.Prefix = "other"
		other.Bind()
		other.Migrate()
		native, plain := f.pgxPool(4), f.Open(f.DSN)
		plain.SetMaxOpenConns(4)
		for name, open := range map[string]func() *sql.DB{
			"pgxpool": func() *sql.DB { return stdlib.OpenDBFromPool(native) },
			"Open":    func() *sql.DB { return plain },
		} {
			var running, handled atomic.Int64
			var all sync.WaitGroup
			var consumers []*consumer.Consumer
			for _, g := range []*fixture{f, other} {
				db := open()
				c := g.Consumer(g.Box(db), consumer.Config{Handlers: consumer.Settings{Timeout: time.Minute, MaxAttempts: 1}})
				consumer.Handle(c, storetest.Counted, func(ctx context.Context, _ *sql.Tx, _ int) error {
					defer running.Add(-1)
					if n := running.Add(1); n > 2 {
						t.Errorf("%s: %d handlers share 4 connections, want at most 2", name, n)
						return nil
					}
					handled.Add(1)
					_, err := db.ExecContext(ctx, `SELECT pg_sleep(0.005)`)
					return err
				})
				for key := range 20 {
					g.Receive(c, fmt.Sprint(name, key), 1)
				}
				consumers = append(consumers, c)
			}
			for _, c := range consumers {
				all.Go(func() {
					if err := c.Run(t.Context()); err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			f.Is(name+": handled and dead", []any{handled.Load(), f.DeadReasons(consumers[0]), f.DeadReasons(consumers[1])}, "[40 [] []]")
		}
	})
}

func TestWaitForThePoolIsNamed(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		pool := f.pgxPool(1)
		c := f.Consumer(f.Box(stdlib.OpenDBFromPool(pool)), consumer.Config{})
		consumer.Handle(c, storetest.Counted, func(context.Context, *sql.Tx, int) error { return nil })
		held, err := pool.Acquire(t.Context())
		f.OK(err)
		defer held.Release()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		err = c.Publish(ctx, []relay.Message{{Message: outbox.Message{ID: [16]byte{1}, Type: storetest.Counted.Type}}})[0]
		f.Says(err, "waited for a connection of the pool, and all 1 are in use")
		f.Is("it costs no attempt", relay.IsUnavailable(err), true)
	})
}

func TestNativeHandlers(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {thing} (pos serial, n integer, level text)`)
		box := f.Box(stdlib.OpenDBFromPool(f.pgxPool(4)))
		c := f.Consumer(box, consumer.Config{Revisions: true, TxOptions: &sql.TxOptions{Isolation: sql.LevelRepeatableRead}})
		followUp := outbox.Event[int]{Topic: "t", Type: "followed"}
		c.Ignore(followUp.Type)
		consumer.HandleBatchWith(c, postgres.Begin, storetest.Counted, func(ctx context.Context, tx pgx.Tx, values []int) error {
			for _, n := range values {
				if _, err := tx.Exec(ctx, f.SQL(`INSERT INTO {thing} (n, level) VALUES ($1, current_setting('transaction_isolation'))`), n); err != nil {
					return err
				}
				if _, err := followUp.Enqueue(ctx, box, postgres.Tx(tx), "", n); err != nil {
					return err
				}
				if n == 4 {
					return consumer.Permanent(errors.New("four"))
				}
			}
			return nil
		})
		f.Receive(c, "k", 1, 2, 3, 4, 5)
		f.OK(c.Run(t.Context()))
		f.Is("effects", f.List(`SELECT n, level FROM {thing} ORDER BY pos`), "[1 repeatable read 2 repeatable read 3 repeatable read]")
		f.Is("follow-ups and dead messages", []any{f.Count(`SELECT COUNT(*) FROM {done} WHERE type = 'followed'`), f.DeadReasons(c)}, "[3 [four]]")
	})
}

func TestNativeHandlerCommitsEarly(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{})
		consumer.HandleWith(c, postgres.Begin, storetest.Counted, func(ctx context.Context, tx pgx.Tx, n int) (err error) {
			if n == 1 {
				err = tx.Commit(ctx)
			} else {
				_, err = tx.Exec(ctx, `COMMIT`)
			}
			return errors.Join(err, errors.New("failed"))
		})
		f.Receive(c, "by a call", 1)
		f.Receive(c, "by a statement", 2)
		f.OK(c.Run(t.Context()))
		f.Is("early commits", strings.Count(fmt.Sprint(f.DeadReasons(c)), "committed before the handler had finished"), 2)
	})
}

func TestNativeHandlerNestsATransaction(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{})
		consumer.HandleWith(c, postgres.Begin, storetest.Counted, func(ctx context.Context, tx pgx.Tx, _ int) error {
			begin := tx.Begin
			if consumer.Message(ctx).Key == "connection" {
				begin = tx.Conn().Begin
			}
			inner, err := begin(ctx)
			if err != nil {
				return err
			}
			return inner.Rollback(ctx)
		})
		f.Receive(c, "savepoint", 1)
		f.Receive(c, "connection", 1)
		f.OK(c.Run(t.Context()))
		f.Says(f.DeadReasons(c), "after its transaction was rolled back")
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 1)
	})
}

// The handler succeeds, but only its first transaction commits.
func TestHandlersSecondTransactionFails(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {thing} (n integer UNIQUE DEFERRABLE INITIALLY DEFERRED)`)
		c := f.Consumer(f.Box(f.DB), consumer.Config{})
		consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
			_, err := tx.ExecContext(ctx, f.SQL(`COMMIT; BEGIN; INSERT INTO {thing} VALUES (1), (1)`))
			return err
		})
		f.Receive(c, "k", 1)
		f.OK(c.Run(t.Context()))
		f.Says(f.DeadReasons(c), "committed before the handler had finished")
	})
}

// Open rows block the consumer's check of the transaction, but not the commit.
func TestHandlerLeavesRowsOpen(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
		consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
			_, err := tx.ExecContext(ctx, consumer.Message(ctx).Key)
			return errors.Join(err, tx.QueryRowContext(ctx, `SELECT generate_series(1, 3)`).Err())
		})
		f.Receive(c, "SELECT 1", 1)
		f.Receive(c, "ROLLBACK", 1)
		f.OK(c.Run(t.Context()))
		f.Says(f.DeadReasons(c), "after its transaction was rolled back")
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 1)
	})
}

func TestNativeHandlerLeavesRowsOpen(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
		consumer.HandleWith(c, postgres.Begin, storetest.Counted, func(ctx context.Context, tx pgx.Tx, _ int) error {
			tx.QueryRow(ctx, `SELECT 1`)
			return nil
		})
		f.Receive(c, "k", 1)
		f.OK(c.Run(t.Context()))
		f.Says(f.DeadReasons(c), "left rows open")
	})
}

// A handler that ignores its context must not keep its locks, nor commit later.
func TestNativeTransactionEndsWithItsContext(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		tx, own, err := postgres.Begin(ctx, f.DB, nil)
		f.OK(err)
		_, err = f.Store.Record(ctx, own, "me", "id")
		f.OK(err)
		cancel()
		fresh, err := f.Store.Record(t.Context(), f.Begin(), "me", "id") // it waits for the rollback
		f.OK(err)
		f.Is("the id is new", fresh, true)
		f.Is("Commit", own.Commit(), sql.ErrTxDone)
		_, err = tx.Exec(t.Context(), `SELECT 1`)
		f.Is("a later statement", err, pgx.ErrTxClosed)
	})
}

// A handler at its limit leaves the other calls to other types, even those behind its backlog.
func TestHandlersOwnConcurrency(t *testing.T) {
	testOwnConcurrency(t, (*consumer.Consumer).Run)
}

func TestHandlersOwnConcurrencyBehindAWrapper(t *testing.T) {
	testOwnConcurrency(t, func(c *consumer.Consumer, ctx context.Context) error {
		wrapped := relay.Wrap(c, func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
			return next.Publish(ctx, messages)
		})
		r, err := relay.New(c.Outbox(), wrapped, relay.Config{Batch: 8, UntilEmpty: true})
		if err != nil {
			return err
		}
		return r.Run(ctx)
	})
}

func testOwnConcurrency(t *testing.T, run func(*consumer.Consumer, context.Context) error) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{Timeout: time.Hour}, Relay: relay.Config{Batch: 8}})
		var running, other atomic.Int64
		consumer.Handle(c, storetest.Counted, func(ctx context.Context, _ *sql.Tx, _ int) error {
			defer running.Add(-1)
			if n := running.Add(1); n > 2 {
				t.Errorf("%d handlers run, want at most 2", n)
			}
			return await.Poll(ctx, func(context.Context) error {
				if other.Load() == 0 {
					return errors.New("the other type waits")
				}
				return nil
			})
		})
		c.Configure(storetest.Counted.Type, consumer.Settings{Concurrency: 2})
		consumer.Handle(c, outbox.Event[struct{}]{Type: "other"}, func(context.Context, *sql.Tx, struct{}) error {
			other.Add(1)
			return nil
		})
		for key := range 60 {
			f.Receive(c, fmt.Sprint(key), 1)
		}
		f.OK(errors.Join(c.Receiver().Publish(t.Context(), []relay.Message{{Message: outbox.Message{ID: [16]byte{1}, Type: "other"}}})...))
		ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
		defer cancel()
		f.OK(errors.Join(run(c, ctx), c.Receiver().Close()))
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 61)
	})
}

// A stalled instance may commit the message between two tries of its new owner. That is no early commit.
func TestOthersRecordIsKept(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c, begun := f.Consumer(f.Box(f.DB), consumer.Config{}), 0
		id := f.Receive(c, "k", 1)[0]
		begin := func(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (pgx.Tx, outbox.Tx, error) {
			if begun++; begun == 2 {
				if _, err := db.ExecContext(ctx, f.SQL(`INSERT INTO {inbox} (consumer, message_id) VALUES ($1, $2)`), c.Name(), id.String()); err != nil {
					return nil, nil, err
				}
			}
			return postgres.Begin(ctx, db, opts)
		}
		consumer.HandleWith(c, begin, storetest.Counted, func(context.Context, pgx.Tx, int) error { return &pgconn.PgError{Code: "40001"} })
		f.OK(c.Run(t.Context()))
		f.Is("parked messages and records", []any{f.Count(`SELECT COUNT(*) FROM {parked}`), f.Count(`SELECT COUNT(*) FROM {inbox}`)}, "[0 1]")
	})
}

func TestConsumerOpensInASchema(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		cfg := consumer.Config{Name: "jobs", Outbox: &outbox.Config{Schema: f.Tables.Schema, Lanes: 3}}
		_, err := consumer.Open(t.Context(), f.Open(dsns.With(f.DSN, "default_transaction_read_only", "on")), postgres.New(), cfg)
		f.Says(err, "`outbox migrate --schema ", " --prefix jobs --lanes 3`")
		_, err = consumer.Open(t.Context(), f.DB, postgres.New(), cfg)
		f.OK(err)
		f.Is("lanes", f.Count(`SELECT count(*) FROM {schema}.jobs_lane`), 3)
	})
}
