package guard

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"

	goora "github.com/sijms/go-ora/v2"
)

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
	result, err := s.driverStmt.ExecContext(ctx, args)
	return result, s.conn.after(ctx, err)
}

// QueryContext implements [driver.StmtQueryContext].
func (s guardedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := s.driverStmt.QueryContext(ctx, args)
	return s.conn.guardRows(rows, s.conn.after(ctx, err))
}

// Close implements [driver.Stmt].
func (s guardedStmt) Close() error { return s.conn.note(s.driverStmt.Close()) }

// guardRows returns a query's result. Beside an error go-ora returns a nil *DataSet, whose methods would panic.
func (c *guardedConn) guardRows(rows driver.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	if set, ok := rows.(*goora.DataSet); ok {
		return guardedRows{set, c}, nil
	}
	return nil, errors.Join(ErrDriver, rows.Close())
}

// guardedRows call the server to fetch further rows, and to close their cursor.
type guardedRows struct {
	*goora.DataSet
	conn *guardedConn
}

// Next implements [driver.Rows].
func (r guardedRows) Next(dest []driver.Value) error {
	err := r.DataSet.Next(dest)
	if errors.Is(err, io.EOF) { // the end of the rows; go-ora reports that of the socket as driver.ErrBadConn
		return err
	}
	return r.conn.note(err)
}

// Close implements [driver.Rows].
func (r guardedRows) Close() error { return r.conn.note(r.DataSet.Close()) }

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
	err = t.conn.note(err)
	t.conn.inTx = err != nil
	if err == nil || errors.Is(err, driver.ErrBadConn) {
		return err
	}
	return fmt.Errorf("%w: %w", driver.ErrBadConn, err)
}
