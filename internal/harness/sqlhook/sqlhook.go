// Package sqlhook runs hooks around the statements of a pool, to count them or to make them fail.
package sqlhook

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// Statement is one step on a connection.
type Statement struct {
	// Ctx is the statement's context. A commit and a rollback use the transaction's context.
	Ctx context.Context //nolint:containedctx // it is the context of this Statement
	// Kind is begin, exec, query, commit or rollback.
	Kind string
	// SQL is the text of an exec or a query.
	SQL  string
	Args []driver.NamedValue
	// InTx reports whether a transaction is open on the connection.
	InTx     bool
	Prepared bool
}

// Hooks run concurrently around a pool's Statements. An error from
// Before skips the statement; After decides what the caller gets. A hook's error acts
// as a lost connection: the pool closes it and the server rolls back.
type Hooks struct {
	Before func(s Statement) error
	After  func(s Statement, err error) error
	// Prepare is called before a statement is prepared.
	Prepare func()
	// Close is called before a connection is closed. It may still use the connection.
	Close func(conn *sql.Conn)
}

// Open returns a pool that reaches the database through db's connections, with
// h around every statement. Closing it does not close db.
func Open(db *sql.DB, h Hooks) *sql.DB {
	tapped := sql.OpenDB(&tapConnector{db, h})
	// Idle connections are not returned to db, so a caller beyond db's connection limit would wait forever.
	tapped.SetMaxOpenConns(db.Stats().MaxOpenConnections)
	return tapped
}

type tapConnector struct {
	db    *sql.DB
	hooks Hooks
}

// Connect implements [driver.Connector].
func (c *tapConnector) Connect(ctx context.Context) (driver.Conn, error) {
	owner, err := c.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	tc := &tapConn{owner: owner, hooks: c.hooks}
	// The connection stays checked out of its pool until the tap closes it, so nobody else uses it meanwhile.
	err = owner.Raw(func(dc any) error {
		tc.conn = dc.(driver.Conn) //nolint:forcetypeassert // Raw is documented to pass a driver.Conn
		return nil
	})
	if err != nil {
		_ = owner.Close()
		return nil, err
	}
	return tc, nil
}

// Driver implements [driver.Connector].
func (c *tapConnector) Driver() driver.Driver { return c.db.Driver() }

// tapConn is a connection with hooks around it. Like every driver.Conn it is
// used by one goroutine at a time.
type tapConn struct {
	owner *sql.Conn
	conn  driver.Conn
	hooks Hooks
	lost  bool            // a hook has failed a statement
	tx    context.Context //nolint:containedctx // the open transaction's context, since Commit takes none
}

// Raw returns the underlying driver connection.
func (c *tapConn) Raw() driver.Conn { return c.conn }

// step runs do between the hooks. It returns a panic as an error: package sql would keep the transaction
// locked, so a deferred rollback would wait forever and nobody would see the panic.
func (c *tapConn) step(s Statement, do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			c.lost = true
			err = fmt.Errorf("panic in the driver or a hook: %v\n%s", p, debug.Stack())
		}
	}()
	s.InTx = c.tx != nil
	if c.hooks.Before != nil {
		if err := c.hooks.Before(s); err != nil {
			c.lost = true
			return err
		}
	}
	err = do()
	if c.hooks.After != nil && !errors.Is(err, driver.ErrSkip) {
		told := c.hooks.After(s, err)
		c.lost = c.lost || (err == nil && told != nil)
		err = told
	}
	return err
}

// acquire is step for a statement that opens something. If a hook then fails the statement, acquire releases that.
// It never touches a value that came with the driver's error, which may be a typed nil.
func acquire[T any](c *tapConn, s Statement, open func() (T, error), release func(T) error) (T, error) {
	var value, none T
	opened := false
	err := c.step(s, func() (err error) {
		value, err = open()
		opened = err == nil
		return err
	})
	if err == nil {
		return value, nil
	}
	if opened {
		_ = release(value)
	}
	return none, err
}

// Close implements [driver.Conn]: it closes the connection for good.
func (c *tapConn) Close() error {
	if c.hooks.Close != nil {
		c.hooks.Close(c.owner)
	}
	pool.Discard(c.owner)
	if err := c.owner.Close(); err != nil && !errors.Is(err, sql.ErrConnDone) {
		return err
	}
	return nil
}

// Begin implements [driver.Conn].
func (c *tapConn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

// BeginTx implements [driver.ConnBeginTx].
func (c *tapConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	tx, err := acquire(c, Statement{Ctx: ctx, Kind: "begin"}, func() (driver.Tx, error) {
		if b, ok := c.conn.(driver.ConnBeginTx); ok {
			return b.BeginTx(ctx, opts)
		}
		return c.conn.Begin() //nolint:staticcheck // such a driver has no BeginTx
	}, driver.Tx.Rollback)
	if err != nil {
		return nil, err
	}
	c.tx = ctx
	return &tapTx{c, tx}, nil
}

type tapTx struct {
	c  *tapConn
	tx driver.Tx
}

// Commit implements [driver.Tx].
func (t *tapTx) Commit() error {
	defer func() { t.c.tx = nil }()
	return t.c.step(Statement{Ctx: t.c.tx, Kind: "commit"}, t.tx.Commit)
}

// Rollback implements [driver.Tx].
func (t *tapTx) Rollback() error {
	defer func() { t.c.tx = nil }()
	return t.c.step(Statement{Ctx: t.c.tx, Kind: "rollback"}, t.tx.Rollback)
}

// Prepare implements [driver.Conn].
func (c *tapConn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

// PrepareContext implements [driver.ConnPrepareContext].
func (c *tapConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if c.hooks.Prepare != nil {
		c.hooks.Prepare()
	}
	var stmt driver.Stmt
	var err error
	if p, ok := c.conn.(driver.ConnPrepareContext); ok {
		stmt, err = p.PrepareContext(ctx, query)
	} else {
		stmt, err = c.conn.Prepare(query)
	}
	if err != nil {
		return nil, err
	}
	return &tapStmt{stmt, c, query}, nil
}

// tapStmt is a prepared statement. Some drivers prepare every statement with arguments.
type tapStmt struct {
	driver.Stmt
	c     *tapConn
	query string
}

// ExecContext implements [driver.StmtExecContext].
func (s *tapStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (res driver.Result, err error) {
	err = s.c.step(Statement{Ctx: ctx, Kind: "exec", SQL: s.query, Args: args, Prepared: true}, func() (err error) {
		if e, ok := s.Stmt.(driver.StmtExecContext); ok {
			res, err = e.ExecContext(ctx, args)
		} else {
			res, err = s.Exec(values(args))
		}
		return err
	})
	return res, err
}

// QueryContext implements [driver.StmtQueryContext].
func (s *tapStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return acquire(s.c, Statement{Ctx: ctx, Kind: "query", SQL: s.query, Args: args, Prepared: true}, func() (driver.Rows, error) {
		if q, ok := s.Stmt.(driver.StmtQueryContext); ok {
			return q.QueryContext(ctx, args)
		}
		return s.Query(values(args))
	}, driver.Rows.Close)
}

// CheckNamedValue implements [driver.NamedValueChecker].
func (s *tapStmt) CheckNamedValue(v *driver.NamedValue) error {
	if n, ok := s.Stmt.(driver.NamedValueChecker); ok {
		return n.CheckNamedValue(v)
	}
	return s.c.CheckNamedValue(v)
}

func values(args []driver.NamedValue) []driver.Value {
	list := make([]driver.Value, len(args))
	for i, a := range args {
		list[i] = a.Value
	}
	return list
}

// ExecContext implements [driver.ExecerContext].
func (c *tapConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (res driver.Result, err error) {
	e, ok := c.conn.(driver.ExecerContext)
	if !ok {
		return nil, driver.ErrSkip
	}
	err = c.step(Statement{Ctx: ctx, Kind: "exec", SQL: query, Args: args}, func() (err error) {
		res, err = e.ExecContext(ctx, query, args)
		return err
	})
	return res, err
}

// QueryContext implements [driver.QueryerContext].
func (c *tapConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	q, ok := c.conn.(driver.QueryerContext)
	if !ok {
		return nil, driver.ErrSkip
	}
	return acquire(c, Statement{Ctx: ctx, Kind: "query", SQL: query, Args: args}, func() (driver.Rows, error) {
		return q.QueryContext(ctx, query, args)
	}, driver.Rows.Close)
}

// CheckNamedValue implements [driver.NamedValueChecker].
func (c *tapConn) CheckNamedValue(v *driver.NamedValue) error {
	if n, ok := c.conn.(driver.NamedValueChecker); ok {
		return n.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

// Ping implements [driver.Pinger].
func (c *tapConn) Ping(ctx context.Context) error {
	if p, ok := c.conn.(driver.Pinger); ok {
		return p.Ping(ctx)
	}
	return nil
}

// ResetSession implements [driver.SessionResetter].
func (c *tapConn) ResetSession(ctx context.Context) error {
	if r, ok := c.conn.(driver.SessionResetter); ok {
		return r.ResetSession(ctx)
	}
	return nil
}

// IsValid implements [driver.Validator].
func (c *tapConn) IsValid() bool {
	if c.lost {
		return false
	}
	if v, ok := c.conn.(driver.Validator); ok {
		return v.IsValid()
	}
	return true
}
