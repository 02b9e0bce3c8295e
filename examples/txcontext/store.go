// Package txcontext shows a service that keeps its transaction in the context. Its repositories enqueue there, a nested
// transaction is a savepoint, and the outermost commit wakes the relay. See docs/produce/libraries.md.
//
// The statements for savepoints suit PostgreSQL, MySQL, MariaDB and SQLite.
package txcontext

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox"
)

// A Store runs transactions in the database of an outbox.
type Store struct{ box *outbox.Outbox }

// NewStore returns a store on the pool of box.
func NewStore(box *outbox.Outbox) *Store { return &Store{box} }

type txKey struct{}

// A transaction is what the context carries. Only one goroutine may use it at a time.
type transaction struct {
	*sql.Tx

	keys       []string // one for each message; that of a rolled-back message only costs the relay a read
	savepoints int      // how many have been named
}

var errNoTx = errors.New("not in a transaction: use WithTx")

// Exec runs a repository's statement in the transaction of ctx, or else on the pool.
func (s *Store) Exec(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if tx, ok := ctx.Value(txKey{}).(*transaction); ok {
		return tx.ExecContext(ctx, query, args...)
	}
	return s.box.DB().ExecContext(ctx, query, args...)
}

// Enqueue writes m in the transaction of ctx. It fails if there is none, since m would not commit with its change.
func (s *Store) Enqueue(ctx context.Context, m outbox.Message) error {
	tx, ok := ctx.Value(txKey{}).(*transaction)
	if !ok {
		return errNoTx
	}
	tx.keys = append(tx.keys, m.Key)
	_, err := s.box.Enqueue(ctx, tx.Tx, m)
	return err
}

// Join returns a context that carries a handler's transaction. The consumer commits it, and wakes the relay.
func Join(ctx context.Context, tx *sql.Tx) context.Context {
	return context.WithValue(ctx, txKey{}, &transaction{Tx: tx})
}

// WithTx calls f in a new transaction, or in a savepoint if ctx has one. If f fails or panics, its writes and
// messages are rolled back.
//
//nolint:contextcheck // a wake-up outlasts the request
func (s *Store) WithTx(ctx context.Context, f func(context.Context) error) error {
	if tx, ok := ctx.Value(txKey{}).(*transaction); ok {
		return tx.nest(ctx, f)
	}
	begun, err := s.box.DB().BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	tx := &transaction{Tx: begun}
	defer tx.Rollback() //nolint:errcheck // it does nothing after a commit, and an earlier error matters more
	if err := f(context.WithValue(ctx, txKey{}, tx)); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	if len(tx.keys) > 0 {
		s.box.WakeKeys(tx.keys...)
	}
	return nil
}

// nest calls f in a savepoint.
func (tx *transaction) nest(ctx context.Context, f func(context.Context) error) (err error) {
	tx.savepoints++
	savepoint := fmt.Sprintf("SAVEPOINT nested_%d", tx.savepoints)
	if _, err := tx.ExecContext(ctx, savepoint); err != nil {
		return err
	}
	released := false
	defer func() {
		if !released {
			err = errors.Join(err, tx.undo(ctx, savepoint))
		}
	}()
	if err := f(ctx); err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, "RELEASE "+savepoint)
	released = err == nil
	return err
}

// undo rolls back to a savepoint. If it cannot, it ends the whole transaction, because the caller may ignore the
// error and go on. After a deadlock on MySQL, each further statement would then commit by itself.
func (tx *transaction) undo(ctx context.Context, savepoint string) error {
	ctx = context.WithoutCancel(ctx) // the nested call may have had a deadline of its own
	if _, err := tx.ExecContext(ctx, "ROLLBACK TO "+savepoint); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	_, err := tx.ExecContext(ctx, "RELEASE "+savepoint)
	return err
}
