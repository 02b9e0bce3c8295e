package ora

import (
	"context"
	"database/sql/driver"
	"errors"
)

// A preparedQuery keeps its text until it runs.
type preparedQuery struct {
	conn *conn
	text string
}

func (c *conn) PrepareContext(_ context.Context, text string) (driver.Stmt, error) {
	return preparedQuery{c, text}, nil
}

func (preparedQuery) Close() error  { return nil }
func (preparedQuery) NumInput() int { return -1 }

func (preparedQuery) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }

func (preparedQuery) Query([]driver.Value) (driver.Rows, error) { return nil, errors.ErrUnsupported }

func (q preparedQuery) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return q.conn.QueryContext(ctx, q.text, args)
}

func (q preparedQuery) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return q.conn.ExecContext(ctx, q.text, args)
}

func (q preparedQuery) CheckNamedValue(v *driver.NamedValue) error { return q.conn.CheckNamedValue(v) }
