package oracle

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
)

// When a context ends, go-ora sends the server a break. A break that arrives between two
// calls fails the next one with ORA-01013, even a rollback. The transaction then stays
// open, and the next statement or an orderly logoff commits it.
//
// This file guards the connections of [Open] against that. tx.go protects the package's
// own transactions in other pools.

// A guard is a connector that guards its connections. The inner one must use a dialer.
type guard struct{ driver.Connector }

// Connect implements [driver.Connector].
func (g guard) Connect(ctx context.Context) (driver.Conn, error) {
	c := new(guardedConn)
	inner, err := g.Connector.Connect(context.WithValue(ctx, socketKey{}, &c.socket))
	if err != nil {
		return nil, err
	}
	var ok bool
	if c.driverConn, ok = inner.(driverConn); !ok || c.socket == nil {
		return nil, errors.Join(errDriver, inner.Close())
	}
	c.watch(ctx)
	return c, nil
}

var errDriver = errors.New("this version of go-ora is not supported: build with v2.9")

// driverConn is what go-ora's connections offer to database/sql.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
}

// A guardedConn never logs off inside a transaction, and never returns to its pool with a
// break under way.
type guardedConn struct {
	driverConn
	socket      net.Conn
	inTx        bool // the server may have a transaction open
	interrupted bool // a break may be under way
}

// watch runs after each call that was given ctx.
func (c *guardedConn) watch(ctx context.Context) {
	if ctx.Err() != nil {
		c.interrupted = true
	}
}

// Raw returns go-ora's connection, for users of [sql.Conn.Raw].
func (c *guardedConn) Raw() driver.Conn { return c.driverConn }

// IsValid implements [driver.Validator].
func (c *guardedConn) IsValid() bool { return !c.interrupted && !c.inTx }

// ResetSession implements [driver.SessionResetter].
func (c *guardedConn) ResetSession(ctx context.Context) error {
	if !c.IsValid() {
		return driver.ErrBadConn
	}
	return c.driverConn.ResetSession(ctx)
}

// Close implements [driver.Conn]. A server that loses the socket rolls back.
func (c *guardedConn) Close() error {
	if c.IsValid() {
		return c.driverConn.Close()
	}
	_ = c.socket.Close()
	_ = c.driverConn.Close() // frees the driver's state; its logoff fails
	return nil
}

// BeginTx implements [driver.ConnBeginTx]. go-ora would use ctx to interrupt the commit
// or the rollback.
func (c *guardedConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	tx, err := c.driverConn.BeginTx(context.WithoutCancel(ctx), opts)
	if err != nil {
		return nil, err
	}
	c.inTx = true
	return guardedTx{tx, c}, nil
}

// Ping implements [driver.Pinger].
func (c *guardedConn) Ping(ctx context.Context) error {
	defer c.watch(ctx)
	return c.driverConn.Ping(ctx)
}

// ExecContext implements [driver.ExecerContext].
func (c *guardedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	defer c.watch(ctx)
	return c.driverConn.ExecContext(ctx, query, args)
}

// QueryContext implements [driver.QueryerContext].
func (c *guardedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	defer c.watch(ctx)
	return c.driverConn.QueryContext(ctx, query, args)
}

// PrepareContext implements [driver.ConnPrepareContext].
func (c *guardedConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	defer c.watch(ctx)
	inner, err := c.driverConn.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	stmt, ok := inner.(driverStmt)
	if !ok {
		return nil, errors.Join(errDriver, inner.Close())
	}
	return guardedStmt{stmt, c}, nil
}

// driverStmt is what go-ora's statements offer to database/sql.
type driverStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
	driver.NamedValueChecker
}

type guardedStmt struct {
	driverStmt
	conn *guardedConn
}

// ExecContext implements [driver.StmtExecContext].
func (s guardedStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	defer s.conn.watch(ctx)
	return s.driverStmt.ExecContext(ctx, args)
}

// QueryContext implements [driver.StmtQueryContext].
func (s guardedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	defer s.conn.watch(ctx)
	return s.driverStmt.QueryContext(ctx, args)
}

type guardedTx struct {
	tx   driver.Tx
	conn *guardedConn
}

// Commit implements [driver.Tx].
func (t guardedTx) Commit() error { return t.end(t.tx.Commit()) }

// Rollback implements [driver.Tx].
func (t guardedTx) Rollback() error { return t.end(t.tx.Rollback()) }

// end makes the pool close a connection whose transaction may still be open.
func (t guardedTx) end(err error) error {
	t.conn.inTx = err != nil
	if err == nil || errors.Is(err, driver.ErrBadConn) {
		return err
	}
	return fmt.Errorf("%w: %w", driver.ErrBadConn, err)
}

// guarded reports whether conn comes from [Open]. It looks through wrappers that have a
// Raw method.
func guarded(conn *sql.Conn) (ok bool) {
	_ = conn.Raw(func(c any) error {
		for {
			_, ok = c.(*guardedConn)
			wrapper, wraps := c.(interface{ Raw() driver.Conn })
			if ok || !wraps {
				return nil
			}
			c = wrapper.Raw()
		}
	})
	return ok
}
