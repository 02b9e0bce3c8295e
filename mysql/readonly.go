package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"

	"github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// This file replaces connections that refuse writes. The driver's option rejectReadOnly does that too, but it hides the
// server's error and has no rate limit.

// openRetiring returns a pool of c's connections that replaces the read-only ones.
func openRetiring(c driver.Connector) *sql.DB {
	r := &retiring{Connector: c}
	r.db = pool.Open(r, isFull)
	return r.db
}

// retiring is a connector whose connections leave their pool after they have refused a write.
type retiring struct {
	driver.Connector
	db *sql.DB
}

// Connect implements [driver.Connector].
func (r *retiring) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := r.Connector.Connect(ctx)
	conn, ok := inner.(driverConn)
	if err != nil || !ok {
		return inner, err
	}
	return &retiringConn{driverConn: conn, db: r.db}, nil
}

type retiringConn struct {
	driverConn
	db      *sql.DB
	retired bool
}

// note returns a statement's error, and retires the connection if it only reads.
func (c *retiringConn) note(err error) error {
	if !c.retired && isReadOnly(err) {
		c.retired = pool.Retire(c.db)
	}
	return err
}

// isReadOnly reports whether the server has refused a write. It is cheap for the ErrSkip that precedes a prepared statement.
func isReadOnly(err error) bool {
	server, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && classifyServer(server) == dialect.ReadOnly
}

// IsValid implements [driver.Validator].
func (c *retiringConn) IsValid() bool { return !c.retired && c.driverConn.IsValid() }

// ExecContext implements [driver.ExecerContext].
func (c *retiringConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	result, err := c.driverConn.ExecContext(ctx, query, args)
	return result, c.note(err)
}

// QueryContext implements [driver.QueryerContext].
func (c *retiringConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := c.driverConn.QueryContext(ctx, query, args)
	return rows, c.note(err)
}

// PrepareContext implements [driver.ConnPrepareContext].
func (c *retiringConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	inner, err := c.driverConn.PrepareContext(ctx, query)
	stmt, ok := inner.(driverStmt)
	if err != nil || !ok {
		return inner, c.note(err)
	}
	return retiringStmt{stmt, c}, nil
}

// driverStmt is what package sql uses of the driver's statements.
type driverStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
	driver.NamedValueChecker
}

type retiringStmt struct {
	driverStmt
	conn *retiringConn
}

// ExecContext implements [driver.StmtExecContext].
func (s retiringStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	result, err := s.driverStmt.ExecContext(ctx, args)
	return result, s.conn.note(err)
}

// QueryContext implements [driver.StmtQueryContext].
func (s retiringStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := s.driverStmt.QueryContext(ctx, args)
	return rows, s.conn.note(err)
}
