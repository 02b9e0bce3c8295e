package mysql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/handling"
)

// This file holds the time limits that Open sets. They suit a relay. While a consumer's handler has a
// connection, they grow to fit the handler's timeout.

const (
	readTimeout = 30 * time.Second
	// margin lets a handler's own timeout come first.
	margin = 5 * time.Second
	// longestLimit is a value that every server accepts.
	longestLimit = 24 * 24 * time.Hour
	// tableLimit bounds a wait for a table. It ends the abandoned statements that nobody kills.
	tableLimit = "lock_wait_timeout"
)

// A sessionLimit is a session variable that holds a number of seconds.
type sessionLimit struct {
	name                string
	least, most, margin time.Duration
}

var sessionLimits = []sessionLimit{
	{name: "innodb_lock_wait_timeout", least: 10 * time.Second, most: longestLimit},
	{name: "wait_timeout", least: 30 * time.Second, most: longestLimit, margin: margin},
}

// seconds returns the value for a handler with the given timeout.
func (l sessionLimit) seconds(timeout time.Duration) string {
	return strconv.FormatInt(int64(min(max(l.least, timeout+l.margin), l.most)/time.Second), 10)
}

// limits lists the limits that the DSN leaves to Open.
type limits struct {
	read    bool
	session []sessionLimit
	table   time.Duration // what to lower tableLimit to, or 0
}

// statement returns the statement that sets the session's limits for a timeout.
func (l limits) statement(timeout time.Duration) string {
	settings := make([]string, len(l.session))
	for i, v := range l.session {
		settings[i] = v.name + " = " + v.seconds(timeout)
	}
	return "SET SESSION " + strings.Join(settings, ", ")
}

// fitting is a connector whose connections fit their limits to each user.
type fitting struct {
	driver.Connector
	limits      limits
	interpolate bool // turn interpolateParams on where that is safe
}

// configKey is the context key of a **mysql.Config that receives a new connection's settings.
type configKey struct{}

// Connect implements [driver.Connector].
func (f fitting) Connect(ctx context.Context) (driver.Conn, error) {
	c := &fitted{limits: f.limits}
	inner, err := f.Connector.Connect(context.WithValue(ctx, configKey{}, &c.config))
	if err != nil {
		return nil, err
	}
	var ok bool
	c.driverConn, ok = inner.(driverConn)
	if !ok || c.config == nil {
		return inner, nil
	}
	found := readPresets(ctx, c.driverConn)
	c.config.InterpolateParams = f.interpolate && found.charsets.canInterpolate()
	if found.charsets.convert() {
		_, _ = c.driverConn.ExecContext(ctx, stopConvertingSQL, nil) // if the server refuses, Inspect reports the settings
	}
	c.lowerTableLimit(ctx, found.table)
	if !c.IsValid() {
		_ = c.Close()
		return nil, cmp.Or(ctx.Err(), driver.ErrBadConn)
	}
	return c, nil
}

// driverConn is what the driver's connections offer to package sql.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// A fitted connection has the limits for one timeout.
type fitted struct {
	driverConn
	config  *mysql.Config // the driver reads it before each statement and each read from the network
	limits  limits
	timeout time.Duration
}

// lowerTableLimit lowers a new session's tableLimit, if the server allows that. It never raises the server's value.
func (c *fitted) lowerTableLimit(ctx context.Context, preset time.Duration) {
	if c.limits.table == 0 || preset <= c.limits.table {
		return
	}
	limit := sessionLimit{name: tableLimit, least: c.limits.table, most: preset}
	_, err := c.driverConn.ExecContext(ctx, "SET SESSION "+tableLimit+" = "+limit.seconds(0), nil)
	if err == nil {
		c.limits.session = append(slices.Clip(c.limits.session), limit)
	}
}

// fit sets the limits for a timeout.
func (c *fitted) fit(ctx context.Context, timeout time.Duration) error {
	if timeout == c.timeout {
		return nil
	}
	if set := c.limits.statement(timeout); set != c.limits.statement(c.timeout) {
		if _, err := c.driverConn.ExecContext(ctx, set, nil); err != nil {
			return fmt.Errorf("%w: %w", driver.ErrBadConn, err) // none of the caller's statements was sent
		}
	}
	c.timeout = timeout
	if c.limits.read {
		c.config.ReadTimeout = max(readTimeout, timeout+margin)
	}
	return nil
}

// grow raises the limits if ctx is a handler's. Package sql does not reset a new connection before its first use.
func (c *fitted) grow(ctx context.Context) error {
	return c.fit(ctx, max(c.timeout, handling.Timeout(ctx)))
}

// ResetSession implements [driver.SessionResetter]. ctx is that of the connection's next user.
func (c *fitted) ResetSession(ctx context.Context) error {
	if err := c.driverConn.ResetSession(ctx); err != nil {
		return err
	}
	return c.fit(ctx, handling.Timeout(ctx))
}

// BeginTx implements [driver.ConnBeginTx].
func (c *fitted) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	if err := c.grow(ctx); err != nil {
		return nil, err
	}
	return c.driverConn.BeginTx(ctx, opts)
}

// ExecContext implements [driver.ExecerContext].
func (c *fitted) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if err := c.grow(ctx); err != nil {
		return nil, err
	}
	if c.limits.read && pool.IsDDL(query) {
		defer func(usual time.Duration) { c.config.ReadTimeout = usual }(c.config.ReadTimeout)
		c.config.ReadTimeout = longestLimit // with 0, the driver would keep the last deadline
	}
	return c.driverConn.ExecContext(ctx, query, args)
}

// QueryContext implements [driver.QueryerContext].
func (c *fitted) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if err := c.grow(ctx); err != nil {
		return nil, err
	}
	return c.driverConn.QueryContext(ctx, query, args)
}
