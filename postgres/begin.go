package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
)

// Begin begins a native pgx transaction on a connection of db, for a consumer's handlers:
//
//	consumer.HandleWith(billing, postgres.Begin, OrderPlaced, func(ctx context.Context, tx pgx.Tx, o Order) error {
//		return queries.New(tx).CreateInvoice(ctx, o.ID)
//	})
//
// db must use pgx's driver, as the results of [Open] and stdlib.OpenDBFromPool do. A wrapper's connection needs a method
// Raw, WrappedConn or Unwrap that returns the driver.Conn inside. The transaction bypasses the wrapper.
//
// Only Commit or Rollback of own returns the connection to the pool. If the transaction is still open a second after
// ctx has ended, Begin closes the connection, which rolls it back. An attempt fails if its handler leaves rows open.
func Begin(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (tx pgx.Tx, own dialect.Tx, err error) {
	options, err := txOptions(opts)
	if err != nil {
		return nil, nil, sqltx.SetupError{Err: err}
	}
	t := &ownTx{ctx: ctx}
	t.conn, err = db.Conn(ctx)
	if err != nil {
		return nil, nil, err
	}
	// Package sql does not touch a connection that is taken and has no transaction of its own.
	var conn *pgx.Conn
	err = t.conn.Raw(func(driven any) (err error) {
		conn, err = native(driven)
		if err != nil {
			err = sqltx.SetupError{Err: fmt.Errorf("a handler with a pgx.Tx needs PostgreSQL and pgx, in tests too: %w; or take a *sql.Tx, with consumer.Handle", err)}
		}
		return err
	})
	if err == nil {
		t.tx, err = conn.BeginTx(ctx, options)
	}
	if err != nil {
		_ = t.conn.Close()
		return nil, nil, hint(err)
	}
	socket := conn.PgConn().Conn()
	t.stop = context.AfterFunc(ctx, func() {
		time.AfterFunc(time.Second, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			if !t.ended {
				_ = socket.Close()
			}
		})
	})
	return t.tx, sqltx.Join(nativeTx{t.tx}, t), nil
}

// Messages may share a transaction of Begin, and a consumer may try it at its start.
var _ = sqltx.IDOfBegin(Begin).MarkPlain()

func txOptions(opts *sql.TxOptions) (options pgx.TxOptions, err error) {
	if opts == nil {
		return options, nil
	}
	level, known := map[sql.IsolationLevel]pgx.TxIsoLevel{
		sql.LevelDefault: "", sql.LevelReadUncommitted: pgx.ReadUncommitted, sql.LevelReadCommitted: pgx.ReadCommitted,
		sql.LevelRepeatableRead: pgx.RepeatableRead, sql.LevelSnapshot: pgx.RepeatableRead, sql.LevelSerializable: pgx.Serializable,
	}[opts.Isolation]
	if !known {
		return options, fmt.Errorf("%w: PostgreSQL has no isolation level %v", errors.ErrUnsupported, opts.Isolation)
	}
	options.IsoLevel = level
	if opts.ReadOnly {
		options.AccessMode = pgx.ReadOnly
	}
	return options, nil
}

// An ownTx ends a native transaction as a [sql.Tx] would.
type ownTx struct {
	ctx  context.Context //nolint:containedctx // as in sql.Tx
	conn *sql.Conn
	tx   pgx.Tx
	stop func() bool

	mu    sync.Mutex
	ended bool
}

// Commit implements driver.Tx.
func (t *ownTx) Commit() error {
	if t.ctx.Err() != nil {
		_ = t.Rollback()
		return sql.ErrTxDone
	}
	busy := t.tx.Conn().PgConn().IsBusy()
	err := t.release(t.tx.Commit(t.ctx))
	if busy && err != nil {
		return fmt.Errorf("%w: the handler left rows open: close each pgx.Rows and scan each pgx.Row", err)
	}
	return err
}

// Rollback implements driver.Tx.
func (t *ownTx) Rollback() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), 10*time.Second)
	defer cancel()
	return t.release(t.tx.Rollback(ctx))
}

func (t *ownTx) release(err error) error {
	t.stop()
	t.mu.Lock()
	t.ended = true
	t.mu.Unlock()
	_ = t.conn.Close() // it fails only if it is closed already
	if errors.Is(err, pgx.ErrTxClosed) {
		return sql.ErrTxDone
	}
	return hint(err)
}
