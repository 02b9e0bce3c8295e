package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// on returns the querier for single statements. That is db itself, unless Inspect has seen a
// session whose default is stricter than READ COMMITTED. At SERIALIZABLE even a relay's reads
// can make a producer's commit fail. [store.setFormats] needs a transaction too.
func (s *store) on(db dialect.DB) querier {
	if s.strict.Load() || s.reformats.Load() {
		return readCommitted{db, s.setFormats}
	}
	return db
}

// readCommitted marks a pool on which run, exec, query and query1 give each statement
// a transaction. A session setting would be cheaper, but would reach the application's
// own transactions through a shared pool or a pooler.
type readCommitted struct {
	dialect.DB
	first func(context.Context, *sql.Tx) error // if set, it runs first in the transaction
}

// idleTimeoutSQL makes the server free a transaction's locks if a network failure cuts off the client.
const idleTimeoutSQL = `SET LOCAL idle_in_transaction_session_timeout = '30s'`

// isolated runs one statement in a READ COMMITTED transaction.
func isolated[T any](ctx context.Context, db readCommitted, statement func(*sql.Tx) (T, error)) (T, error) {
	var result, zero T
	_, err := inTx(ctx, db, func(tx *sql.Tx) (_ bool, err error) {
		err = run(ctx, tx, idleTimeoutSQL)
		if err == nil && db.first != nil {
			err = db.first(ctx, tx)
		}
		if err == nil {
			result, err = statement(tx)
		}
		return true, err
	})
	if err != nil {
		return zero, err
	}
	return result, nil
}
