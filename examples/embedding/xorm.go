package embedding

import (
	"context"
	"database/sql"
	"errors"

	"xorm.io/xorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
)

// XormTx runs the outbox's statements in a session's transaction, and ends it through the session.
type XormTx struct {
	*sql.Tx
	Session *xorm.Session
}

// Commit also runs the session's after-commit hooks.
func (tx XormTx) Commit() error { return tx.end(tx.Session.Commit) }

// Rollback also closes the session, as Commit does.
func (tx XormTx) Rollback() error { return tx.end(tx.Session.Rollback) }

func (tx XormTx) end(commitOrRollback func() error) error {
	defer tx.Session.Close()
	if !tx.Session.IsInTx() {
		return sql.ErrTxDone // xorm would report success, even after a handler's rollback
	}
	return commitOrRollback()
}

// BeginXorm returns a Begin for an engine. Call it once, and pass the result to each HandleWith.
func BeginXorm(engine *xorm.Engine) consumer.Begin[XormTx] {
	return func(ctx context.Context, _ *sql.DB, opts *sql.TxOptions) (XormTx, outbox.Tx, error) {
		session := engine.NewSession().Context(ctx)
		if err := session.BeginTx(opts); err != nil { // older versions, such as 1.4, have only Begin()
			return XormTx{}, nil, errors.Join(err, session.Close())
		}
		tx := XormTx{session.Tx().Tx, session}
		return tx, tx, nil
	}
}
