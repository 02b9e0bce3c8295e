package mysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"testing"
)

// refusing is a connector and a connection. It returns a typed nil beside each error, as some drivers do.
type refusing struct {
	driver.Connector
	driverConn
}

func (*refusing) Connect(context.Context) (driver.Conn, error) {
	return (*refusing)(nil), errors.ErrUnsupported
}

func (*refusing) PrepareContext(context.Context, string) (driver.Stmt, error) {
	return (*retiringStmt)(nil), errors.ErrUnsupported
}

func TestWrappersKeepTheErrorBesideATypedNil(t *testing.T) {
	inner := new(refusing)
	for _, c := range []driver.Connector{&retiring{Connector: inner}, killing{Connector: inner}, fitting{Connector: inner}} {
		if _, err := c.Connect(t.Context()); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%T: Connect returned %v, want the driver's error", c, err)
		}
	}
	conn := &retiringConn{driverConn: inner}
	if _, err := conn.PrepareContext(t.Context(), ""); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("PrepareContext returned %v, want the driver's error", err)
	}
}
