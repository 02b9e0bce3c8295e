package integration_test

import (
	"context"
	"database/sql"
	"os"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/subscribetest"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

// TestSuite adds the scenarios that need a network.
func TestSuite(t *testing.T) {
	level.Long(t, "waits for timeouts")
	for engine, open := range map[string]func(string) (*sql.DB, error){"postgres": postgres.Open, "mysql": mysql.Open} {
		d := dialect.Dialect(mysql.New())
		if engine == "postgres" {
			d = postgres.New()
		}
		t.Run(engine, func(t *testing.T) {
			enginetest.EachServer(t, engine, func(t *testing.T, server *containers.Server) { runSuite(t, d, server.DSN, open) })
		})
	}
}

func runSuite(t *testing.T, d dialect.Dialect, dsn string, open func(string) (*sql.DB, error)) {
	t.Helper()
	db, err := open(dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	target := subscribetest.Target(func(topic string) (*outbox.Outbox, error) {
		t.Cleanup(func() {
			for _, table := range sqlstore.UpTo(sqlstore.Newest, sqlstore.TableNames) {
				name := sqlstore.Bare(table, dialect.Tables{Prefix: topic, Lanes: 1})
				if _, err := db.ExecContext(context.Background(), "DROP TABLE "+name); err != nil {
					t.Error(err)
				}
			}
		})
		return outbox.New(db, d, outbox.Config{Prefix: topic})
	})
	target.Patience = 3 * time.Minute // a read that gets no answer ends after one
	target.Network = &sourcetest.Network{
		Address: dsns.Parse(dsn).Host,
		New: func(_ context.Context, addr, topic string) (receive.Source, error) {
			far, err := open(dsns.WithHost(dsn, addr))
			if err != nil {
				return nil, err
			}
			far.SetMaxIdleConns(0) // so that every open connection is one that the source holds
			t.Cleanup(func() { _ = far.Close() })
			producer, err := outbox.New(far, d, outbox.Config{Prefix: topic})
			if err != nil {
				return nil, err
			}
			return subscription.NewSource(producer, subscription.SourceConfig{Topics: []string{topic}})
		},
	}
	sourcetest.Run(t, target)
}
