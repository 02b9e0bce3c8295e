package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
)

type wrappedConnector struct{ driver.Connector }

// A hiddenConnector does not show where its connections come from.
type hiddenConnector func(context.Context) (driver.Conn, error)

func (h hiddenConnector) Connect(ctx context.Context) (driver.Conn, error) { return h(ctx) }
func (hiddenConnector) Driver() driver.Driver                              { return stdlib.GetDefaultDriver() }

// onEachLender runs test for each way to reach a pgxpool of four connections.
func onEachLender(t *testing.T, test func(f *fixture, pool *pgxpool.Pool, box *outbox.Outbox, known bool)) {
	t.Helper()
	for _, way := range []string{"Bare", "Wrapped", "Given", "Hidden"} {
		t.Run(way, func(t *testing.T) {
			onEach(t, func(_ *testing.T, f *fixture) {
				pool := f.pgxPool(4)
				connector, d := stdlib.GetPoolConnector(pool), postgres.New()
				switch way {
				case "Wrapped":
					connector = &wrappedConnector{wrappedConnector{connector}}
				case "Given":
					connector, d = hiddenConnector(connector.Connect), postgres.NewWithPool(pool)
				case "Hidden":
					connector = hiddenConnector(connector.Connect)
				}
				db := sql.OpenDB(connector)
				defer db.Close()
				db.SetMaxIdleConns(0)
				box, err := outbox.New(db, d, outbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes})
				f.OK(err)
				test(f, pool, box, way != "Hidden")
			})
		})
	}
}

// holdAll runs a statement on each of the pool's connections, and keeps them until release.
func (f *fixture) holdAll(pool *pgxpool.Pool, statement string) (release func()) {
	f.Helper()
	var all []*pgxpool.Conn
	for range pool.Stat().MaxConns() {
		conn, err := pool.Acquire(f.Context())
		f.OK(err)
		all = append(all, conn)
		_, err = conn.Exec(f.Context(), statement)
		f.OK(err)
	}
	return func() {
		for _, conn := range all {
			conn.Release()
		}
	}
}

func publishOne(ctx context.Context, p relay.Publisher, id byte) error {
	m := outbox.Message{ID: [16]byte{id}, Topic: "t", Type: storetest.Counted.Type, Payload: []byte("1")}
	return errors.Join(p.Publish(ctx, []relay.Message{{Message: m}})...)
}

func handleNothing(context.Context, *sql.Tx, int) error { return nil }

func TestLenderReplacesReadOnlySessions(t *testing.T) {
	onEachLender(t, func(f *fixture, pool *pgxpool.Pool, box *outbox.Outbox, known bool) {
		failOver := func() { f.holdAll(pool, `SET default_transaction_read_only = on`)() }
		c, err := consumer.New(box, consumer.Config{
			Name: f.Tables.Prefix, Logger: slog.New(slog.DiscardHandler),
			Relay: relay.Config{PollMin: 10 * time.Millisecond, PollMax: 10 * time.Millisecond},
		})
		f.OK(err)
		consumer.Handle(c, storetest.Counted, handleNothing)
		f.OK(publishOne(f.Context(), c.Receiver(), 1))
		most := 4
		if known {
			most = 1
		}
		for i, p := range []relay.Publisher{c, c.Receiver()} {
			failOver()
			for failures := 0; publishOne(f.Context(), p, byte(2+i)) != nil; failures++ {
				if failures == most {
					f.Fatalf("%T fails more than %d times", p, most)
				}
			}
		}
		f.OK(c.Receiver().Close())

		ctx, stop := context.WithCancel(f.Context())
		defer stop()
		result := make(chan error, 1)
		go func() { result <- c.Run(ctx) }()
		drained := func() bool { return f.Count(`SELECT COUNT(*) FROM {ready}`) == 0 }
		f.Await("the relay to start", drained)
		failOver()
		f.Receive(f.Consumer(f.Box(f.DB), consumer.Config{}), "k", 1)
		f.Await("the relay to recover", drained)
		stop()
		f.OK(<-result)
	})
}

func TestLenderOfAServerThatStaysReadOnly(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		pool, err := pgxpool.New(t.Context(), with(f.DSN, "default_transaction_read_only", "on"))
		f.OK(err)
		defer pool.Close()
		db := sql.OpenDB(hiddenConnector(stdlib.GetPoolConnector(pool).Connect))
		defer db.Close()
		db.SetMaxIdleConns(0)
		c := f.Consumer(f.Box(db), consumer.Config{})
		consumer.Handle(c, storetest.Counted, handleNothing)
		for range 3 {
			err := publishOne(t.Context(), c, 1)
			f.Is("it costs no attempt", relay.IsUnavailable(err), true)
		}
		if n := pool.Stat().NewConnsCount(); n > 6 {
			t.Errorf("3 failures open %d connections, want at most 6", n)
		}
	})
}

func TestLenderIsKeptUntilNewSessionsWrite(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		config, err := pgxpool.ParseConfig(f.DSN)
		f.OK(err)
		var switched atomic.Bool
		config.MaxConns = 1
		config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
			if !switched.Load() {
				c.RuntimeParams["default_transaction_read_only"] = "on"
			}
			return nil
		}
		pool, err := pgxpool.NewWithConfig(t.Context(), config)
		f.OK(err)
		defer pool.Close()
		c := f.Consumer(f.Box(stdlib.OpenDBFromPool(pool)), consumer.Config{})
		consumer.Handle(c, storetest.Counted, handleNothing)
		for range 20 {
			f.Is("it costs no attempt", relay.IsUnavailable(publishOne(t.Context(), c, 1)), true)
		}
		if n := pool.Stat().NewConnsCount(); n > 10 { // a probe that times out also resets the pool
			t.Errorf("20 failures open %d connections, want few", n)
		}
		switched.Store(true)
		f.Await("the handler to succeed", func() bool { return publishOne(t.Context(), c, 1) == nil })
	})
}

func TestWrappedLenderGetsItsConnectionsBack(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		pool := f.pgxPool(4)
		db := sql.OpenDB(stdlib.GetPoolConnector(pool))
		defer db.Close()
		c := f.Consumer(f.Box(db), consumer.Config{Relay: relay.Config{UntilEmpty: true}})
		consumer.Handle(c, storetest.Counted, handleNothing)
		f.OK(c.Run(t.Context()))
		f.Is("idle connections", db.Stats().Idle, 0)
	})
}

func TestLendersLimitIsNamed(t *testing.T) {
	onEachLender(t, func(f *fixture, pool *pgxpool.Pool, box *outbox.Outbox, known bool) {
		start, wait := "the pool has no known limit", "no connection of the pool was ready"
		if known {
			start, wait = "handlers=2 connections=4", "all 4 are in use"
		}
		var log strings.Builder
		c, err := consumer.New(box, consumer.Config{Name: f.Tables.Prefix, Logger: slog.New(slog.NewTextHandler(&log, nil)), Relay: relay.Config{UntilEmpty: true}})
		f.OK(err)
		consumer.Handle(c, storetest.Counted, handleNothing)
		f.OK(c.Run(f.Context()))
		f.Says(log.String(), start)

		release := f.holdAll(pool, `SELECT 1`)
		defer release()
		ctx, cancel := context.WithTimeout(f.Context(), 10*time.Millisecond)
		defer cancel()
		f.Says(publishOne(ctx, c, 1), wait)
	})
}

func TestWatchLeavesNoSettingsInALender(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		pool := f.pgxPool(1)
		session, err := stdlib.OpenDBFromPool(pool).Conn(t.Context())
		f.OK(err)
		watch, err := postgres.New().(dialect.Watcher).Watch(t.Context(), session)
		f.OK(err)
		if closer, ok := watch.(io.Closer); ok {
			f.OK(closer.Close())
		}
		f.OK(session.Close())
		var scans string
		f.OK(pool.QueryRow(t.Context(), `SHOW enable_seqscan`).Scan(&scans))
		f.Is("enable_seqscan", scans, "on")
	})
}

// abandon cancels a call once it waits for the table of lanes.
func (f *fixture) abandon(call func(context.Context)) {
	f.Helper()
	ctx, cancel := context.WithCancel(f.Context())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		call(ctx)
	}()
	f.Await("the statement to wait", f.awaitsLanes)
	cancel()
	<-done
}

func (f *fixture) awaitsLanes() bool {
	return f.Count(`SELECT COUNT(*) FROM pg_locks WHERE NOT granted AND relation = $1::text::regclass`, f.SQL(`{lane}`)) > 0
}

func TestAbandonedStatementsEnd(t *testing.T) {
	level.Gate(t, "tests kills")
	onEach(t, func(t *testing.T, f *fixture) {
		defer f.Lock(`LOCK TABLE {lane}`).Rollback()
		for _, db := range []*sql.DB{f.Open(f.DSN), stdlib.OpenDBFromPool(f.pgxPool(1))} {
			f.abandon(func(ctx context.Context) { _, _ = db.ExecContext(ctx, f.SQL(`TABLE {lane}`)) })
			f.Await("the statement to end", func() bool { return !f.awaitsLanes() })
		}
	})
}

func TestCloseWaitsForTheCancellation(t *testing.T) {
	level.Gate(t, "tests kills")
	onEach(t, func(t *testing.T, f *fixture) {
		defer f.Lock(`LOCK TABLE {lane}`).Rollback()
		db := f.Open(f.DSN)
		session, err := db.Conn(t.Context())
		f.OK(err)
		var conn *pgx.Conn
		f.OK(session.Raw(func(c any) error {
			conn = c.(*stdlib.Conn).Conn()
			return nil
		}))
		f.abandon(func(ctx context.Context) { _, _ = session.ExecContext(ctx, f.SQL(`TABLE {lane}`)) })
		_ = session.Close()
		patience := time.After(250 * time.Millisecond) // after which Close may give up
		f.OK(db.Close())
		select {
		case <-conn.PgConn().CleanupDone():
		case <-patience:
		default:
			t.Error("Close has returned before the statement was canceled")
		}
	})
}
