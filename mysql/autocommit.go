package mysql

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// This file runs single statements without BEGIN and COMMIT, which would be most of their cost. Each function holds on
// to one session. With autocommit=0 the statement opens a transaction, which must end before the session returns to the
// pool.

// session returns one session of db and a function that releases it. The session is nil if db cannot provide one.
func session(ctx context.Context, db dialect.DB) (c *sql.Conn, back func(), err error) {
	switch db := db.(type) {
	case *sql.Conn:
		return db, func() {}, nil
	case interface {
		Conn(ctx context.Context) (*sql.Conn, error)
	}:
		c, err = db.Conn(ctx)
		if err != nil {
			return nil, nil, err
		}
		return c, func() { _ = c.Close() }, nil
	}
	return nil, nil, nil
}

// endTx ends the session's transaction, and closes the session if that fails. For example, the driver sends nothing
// once ctx has ended, and the pool would then reuse a session with an open transaction.
func endTx(ctx context.Context, c *sql.Conn, statement string) error {
	_, err := c.ExecContext(ctx, statement)
	if err != nil {
		pool.Discard(c)
	}
	return err
}

// readDirty is like [read], but at READ UNCOMMITTED. The driver first sets the level and then begins the transaction.
// If only the second step fails, the level would apply to the session's next statement, so readDirty closes the
// session.
func readDirty(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) error) error {
	if _, ok := db.(*sql.DB); ok {
		return readAt(ctx, db, sql.LevelReadUncommitted, do) // Begin closes it
	}
	c, back, err := session(ctx, db)
	if err != nil {
		return err
	}
	if c == nil {
		return readAt(ctx, db, sql.LevelReadUncommitted, do)
	}
	defer back()
	began := false
	err = readAt(ctx, c, sql.LevelReadUncommitted, func(tx *sql.Tx) error {
		began = true
		return do(tx)
	})
	if !began {
		pool.Discard(c)
	}
	return err
}

// executor runs a statement in a session or in a transaction.
type executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// lastInsertID runs a statement and returns its last insert id.
func lastInsertID(ctx context.Context, e executor, statement string, args ...any) (int64, error) {
	result, err := e.ExecContext(ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	return result.LastInsertId()
}

// writeOne runs and commits a statement that changes one row, and reports whether it found the
// row. The statement's last insert id must be 0 if the row is missing or locked, odd with
// autocommit, and even otherwise.
func writeOne(ctx context.Context, db dialect.DB, statement string, args ...any) (found bool, err error) {
	var id int64
	ran, err := withoutTx(ctx, db, func(c *sql.Conn) (ended bool, err error) {
		id, err = lastInsertID(ctx, c, statement, args...)
		if err != nil || id == 0 {
			return false, err // a transaction may be open
		}
		if id%2 == 0 {
			err = endTx(ctx, c, "COMMIT")
		}
		return true, err
	})
	if ran || err != nil {
		return err == nil && id != 0, err
	}
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		id, err := lastInsertID(ctx, tx, statement, args...)
		return id != 0, err
	})
}

// withoutTx runs do on one session, outside a transaction. Afterwards it rolls back, unless do reports that no
// transaction is open. ran is false if db cannot provide a single session.
func withoutTx(ctx context.Context, db dialect.DB, do func(c *sql.Conn) (ended bool, err error)) (ran bool, err error) {
	c, back, err := session(ctx, db)
	if c == nil || err != nil {
		return false, err
	}
	defer back()
	over, err := do(c)
	if !over {
		failed := endTx(ctx, c, "ROLLBACK")
		if err == nil {
			err = failed
		}
	}
	return true, explain(ctx, err)
}
