package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// Tests that need a server run on each real Oracle and on the stand-in. The server's user
// must be able to create users, as SYSTEM is: each outbox gets its own schema.

func TestMain(m *testing.M) {
	status := enginetest.Main(m, engine)
	if standIn.drop != nil {
		if err := standIn.drop(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, "drop the stand-in's database:", err)
			status = 1
		}
	}
	os.Exit(status)
}

// onEachServer runs test on every server.
func onEachServer(t *testing.T, test func(t *testing.T, server *containers.Server)) {
	t.Helper()
	t.Run("oracle", func(t *testing.T) { enginetest.EachServer(t, "oracle", test) })
	t.Run("standin", func(t *testing.T) { test(t, &containers.Server{Engine: "oracle-standin", DSN: standInDSN(t)}) })
}

var standIn struct {
	once sync.Once
	dsn  string
	drop func(context.Context) error
	err  error
}

// standInDSN returns the stand-in's database, which the first call creates.
func standInDSN(t *testing.T) string {
	t.Helper()
	servers := strings.Fields(os.Getenv("OUTBOX_TEST_POSTGRES_DSN"))
	if len(servers) == 0 {
		long.Missing(t, "oracle-standin", "name a superuser of PostgreSQL 15 or newer in OUTBOX_TEST_POSTGRES_DSN")
	}
	standIn.once.Do(func() { standIn.dsn, standIn.drop, standIn.err = ora.Create(t.Context(), servers[0]) })
	if standIn.err != nil {
		t.Fatal(standIn.err)
	}
	return standIn.dsn
}

func isStandIn(dsn string) bool { return strings.HasPrefix(dsn, "postgres") }

// needsOracle skips a test on the stand-in.
func needsOracle(t *testing.T, dsn, reason string) {
	t.Helper()
	if isStandIn(dsn) {
		t.Skip("not run on the stand-in: " + reason)
	}
}

// open is oracle.Open for either kind of server. It alters each session with settings.
func open(dsn string, settings ...string) (*sql.DB, error) {
	connector, err := connectorOf(dsn)
	if err != nil {
		return nil, err
	}
	return guard.Pool(altered{connector, settings}), nil
}

func connectorOf(dsn string) (driver.Connector, error) {
	if isStandIn(dsn) {
		return ora.Connector{DSN: dsn, Dial: dial}, nil
	}
	return ownConnector(dsn)
}

// ownConnector returns a pointer to the connector that oracle.Open wraps in its guard.
func ownConnector(dsn string) (driver.Connector, error) {
	db, err := oracle.Open(dsn)
	if err != nil {
		return nil, err
	}
	inner := reflect.ValueOf(*peek.Field[driver.Connector](db, "connector")).FieldByName("Connector").Elem()
	own := reflect.New(inner.Type())
	own.Elem().Set(inner)
	return own.Interface().(driver.Connector), db.Close()
}

var dial = guard.Dialer{}.DialContext

// altered connects and alters each session.
type altered struct {
	driver.Connector
	settings []string
}

// Connect implements [driver.Connector].
func (a altered) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := a.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	for _, setting := range a.settings {
		if strings.Contains(setting, "=") {
			setting = "SET " + setting
		}
		if _, err := conn.(driver.ExecerContext).ExecContext(ctx, "ALTER SESSION "+setting, nil); err != nil { //nolint:forcetypeassert // the driver's
			_ = conn.Close()
			return nil, err
		}
	}
	return conn, nil
}
