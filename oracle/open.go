package oracle

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"

	goora "github.com/sijms/go-ora/v2"
	"github.com/sijms/go-ora/v2/configurations"

	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// Open returns a pool for a DSN in the driver's form,
// oracle://user:password@host:port/service?option=value. Without a port it is 1521. Like
// [sql.Open] it does not connect.
//
// Unlike a plain go-ora pool, which the outbox refuses, this one never commits a transaction whose context ended
// before Commit, and never reuses an interrupted connection. After a late answer or an error of the protocol, such as
// ORA-03137, it closes the connection at once. [sql.Conn.Raw] yields a wrapper whose method
// Raw() driver.Conn returns go-ora's connection.
//
// The option password_file names a file with the password. Each new connection reads it again.
// Open refuses unknown options, and values about the login or encryption that the driver would ignore.
// It also refuses USE_OOB, with which it could not see a late answer.
//
// The pool holds at most 20 connections; the caller may raise that. Unless the DSN says
// otherwise, it waits 10 seconds to connect and 30 for an answer, and fetches 1,000 rows
// at a time. A consumer's handler may wait for its whole timeout, and CREATE, ALTER and DROP until
// their context ends. An error never shows the DSN, which may hold a password.
//
// The pool replaces a connection that has refused a write as read-only, so that it follows a switchover.
func Open(dsn string) (*sql.DB, error) {
	c, err := newConnector(dsn)
	if err != nil {
		return nil, err
	}
	return guard.Pool(c, New()), nil
}

// NewConnector returns the connector of [Open], for a wrapper such as a tracer:
//
//	db := otelsql.OpenDB(connector)
//
// Its connections behave as Open describes. Set the pool's size yourself.
//
// The wrapper should reveal its connection through a method Raw, WrappedConn or Unwrap that returns a [driver.Conn].
// Otherwise the outbox cannot tell the pool from a plain one, and Check warns.
func NewConnector(dsn string) (driver.Connector, error) {
	c, err := newConnector(dsn)
	if err != nil {
		return nil, err
	}
	return guard.Connector(c, New()), nil
}

var _ optional.PoolChecker = (*store)(nil)

// CheckPool implements [optional.PoolChecker].
func (*store) CheckPool(db *sql.DB) error { return guard.CheckDriver(db.Driver()) }

// newConnector returns a connector that calls go-ora with the guard's dialer.
func newConnector(dsn string) (connector, error) {
	account, config, err := complete(dsn)
	if err != nil {
		return connector{}, err
	}
	shared := goora.NewDriver()
	return connector{account, shared, func(ctx context.Context, dsn string) (driver.Conn, error) {
		opened, _ := shared.OpenConnector(dsn)
		inner, ok := opened.(*goora.OracleConnector)
		if !ok {
			return nil, guard.ErrDriver
		}
		inner.Dialer(guard.Dialer{Timeout: config.ConnectTimeout})
		return inner.Connect(context.WithoutCancel(ctx)) // the guard ends the login
	}}, nil
}

// errDSN replaces driver errors that might quote the DSN.
var errDSN = errors.New("dsn cannot be parsed: write it as oracle://user:password@host:port/service?option=value, " +
	"with special characters percent-encoded and the options of go-ora")

var errOOB = errors.New("dsn option USE_OOB, ENABLE_OOB or ENABLE URGENT DATA TRANSPORT lets go-ora report a lost commit as a success: " +
	"remove it, and limit the wait for a blocked call with TIMEOUT")

// defaults lists the default options, each with all its spellings.
var defaults = []struct {
	names []string
	value string // seconds, rows
}{
	{[]string{"TIMEOUT", "READ TIMEOUT", "SOCKET TIMEOUT"}, "30"},
	{[]string{"CONNECT TIMEOUT", "CONNECTION TIMEOUT"}, "10"},
	// The driver's default of 25 would cost many round trips per batch.
	{[]string{"PREFETCH_ROWS"}, "1000"},
}

// complete returns the DSN with the defaults added, and as go-ora reads it.
func complete(dsn string) (*account, *configurations.ConnectionConfig, error) {
	dsn = secret.Trim(dsn)
	u, err := url.Parse(dsn)
	if err != nil || secret.TornAfterHost(dsn) || !strings.EqualFold(u.Scheme, "oracle") || u.Opaque != "" || u.Fragment != "" {
		return nil, nil, errDSN
	}
	options, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, nil, errDSN
	}
	if err := checkOptions(options); err != nil {
		return nil, nil, err
	}
	password, err := cutPasswordFile(u, options)
	if err != nil {
		return nil, nil, err
	}
	named := make(map[string]bool)
	for name := range options {
		named[strings.ToUpper(name)] = true
	}
	for _, d := range defaults {
		open := true
		for _, name := range d.names {
			open = open && !named[name]
		}
		if open {
			options.Set(d.names[0], d.value)
		}
	}
	u.Scheme, u.RawQuery = "oracle", options.Encode()
	if u.Port() == "" && u.Hostname() != "" {
		u.Host = net.JoinHostPort(u.Hostname(), "1521")
	}
	// The driver silently replaces an invalid port with its default.
	if _, err := strconv.ParseUint(u.Port(), 10, 16); u.Host != "" && err != nil {
		return nil, nil, errDSN
	}
	a := &account{*u, password}
	full, err := a.dsn(context.Background()) // without a password, go-ora would look in its wallet
	if err != nil {
		return nil, nil, err
	}
	config, err := goora.ParseConfig(full)
	if err != nil {
		return nil, nil, errDSN
	}
	if config.EnableOOB { // go-ora would need the bare socket, so the guard could not watch it
		return nil, nil, errOOB
	}
	return a, config, nil
}
