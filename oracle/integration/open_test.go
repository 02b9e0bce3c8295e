package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"reflect"
	"strings"

	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// open is oracle.Open, but it alters each session with settings.
func open(dsn string, settings ...string) (*sql.DB, error) {
	if len(settings) == 0 {
		return oracle.Open(dsn)
	}
	connector, err := connectorOf(dsn)
	if err != nil {
		return nil, err
	}
	return guard.Pool(altered{connector, settings}, oracle.New()), nil
}

// connectorOf returns the connector that oracle.Open wraps in its guard.
func connectorOf(dsn string) (driver.Connector, error) {
	db, err := oracle.Open(dsn)
	if err != nil {
		return nil, err
	}
	guarded := reflect.ValueOf(*peek.Field[driver.Connector](db, "connector"))
	return guarded.FieldByName("Connector").Interface().(driver.Connector), db.Close()
}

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
