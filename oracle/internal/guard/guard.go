// Package guard keeps go-ora from committing a transaction whose context has ended.
//
// When a context ends, go-ora sends the server a break. A break that arrives between two
// calls fails the next one with ORA-01013, even a rollback. The transaction then stays
// open, and the next statement or an orderly logoff commits it.
package guard

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/pool"
)

// PoolSize is the most connections that a pool holds by default.
const PoolSize = 20

// Pool returns a pool of guarded connections. The connector must use a [Dialer]. The pool replaces a connection
// after an error that d classifies as [dialect.ReadOnly].
func Pool(c driver.Connector, d dialect.Dialect) *sql.DB {
	var db *sql.DB
	retire := func(err error) bool { return d.Classify(err) == dialect.ReadOnly && pool.Retire(db) }
	db = sql.OpenDB(guard{c, retire})
	db.SetMaxOpenConns(PoolSize)
	db.SetMaxIdleConns(PoolSize)
	db.SetConnMaxIdleTime(5 * time.Minute)
	return db
}

// A guard is a connector that guards its connections.
type guard struct {
	driver.Connector
	retire func(error) bool // reports whether to replace the connection that has returned the error
}

// Connect implements [driver.Connector].
func (g guard) Connect(ctx context.Context) (driver.Conn, error) {
	l := &login{ctx: ctx, stop: func() bool { return true }}
	inner, err := g.Connector.Connect(context.WithValue(ctx, loginKey{}, l))
	stopped := l.stop()
	if !stopped { // ctx has closed the socket
		if err == nil {
			_ = inner.Close()
			return nil, ctx.Err()
		}
		return nil, fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	if err != nil {
		return nil, err
	}
	c := &guardedConn{socket: l.socket, retire: g.retire}
	var ok bool
	c.Conn, ok = inner.(Conn)
	if !ok || c.socket == nil {
		return nil, errors.Join(ErrDriver, inner.Close())
	}
	c.watch(ctx)
	c.allow(handling.Timeout(ctx))
	return c, nil
}

// ErrDriver means that go-ora lacks something that the guard needs.
var ErrDriver = errors.New("this version of go-ora is not supported: build with v2.9")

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
	socket      net.Conn
	inTx        bool // the server may have a transaction open
	interrupted bool // a break may be pending
	retire      func(error) bool
	retired     bool
}

// note returns a statement's error, and retires the connection if the error calls for that.
func (c *guardedConn) note(err error) error {
	c.retired = c.retired || c.retire(err)
	return err
}

// watch marks the connection as interrupted if ctx has ended. It runs after each call that was given ctx.
func (c *guardedConn) watch(ctx context.Context) {
	if ctx.Err() != nil {
		c.interrupted = true
	}
}

// allow lets each answer take d, if the DSN's TIMEOUT is shorter.
func (c *guardedConn) allow(d time.Duration) {
	if socket, ok := c.socket.(*connection); ok {
		socket.least.Store(int64(d))
	}
}

// Raw returns go-ora's connection, for users of [sql.Conn.Raw].
func (c *guardedConn) Raw() driver.Conn { return c.Conn }

// IsValid implements [driver.Validator].
func (c *guardedConn) IsValid() bool { return c.isClean() && !c.retired }

// isClean reports whether the session has neither a transaction nor a pending break.
func (c *guardedConn) isClean() bool { return !c.interrupted && !c.inTx }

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
	defer c.watch(ctx)
	return c.Conn.Ping(ctx)
}

// ExecContext implements [driver.ExecerContext].
func (c *guardedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	defer c.watch(ctx)
	result, err := c.Conn.ExecContext(ctx, query, args)
	return result, c.note(err)
}

// QueryContext implements [driver.QueryerContext].
func (c *guardedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	defer c.watch(ctx)
	rows, err := c.Conn.QueryContext(ctx, query, args)
	return rows, c.note(err)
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
	result, err := s.driverStmt.ExecContext(ctx, args)
	return result, s.conn.note(err)
}

// QueryContext implements [driver.StmtQueryContext].
func (s guardedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	defer s.conn.watch(ctx)
	rows, err := s.driverStmt.QueryContext(ctx, args)
	return rows, s.conn.note(err)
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

// Guards reports whether conn comes from [Pool], also behind a wrapper that reveals it.
func Guards(conn *sql.Conn) (ok bool) {
	_ = conn.Raw(func(c any) error {
		_, ok = pool.ConnAs[*guardedConn](c)
		return nil
	})
	return ok
}

// A Dialer makes sockets for go-ora and hands them to the guard too.
type Dialer struct {
	Timeout time.Duration
	Bare    bool // returns the *net.TCPConn itself, which go-ora needs to interrupt out of band
}

// A login is a call of Connect. go-ora races with itself if its context ends while it connects, so it should get one
// that never ends. The [Dialer] then closes the socket in its place.
type login struct {
	ctx    context.Context //nolint:containedctx // the caller's
	socket net.Conn        // after a redirect, the last one
	stop   func() bool     // reports whether it has kept ctx from closing the socket
}

// loginKey is the context key of a *login.
type loginKey struct{}

// DialContext implements go-ora's dialer.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) { //nolint:contextcheck // the login has the context that ctx comes from
	l, guarded := ctx.Value(loginKey{}).(*login)
	if guarded {
		ctx = l.ctx
	}
	c, err := (&net.Dialer{Timeout: d.Timeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if !d.Bare {
		c = &connection{Conn: c}
	}
	if guarded {
		l.stop()
		l.socket, l.stop = c, context.AfterFunc(ctx, func() { _ = c.Close() })
	}
	return c, nil
}

// A connection is a socket that closes itself when a read fails, and then reports that it has ended. Otherwise go-ora
// would keep it in the pool after a TIMEOUT, and the next statement would read the late reply.
type connection struct {
	net.Conn
	least atomic.Int64 // the shortest time for an answer
}

// SetReadDeadline implements [net.Conn].
func (c *connection) SetReadDeadline(t time.Time) error {
	if earliest := time.Now().Add(time.Duration(c.least.Load())); !t.IsZero() && t.Before(earliest) { //nolint:forbidigo // a socket uses the local clock
		t = earliest
	}
	return c.Conn.SetReadDeadline(t)
}

// Read implements [net.Conn].
func (c *connection) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		_ = c.Close()
		if !errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: %w", io.EOF, err)
		}
	}
	return n, err
}
