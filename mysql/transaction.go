package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"

	"github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// A transaction rolls back when its context ends. Package sql would do that too, but in the background, so a
// program could exit before its abandoned session is killed.
type transaction struct {
	ctx  context.Context //nolint:containedctx // as in sql.Tx
	conn *sql.Conn
	back func()

	tx           *sql.Tx
	stopWatching func() bool
	ending       sync.Once
}

func (t *transaction) begin(opts *sql.TxOptions) (err error) {
	beginning, interrupt := context.WithCancel(context.WithoutCancel(t.ctx))
	detach := context.AfterFunc(t.ctx, interrupt)
	t.tx, err = t.conn.BeginTx(beginning, opts)
	detached := detach()
	if err != nil {
		pool.Discard(t.conn) // the isolation level may be set, and would apply to the session's next statement
		return err
	}
	if !detached {
		return t.ctx.Err() // package sql rolls back
	}
	t.stopWatching = context.AfterFunc(t.ctx, func() { _ = t.end(t.tx.Rollback) })
	return nil
}

// Commit implements driver.Tx.
func (t *transaction) Commit() error {
	if t.ctx.Err() != nil {
		_ = t.Rollback()
		return fmt.Errorf("%w: %w", t.ctx.Err(), sql.ErrTxDone)
	}
	t.stopWatching()
	return t.end(t.tx.Commit)
}

// Rollback implements driver.Tx.
func (t *transaction) Rollback() error {
	t.stopWatching()
	return t.end(t.tx.Rollback)
}

// end commits or rolls back. Later calls wait for the first.
func (t *transaction) end(how func() error) error {
	err := sql.ErrTxDone
	t.ending.Do(func() {
		defer t.back()
		err = how()
		_, refused := errors.AsType[*mysql.MySQLError](err)
		if err != nil && !refused {
			pool.Discard(t.conn)
		}
	})
	return err
}
