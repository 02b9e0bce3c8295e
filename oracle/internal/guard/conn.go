package guard

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/handling"
)

// Conn is what go-ora's connections offer to database/sql.
type Conn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
}

// A guardedConn never logs off inside a transaction, and never returns to its pool while a break may be pending.
type guardedConn struct {
	Conn
	socket      *connection
	inTx        bool  // the server may have a transaction open
	interrupted bool  // a break may be pending
	broken      error // why the socket was closed
	retire      func(error) bool
	retired     bool
}

// after runs after each call that was given ctx. It returns the call's error.
func (c *guardedConn) after(ctx context.Context, err error) error {
	c.watch(ctx)
	return c.note(err)
}

// note returns a call's error, and gives up the connection if the error calls for that. Once the socket is closed,
// every call fails with the first cause.
func (c *guardedConn) note(err error) error {
	if err == nil {
		return nil
	}
	if c.broken == nil && breaksProtocol(err) {
		c.broken = fmt.Errorf("%w: %w", ErrBroken, err)
		_ = c.socket.Close()
	}
	c.retired = c.retired || c.retire(err)
	return cmp.Or(c.broken, err)
}

// watch marks the connection as interrupted if ctx has ended.
func (c *guardedConn) watch(ctx context.Context) {
	if ctx.Err() != nil {
		c.interrupted = true
	}
}

// allow lets each answer take d, if the DSN's TIMEOUT is shorter.
func (c *guardedConn) allow(d time.Duration) { c.socket.least.Store(int64(d)) }

// Raw returns go-ora's connection, for users of [sql.Conn.Raw].
func (c *guardedConn) Raw() driver.Conn { return c.Conn }

// IsValid implements [driver.Validator].
func (c *guardedConn) IsValid() bool { return c.isClean() && !c.retired }

// isClean reports whether the session works, and has neither a transaction nor a pending break.
func (c *guardedConn) isClean() bool { return c.broken == nil && !c.interrupted && !c.inTx }

// ResetSession implements [driver.SessionResetter].
func (c *guardedConn) ResetSession(ctx context.Context) error {
	if !c.IsValid() {
		return driver.ErrBadConn
	}
	c.allow(handling.Timeout(ctx))
	return c.Conn.ResetSession(ctx)
}

// Close implements [driver.Conn]. It relies on the server to roll back when the socket closes.
func (c *guardedConn) Close() error {
	if c.isClean() {
		return c.Conn.Close()
	}
	_ = c.socket.Close()
	_ = c.Conn.Close() // frees the driver's state; its logoff fails
	return nil
}

// BeginTx implements [driver.ConnBeginTx]. go-ora would use ctx to interrupt the commit
// or the rollback.
func (c *guardedConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.BeginTx(context.WithoutCancel(ctx), opts)
	if err != nil {
		return nil, err
	}
	c.inTx = true
	c.allow(handling.Timeout(ctx))
	return guardedTx{tx, c}, nil
}

// Ping implements [driver.Pinger].
func (c *guardedConn) Ping(ctx context.Context) error {
	return c.after(ctx, c.Conn.Ping(ctx))
}

// ExecContext implements [driver.ExecerContext]. DDL has no time limit until ctx ends. go-ora then only sends a break,
// and needs the limit if the server stays silent.
func (c *guardedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if pool.IsDDL(query) {
		c.socket.lift(true)
		defer c.socket.lift(false)
		defer context.AfterFunc(ctx, func() { c.socket.lift(false) })()
	}
	result, err := c.Conn.ExecContext(ctx, query, args)
	return result, c.after(ctx, err)
}

// QueryContext implements [driver.QueryerContext].
func (c *guardedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := c.Conn.QueryContext(ctx, query, args)
	return c.guardRows(rows, c.after(ctx, err))
}

// PrepareContext implements [driver.ConnPrepareContext].
func (c *guardedConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	defer c.watch(ctx)
	inner, err := c.Conn.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	stmt, ok := inner.(driverStmt)
	if !ok {
		return nil, errors.Join(ErrDriver, inner.Close())
	}
	return guardedStmt{stmt, c}, nil
}
