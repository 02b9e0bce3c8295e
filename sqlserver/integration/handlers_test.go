package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestHandlerOutlastsTheLockTimeout(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes over ten seconds")
	}
	onEach(t, func(t *testing.T, f *fixture) {
		c, runs := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{Timeout: time.Hour}}), 0
		f.Receive(c, "k", 1)
		holder := f.Begin()
		_, err := f.Store.Record(t.Context(), holder, "business", "row")
		f.OK(err)
		consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
			runs++
			time.AfterFunc(12*time.Second, func() { _ = holder.Rollback() })
			_, err := f.Store.Record(ctx, tx, "business", "row")
			return err
		})
		f.OK(c.Run(t.Context()))
		f.Is("runs and dead messages", []any{runs, f.DeadReasons(c)}, "[1 []]")
	})
}

// A tracer wraps the driver's connections, as tracing libraries do.
type tracer struct{ driver.Connector }

func (t tracer) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := t.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return tracedConn{conn.(*mssql.Conn)}, nil
}

type tracedConn struct{ *mssql.Conn }

func (c tracedConn) Raw() driver.Conn { return c.Conn }

// This test runs in the gate, because a new version of the driver may lack the field that shows open rows.
func TestHandlerLeavesRowsOpen(t *testing.T) {
	for name, test := range map[string]struct {
		ownPool  bool
		mistakes int // how many calls for the second message leave rows open
		done     int
	}{
		"Always":  {mistakes: 2, done: 1},
		"OwnPool": {ownPool: true, mistakes: 1, done: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := unmigrated(t, standIn(t))
			f.Migrate()
			db := f.DB
			if test.ownPool {
				connector, err := mssql.NewConnector(f.dsn)
				f.OK(err)
				db = sql.OpenDB(tracer{connector})
				defer db.Close()
			}
			c := f.Consumer(f.Box(db), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 2}})
			query := f.SQL(`SELECT a.lane FROM {lane} AS a, {lane} AS b, {lane} AS c`)
			consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, n int) error {
				if n == 1 || test.mistakes == 0 {
					_, err := tx.ExecContext(ctx, `SELECT 1`)
					return err
				}
				test.mistakes--
				return tx.QueryRowContext(ctx, query).Err()
			})
			f.Receive(c, "k", 1, 2, 3)
			await.True(t, "the second message to be done or dead", func() bool {
				f.OK(c.Run(t.Context()))
				return f.Count(`SELECT COUNT(*) FROM {done}`) > 1 || len(f.DeadReasons(c)) > 0
			})
			f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), test.done)
			if test.done == 1 {
				f.Says(f.DeadReasons(c), "left rows open")
			}
			await.True(t, "the connections to return", func() bool { return db.Stats().InUse == 0 })
		})
	}
}
