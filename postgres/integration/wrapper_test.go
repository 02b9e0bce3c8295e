package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
)

// These types imitate tracing wrappers. The module examples/tracing runs the real ones.
type (
	fullConn interface {
		driver.Conn
		driver.ConnBeginTx
		driver.ExecerContext
		driver.QueryerContext
		driver.NamedValueChecker
	}
	hiding          struct{ fullConn }
	withRaw         struct{ fullConn }
	withWrappedConn struct{ fullConn }
	withUnwrap      struct{ fullConn }
)

func (c withRaw) Raw() driver.Conn                 { return c.fullConn }
func (c withWrappedConn) WrappedConn() driver.Conn { return c.fullConn }
func (c withUnwrap) Unwrap() driver.Conn           { return c.fullConn }

type wrappingConnector struct {
	driver.Connector
	wrap func(fullConn) fullConn
}

func (c wrappingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return c.wrap(conn.(fullConn)), nil
}

// wrappedConsumer returns a consumer on a pool whose connections are wrapped.
func wrappedConsumer(t *testing.T, f *fixture, cfg consumer.Config, wrap func(fullConn) fullConn) *consumer.Consumer {
	t.Helper()
	config, err := pgx.ParseConfig(f.DSN)
	f.OK(err)
	db := sql.OpenDB(wrappingConnector{stdlib.GetConnector(*config), wrap})
	t.Cleanup(func() { _ = db.Close() })
	cfg.Name = "wrapped"
	c, err := consumer.New(f.Box(db), cfg)
	f.OK(err)
	return c
}

var untilEmpty = relay.Config{UntilEmpty: true}

func TestBeginLooksThroughWrappers(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := wrappedConsumer(t, f, consumer.Config{Relay: untilEmpty}, func(c fullConn) fullConn { return withUnwrap{withWrappedConn{withRaw{c}}} })
		var handled int
		consumer.HandleWith(c, postgres.Begin, storetest.Counted, func(ctx context.Context, tx pgx.Tx, n int) error {
			return tx.QueryRow(ctx, `SELECT $1::int`, n).Scan(&handled)
		})
		f.Receive(c, "k", 7)
		f.OK(c.Run(t.Context()))
		f.Is("the handled value", handled, 7)
		f.OK(c.Receiver().Close())
		f.Await("all connections to return", func() bool { return c.Outbox().DB().Stats().InUse == 0 })
	})
}

func TestWrongSetupIsNamedAtTheStart(t *testing.T) {
	for cause, options := range map[string]*sql.TxOptions{
		"integration_test.hiding: open the pool": nil,
		"no isolation level":                     {Isolation: sql.LevelLinearizable},
	} {
		t.Run(cause, func(t *testing.T) {
			onEach(t, func(t *testing.T, f *fixture) {
				var log strings.Builder
				cfg := consumer.Config{Relay: untilEmpty, TxOptions: options, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))}
				c := wrappedConsumer(t, f, cfg, func(c fullConn) fullConn { return hiding{c} })
				consumer.HandleWith(c, postgres.Begin, storetest.Counted, func(context.Context, pgx.Tx, int) error { return nil })
				f.OK(c.Run(t.Context()))
				f.Says(c.Ready(t.Context()), cause)
				f.Says(log.String(), cause)
			})
		})
	}
}

// A user's Begin is tested by its first message, which waits for the right pool.
func TestOwnBeginWaitsForAMessage(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		var begun, handled atomic.Int64
		own := func(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (pgx.Tx, outbox.Tx, error) {
			begun.Add(1)
			return postgres.Begin(ctx, db, opts)
		}
		start := func(wrap func(fullConn) fullConn) (c *consumer.Consumer, stop func()) {
			c = wrappedConsumer(t, f, consumer.Config{}, wrap)
			consumer.HandleWith(c, own, storetest.Counted, func(context.Context, pgx.Tx, int) error {
				handled.Add(1)
				return nil
			})
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- c.Run(ctx) }()
			f.Await("a ready consumer", func() bool { return c.Ready(ctx) == nil })
			return c, func() {
				cancel()
				f.OK(<-ended)
			}
		}
		c, stop := start(func(c fullConn) fullConn { return hiding{c} })
		f.Is("calls without a message", begun.Load(), 0)
		f.Receive(c, "k", 1)
		f.Await("Ready to name the wrapper", func() bool { return strings.Contains(fmt.Sprint(c.Ready(t.Context())), "integration_test.hiding") })
		stop()

		_, stop = start(func(c fullConn) fullConn { return c })
		f.Await("the handler", func() bool { return handled.Load() == 1 })
		stop()
	})
}
