package sqlserver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/handling"
)

// replyGrace is how long a transaction waits for the server after its context has ended, or its handler has returned.
const replyGrace = 2 * time.Second

var _ dialect.Beginner = engine{}

// Begin implements [dialect.Beginner]. The end of ctx rolls the transaction back, but the
// driver learns of it only after replyGrace. Under an ended context, go-mssqldb returns from
// a rollback while it still reads the reply. That read races with the next user of the
// connection, or of its buffer.
func (engine) Begin(ctx context.Context, db dialect.DB, opts *sql.TxOptions) (*sql.Tx, driver.Tx, error) {
	t, err := newTransaction(ctx, db, opts)
	if pool, ok := db.(*sql.DB); ok && errors.Is(err, driver.ErrBadConn) {
		// Each try discards a connection that broke while it was idle.
		for left := pool.Stats().Idle + 2; left > 0 && errors.Is(err, driver.ErrBadConn); left-- {
			t, err = newTransaction(ctx, db, opts)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	return t.tx, t, nil
}

func newTransaction(ctx context.Context, db dialect.DB, opts *sql.TxOptions) (*transaction, error) {
	conn, release, err := sqlstore.Pin(ctx, db) // replyGrace does not apply to this wait
	if err != nil {
		return nil, err
	}
	if conn != nil {
		db = conn
	}
	outliving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopGrace := context.AfterFunc(ctx, func() { time.AfterFunc(replyGrace, cancel) })
	t := &transaction{ctx: ctx, conn: conn, ended: make(chan struct{}), release: func() { release(); stopGrace(); cancel() }}
	t.tx, err = db.BeginTx(timedOut{outliving}, opts) //nolint:contextcheck // it wraps outliving
	if err != nil {
		t.release()
		return nil, callersError(ctx, err)
	}
	t.stopWatching = context.AfterFunc(ctx, func() { _ = t.end(t.tx.Rollback) })
	err = ctx.Err()
	if timeout := handling.Timeout(ctx); err == nil && timeout > lockTimeout { // the pool's reset undoes it
		err = sqlstore.Exec(ctx, t.tx, fmt.Sprint("SET LOCK_TIMEOUT ", min(timeout.Milliseconds(), math.MaxInt32)))
	}
	if err != nil {
		_ = t.Rollback()
		return nil, err
	}
	return t, nil
}

// A transaction keeps the driver's context alive until the server has ended it.
type transaction struct {
	ctx          context.Context //nolint:containedctx // as in sql.Tx
	tx           *sql.Tx
	ended        chan struct{}
	release      func()
	stopWatching func() bool

	mu     sync.Mutex
	ending bool
	conn   *sql.Conn // may be nil; once ending is set, it may be closed at any time
}

// Commit implements [driver.Tx].
func (t *transaction) Commit() error {
	if t.ctx.Err() != nil {
		_ = t.Rollback()
		return sqlstore.ContextError(t.ctx, sql.ErrTxDone)
	}
	t.stopWatching()
	return explainCommit(t.end(t.tx.Commit))
}

// Rollback implements [driver.Tx].
func (t *transaction) Rollback() error {
	t.stopWatching()
	return t.end(t.tx.Rollback)
}

// end commits or rolls back. Later calls wait for the first.
func (t *transaction) end(how func() error) error {
	t.mu.Lock()
	already := t.ending
	t.ending = true
	t.mu.Unlock()
	if already {
		<-t.ended
		return callersError(t.ctx, sql.ErrTxDone)
	}
	defer close(t.ended)
	defer t.release()
	return callersError(t.ctx, how())
}

// callersError returns ctx's error in place of an error from the transaction's internal contexts.
func callersError(ctx context.Context, err error) error {
	if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return ctx.Err()
	}
	return sqlstore.ContextError(ctx, err)
}

// timedOut is a context that always reports its end as a timeout. Only after a timeout does the driver discard a
// connection whose rollback is unanswered. Otherwise the connection's next user would wait for that answer, ignoring
// its own context.
type timedOut struct {
	context.Context //nolint:containedctx // it is a context
}

// Err implements [context.Context].
func (c timedOut) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// inTx runs do in a READ COMMITTED transaction, whatever the session's level, and
// commits it if do returns true and ctx has not ended.
func inTx(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) (bool, error)) (bool, error) {
	ok, err := sqlstore.Transact(ctx, engine{}, db, &sql.TxOptions{Isolation: sql.LevelReadCommitted}, do)
	return ok, callersError(ctx, err)
}

// read runs do in a transaction and rolls it back. With READ_COMMITTED_SNAPSHOT OFF there
// is no snapshot, so a consistent read must lock the lane row.
func read(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) { return false, do(tx) })
	return err
}

// write runs do in a transaction and commits it.
func write(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) { return true, do(tx) })
	return err
}
