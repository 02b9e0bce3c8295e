// Package astx presents a transaction that a statement has begun as a *sql.Tx.
package astx

import (
	"context"
	"database/sql"
	"database/sql/driver"
)

// Run calls f with a Tx whose statements run on conn. That Tx neither begins nor ends anything in the database.
func Run(ctx context.Context, conn *sql.Conn, f func(*sql.Tx) error) error {
	return conn.Raw(func(raw any) error {
		// Only a pool can make a Tx.
		pool := sql.OpenDB(borrowed{raw.(driver.Conn)}) //nolint:forcetypeassert // Raw passes a driver.Conn
		defer func() { _ = pool.Close() }()
		// If ctx could end the Tx, another goroutine might still use raw after Run has returned.
		tx, err := pool.BeginTx(context.WithoutCancel(ctx), nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		return f(tx)
	})
}

// borrowed passes on only statements. It is its own connector and transaction.
type borrowed struct{ driver.Conn }

func (b borrowed) Connect(context.Context) (driver.Conn, error) { return b, nil }
func (borrowed) Driver() driver.Driver                          { return nil }
func (borrowed) Close() error                                   { return nil }
func (b borrowed) Begin() (driver.Tx, error)                    { return b, nil }
func (borrowed) Commit() error                                  { return nil }
func (borrowed) Rollback() error                                { return nil }

func (b borrowed) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	if conn, ok := b.Conn.(driver.ConnPrepareContext); ok {
		return conn.PrepareContext(ctx, text)
	}
	return b.Prepare(text)
}

func (b borrowed) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if conn, ok := b.Conn.(driver.QueryerContext); ok {
		return conn.QueryContext(ctx, text, args)
	}
	return nil, driver.ErrSkip
}
