package sqlserver

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	mssql "github.com/microsoft/go-mssqldb"
	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/outbox-suite/outbox/internal/engines/login"
)

// connector ends a login when its context ends. The driver alone waits without a limit for
// the server's first answer, and leaves the socket of a failed login open.
type connector struct {
	config          msdsn.Config
	password, token login.Source // at most one is set
}

// Driver implements [driver.Connector].
func (c connector) Driver() driver.Driver { return mssql.NewConnectorConfig(c.config).Driver() }

// fresh returns the driver's connector with the current password or token.
func (c connector) fresh(ctx context.Context) (_ *mssql.Connector, err error) {
	if c.token != nil {
		token, err := c.token.Get(ctx)
		if err != nil {
			return nil, err
		}
		return mssql.NewSecurityTokenConnector(c.config, func(context.Context) (string, error) { return token, nil })
	}
	if c.password != nil {
		c.config.Password, err = c.password.Get(ctx)
	}
	return mssql.NewConnectorConfig(c.config), err
}

// Connect implements [driver.Connector].
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	own, err := c.fresh(ctx)
	if err != nil {
		return nil, err
	}
	own.SessionInitSQL = sessionSQL
	// Canceling attempt closes the sockets. After a successful login it is never canceled.
	attempt, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, hangUp)
	own.Dialer = dialFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := (&net.Dialer{KeepAlive: cmp.Or(c.config.KeepAlive, 30*time.Second)}).DialContext(ctx, network, address)
		if err == nil {
			context.AfterFunc(attempt, func() { _ = socket.Close() })
		}
		return socket, err
	})
	conn, err := own.Connect(ctx)
	if err == nil && !c.config.ReadOnlyIntent {
		own.SessionInitSQL += expiry(ctx, conn)
	}
	stopped := stop()
	if !stopped {
		return nil, ctx.Err()
	}
	if err != nil {
		hangUp()
		if hasNegativeSerial(err) {
			err = fmt.Errorf("%w: %w", err, errNegativeSerial)
		}
		return nil, err
	}
	return conn, nil
}

var errNegativeSerial = errors.New("SQL Server generates certificates with a negative serial number, which Go refuses even with trustservercertificate: " +
	"set GODEBUG=x509negativeserial=1, put //go:debug x509negativeserial=1 above package main, or give the server another certificate")

// hasNegativeSerial reports whether err is about a certificate's negative serial number. It matches the text, because
// the driver drops the underlying error.
func hasNegativeSerial(err error) bool {
	return strings.Contains(err.Error(), "x509: negative serial number")
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext implements [mssql.Dialer].
func (f dialFunc) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return f(ctx, network, address)
}
