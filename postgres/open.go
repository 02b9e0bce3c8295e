package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// Open returns a pool for a DSN in either of libpq's forms: a URL or key=value pairs. It
// accepts every option and environment variable that pgx does. Like [sql.Open], it does not
// connect.
//
// Open also takes the DSN of a service that uses pgxpool, lib/pq or bun's pgdriver. It ignores their
// options for the pool, timeouts and keepalives. With binary_parameters=yes, the default of
// default_query_exec_mode is exec.
//
// The option password_file names a file with the password. Open reads it, and so does each
// new connection, so the password may change while the pool is open. The file overrides PGPASSWORD
// and .pgpass. White space around the password and a byte order mark are ignored. If the file is
// missing or empty, a connection waits up to a second for it.
//
// The pool opens at most 20 connections and closes those idle for five minutes;
// [sql.DB.SetMaxOpenConns] raises the bound. Unless the DSN says otherwise, the
// application name is "outbox" and connecting times out after ten seconds. Open sends no
// other session setting, because a pooler may refuse it. It ignores white space around
// the DSN. An error never shows the DSN, which may hold a password.
//
// If the server has reached a limit on connections, calls wait for those that are open. After
// five seconds the pool tries to open more, and from then on may keep all its connections idle.
//
// The pool replaces a connection that has refused a write as read-only, so that it follows a switchover.
// While the database stays read-only, it limits how often, with pauses of up to ten seconds. Writes do
// not wait for that: they fail at once. A call that waits for a full pool may meanwhile fail with
// [driver.ErrBadConn].
func Open(dsn string) (*sql.DB, error) { return OpenWithPassword(dsn, nil) }

// OpenWithPassword is like [Open], but calls password for each new connection, perhaps
// concurrently. It suits tokens that expire, such as those of RDS IAM. The DSN must have no
// password of its own. If password is nil, it is the same as Open.
func OpenWithPassword(dsn string, password func(context.Context) (string, error)) (*sql.DB, error) {
	config, source, err := parse(secret.Trim(dsn), password)
	if err != nil {
		return nil, err
	}
	var db *sql.DB
	retiring := retireReadOnly(config, func() bool { return pool.Retire(db) })
	db = pool.Open(newConnector(config, source, append(pingIdle(), retiring)), isFull)
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	db.SetConnMaxIdleTime(5 * time.Minute)
	return db, nil
}

// Tx adapts a native pgx transaction for enqueueing and for recording in the inbox. The
// adapter never commits or rolls back.
func Tx(tx pgx.Tx) dialect.Tx { return nativeTx{tx} }

type nativeTx struct{ tx pgx.Tx }

// ExecContext runs the statement in the transaction.
func (t nativeTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	tag, err := t.tx.Exec(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return driver.RowsAffected(tag.RowsAffected()), nil
}

var errCallersTx = errors.New("the transaction is the caller's: end it on the pgx.Tx itself")

// Commit returns an error, because the caller owns the transaction.
func (nativeTx) Commit() error { return errCallersTx }

// Rollback returns an error, because the caller owns the transaction.
func (nativeTx) Rollback() error { return errCallersTx }

// InTx runs a business transaction on a pgx connection. It sends the enqueued messages
// together with the COMMIT, so they cost no extra round trip:
//
//	err := postgres.InTx(ctx, conn, func(tx pgx.Tx, last dialect.Tx) error {
//		if _, err := tx.Exec(ctx, "INSERT INTO orders ..."); err != nil {
//			return err
//		}
//		_, err := box.Enqueue(ctx, last, message)
//		return err
//	})
//
// Messages enqueued in last are written after every statement in tx, whatever the order of
// the calls. InTx returns their errors, and the dialect's Classify recognizes a duplicate
// id among them. Statements in last have no results, so the inbox refuses it.
//
// If do returns an error or panics, or anything else fails, InTx rolls back. The function
// do must not end the transaction. If the context ends or the connection breaks during the
// COMMIT, the outcome is unknown. Like the connection, InTx serves one goroutine at a time.
// An error that the end of ctx causes also matches ctx.Err().
// Call WakeKeys on the outbox afterwards, as after any commit.
func InTx(ctx context.Context, conn *pgx.Conn, do func(tx pgx.Tx, last dialect.Tx) error) (err error) {
	defer func() { err = sqltx.MatchContext(ctx, engine{}, err) }()
	tx, err := conn.Begin(ctx)
	if err != nil {
		return err
	}
	defer func() {
		if conn.IsClosed() || conn.PgConn().TxStatus() == 'I' {
			return
		}
		ended, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		undone := tx.Rollback(ended)
		if err == nil && undone != nil {
			err = undone
		}
	}()
	var last deferred
	if err := do(tx, &last); err != nil {
		return err
	}
	last.queue("COMMIT")
	sent := conn.SendBatch(ctx, &last.batch)
	var tag pgconn.CommandTag
	for _, explain := range last.explain {
		tag, err = sent.Exec()
		if err != nil {
			_ = sent.Close() // the first error is the one to report
			return explain(hint(err))
		}
	}
	if err := sent.Close(); err != nil {
		return hint(err)
	}
	if tag.String() != "COMMIT" {
		return pgx.ErrTxCommitRollback // the function do ignored a failed statement
	}
	return nil
}

// deferred is a transaction whose statements run with the commit.
type deferred struct {
	batch   pgx.Batch
	explain []func(error) error // one per statement, to translate its error
}

func (d *deferred) queue(query string, args ...any) {
	d.batch.Queue(query, args...)
	d.explain = append(d.explain, func(err error) error { return err })
}

// ExecContext queues the statement.
func (d *deferred) ExecContext(_ context.Context, query string, args ...any) (sql.Result, error) {
	d.queue(query, args...)
	return later{}, nil
}

// Commit returns an error, because InTx owns the transaction.
func (*deferred) Commit() error { return errCallersTx }

// Rollback returns an error, because InTx owns the transaction.
func (*deferred) Rollback() error { return errCallersTx }

// later is the result of a statement that has not run yet.
type later struct{}

var errLater = errors.New("the statement runs with the commit, so its result is not available yet: use the transaction itself")

func (later) LastInsertId() (int64, error) { return 0, errLater }
func (later) RowsAffected() (int64, error) { return 0, errLater }

// native returns the pgx connection inside a driver connection.
func native(driverConn any) (*pgx.Conn, error) {
	c, ok := pool.ConnAs[*stdlib.Conn](driverConn)
	if !ok {
		return nil, fmt.Errorf("%w: connection is a %T: open the pool through pgx's stdlib, and without a wrapper that hides pgx", errors.ErrUnsupported, driverConn)
	}
	return c.Conn(), nil
}
