package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestOpenSettings checks that Open keeps the DSN's settings.
func TestOpenSettings(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for option, want := range map[string]string{"": "outbox", "mine": "mine"} {
			dsn := f.DSN
			if option != "" {
				dsn = with(dsn, "application_name", option)
			}
			var name string
			f.OK(f.Open(dsn).QueryRowContext(t.Context(), `SELECT current_setting('application_name')`).Scan(&name))
			f.Is("application name", name, want)
		}
	})
}

// TestNativeTx enqueues and records in a native pgx transaction, in every mode.
func TestNativeTx(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEach(t, func(t *testing.T, f *fixture) {
		for _, mode := range every {
			t.Run(mode, func(t *testing.T) {
				ctx := t.Context()
				conn, err := pgx.Connect(ctx, with(f.DSN, "default_query_exec_mode", mode))
				f.OK(err)
				defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
				f.Clear()
				messages := []dialect.Message{storetest.Message("nil", storetest.Key(0)), storetest.Message("empty", ""), storetest.Message("later", "")}
				messages[0].Payload, messages[1].Payload, messages[2].Delay = nil, []byte{}, time.Hour
				for _, commit := range []bool{false, true} {
					tx, err := conn.Begin(ctx)
					f.OK(err)
					f.OK(f.Store.Insert(ctx, postgres.Tx(tx), messages))
					f.OK(f.Store.Insert(ctx, postgres.Tx(tx), []dialect.Message{storetest.Message("one", "")}))
					for _, want := range []bool{true, false} {
						fresh, err := f.Store.Record(ctx, postgres.Tx(tx), "me", mode)
						f.OK(err)
						f.Is("fresh", fresh, want)
					}
					if postgres.Tx(tx).Commit() == nil || postgres.Tx(tx).Rollback() == nil {
						t.Error("the adapter's Commit or Rollback succeeded, want both to fail")
					}
					if commit {
						f.OK(tx.Commit(ctx))
					} else {
						f.OK(tx.Rollback(ctx))
						f.Is("ready", f.ReadyTopics(), []string{})
					}
				}
				f.Is("ready", f.ReadyTopics(), []string{"nil", "empty", "one"})
				f.Is("parked", f.Parked(), []string{"later:scheduled"})
				rows, err := f.Store.Ready(ctx, f.DB, 1, 0, dialect.Limit{Rows: 9})
				f.OK(err)
				f.Is("nil, empty", []bool{rows[0].Payload == nil, rows[1].Payload == nil}, []bool{true, false})

				tx, err := conn.Begin(ctx)
				f.OK(err)
				err = f.Store.Insert(ctx, postgres.Tx(tx), messages[:1])
				f.HasClass(err, dialect.Duplicate)
				f.OK(tx.Rollback(ctx))
			})
		}
	})
}

// TestInTx enqueues together with the commit, in every mode.
func TestInTx(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.business (n int PRIMARY KEY)`)
		for i, mode := range every {
			t.Run(mode, func(t *testing.T) {
				ctx := t.Context()
				config, err := pgx.ParseConfig(with(f.DSN, "default_query_exec_mode", mode))
				f.OK(err)
				trips := &counter{}
				config.Tracer = trips
				conn, err := pgx.ConnectConfig(ctx, config)
				f.OK(err)
				defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
				f.Clear()
				business := f.SQL(`INSERT INTO {schema}.business VALUES ($1)`)
				rows := func() int { return len(f.List(`SELECT n::text FROM {schema}.business`)) }
				idle := func() { f.Is("transaction status", string(conn.PgConn().TxStatus()), "I") }
				n := 10 * i
				insert := func(fails error, more ...dialect.Message) error {
					n++
					return postgres.InTx(ctx, conn, func(tx pgx.Tx, last dialect.Tx) error {
						// These messages are enqueued first, but written just before the commit.
						if err := f.Store.Insert(ctx, last, more); err != nil {
							return err
						}
						if _, err := tx.Exec(ctx, business, n); err != nil {
							return err
						}
						return fails
					})
				}
				later := storetest.Message("later", "")
				later.Delay = time.Hour
				both := []dialect.Message{storetest.Message("a", storetest.Key(0)), storetest.Message("b", ""), later}
				before := rows()

				f.OK(insert(nil, both...))
				idle()
				f.Is("ready", f.ReadyTopics(), []string{"a", "b"})
				f.Is("parked", f.Parked(), []string{"later:scheduled"})
				f.Is("business rows", rows(), before+1)

				trips.asked = 0
				f.OK(insert(nil, storetest.Message("c", "")))
				f.Is("calls with one message: begin, business change, message with commit", trips.asked, 3)

				// A failure leaves no rows, and the connection stays usable.
				errOwn := errors.New("own")
				if err := insert(errOwn, storetest.Message("d", "")); !errors.Is(err, errOwn) {
					t.Errorf("InTx returned %v, want the function's error", err)
				}
				idle()
				f.HasClass(insert(nil, storetest.Message("e", ""), both[1]), dialect.Duplicate)
				idle()
				err = postgres.InTx(ctx, conn, func(tx pgx.Tx, last dialect.Tx) error {
					_, _ = tx.Exec(ctx, `SELECT 1 / 0`) // a caller that ignores the error
					return f.Store.Insert(ctx, last, []dialect.Message{storetest.Message("f", "")})
				})
				if err == nil {
					t.Error("InTx succeeded after a failed statement, want an error")
				}
				idle()
				func() {
					defer func() { _ = recover() }()
					_ = postgres.InTx(ctx, conn, func(pgx.Tx, dialect.Tx) error { panic("business") })
				}()
				idle()
				_ = postgres.InTx(ctx, conn, func(_ pgx.Tx, last dialect.Tx) error {
					if _, err := f.Store.Record(ctx, last, "me", "1"); err == nil {
						t.Error("Record succeeded before its statement had run, want an error")
					}
					if last.Commit() == nil || last.Rollback() == nil {
						t.Error("Commit or Rollback succeeded inside InTx, want both to fail")
					}
					return errOwn
				})
				f.Is("ready", f.ReadyTopics(), []string{"a", "b", "c"})
				f.Is("business rows", rows(), before+2)

				// Cancelling the context rolls the transaction back.
				gone, cancel := context.WithCancel(ctx)
				err = postgres.InTx(gone, conn, func(_ pgx.Tx, last dialect.Tx) error {
					cancel()
					return f.Store.Insert(ctx, last, []dialect.Message{storetest.Message("g", "")})
				})
				if !errors.Is(err, context.Canceled) {
					t.Errorf("InTx returned %v, want context.Canceled", err)
				}
				f.Is("ready", f.ReadyTopics(), []string{"a", "b", "c"})

				// The driver closes the connection of a canceled statement, and the next one reports only that.
				gone, cancel = context.WithCancel(ctx)
				err = postgres.InTx(gone, conn, func(tx pgx.Tx, _ dialect.Tx) error {
					cancel()
					_ = tx.Conn().Close(ctx)
					_, err := tx.Exec(ctx, "SELECT 1")
					return err
				})
				if !errors.Is(err, context.Canceled) || !errors.Is(err, pgconn.ErrConnClosed) {
					t.Errorf("InTx returned %v, want context.Canceled and the driver's error", err)
				}
			})
		}
	})
}

// counter counts calls to pgx. A batch is one call.
type counter struct{ asked int }

func (c *counter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.asked++
	return ctx
}

func (c *counter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (c *counter) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	c.asked++
	return ctx
}

func (c *counter) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

func (c *counter) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

// TestWake checks that Wake reaches the listeners of the same tables, and no others.
func TestWake(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEach(t, func(t *testing.T, f *fixture) {
		waker := f.Store.(dialect.Waker)
		listen := func(db *sql.DB, g *fixture) (woken chan struct{}, ended chan error, stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			woken, ended = make(chan struct{}, 100), make(chan error, 1)
			f.Await("the last listener gone", func() bool { return g.listening() == 0 })
			go func() {
				ended <- g.Store.(dialect.Waker).Listen(ctx, db, []dialect.Tables{g.Tables}, func(int) { woken <- struct{}{} })
			}()
			f.Await("a listener", func() bool { return g.listening() == 1 })
			return woken, ended, cancel
		}
		db := f.Open(f.DSN)
		woken, ended, stop := listen(db, f)
		g := unmigrated(t, f.DSN)
		other, _, _ := listen(f.Open(f.DSN), g)
		for range 3 {
			f.OK(waker.Wake(t.Context(), f.DB))
			<-woken
		}
		f.OK(g.Store.(dialect.Waker).Wake(t.Context(), f.DB))
		<-other
		f.Is("signals left", len(woken)+len(other), 0)

		// The listener's connection does not go back to the pool.
		stop()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("Listen returned %v, want context.Canceled", err)
		}
		f.Is("idle connections", db.Stats().Idle, 0)

		// Listen ends when the connection does, and does not try again.
		_, ended, stop = listen(db, f)
		defer stop()
		f.Exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = $1`, "LISTEN "+quote(f.channel()))
		f.HasClass(<-ended, dialect.OutcomeUnknown)
		f.Is("open connections", db.Stats().OpenConnections, 0)
	})
}

// listening counts the sessions that listen for the fixture's tables.
func (f *fixture) listening() int64 {
	return f.Count(`SELECT count(*) FROM pg_stat_activity WHERE state = 'idle' AND query = $1`, "LISTEN "+quote(f.channel()))
}

// TestListenNeedsPgx checks the error for a pool with another driver.
func TestListenNeedsPgx(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		config, err := pgx.ParseConfig(f.DSN)
		f.OK(err)
		db := sql.OpenDB(foreign{stdlib.GetConnector(*config)})
		defer func() { _ = db.Close() }()
		f.Says(f.Store.(dialect.Waker).Listen(t.Context(), db, []dialect.Tables{f.Tables}, func(int) {}), "pgx")
	})
}
