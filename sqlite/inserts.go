package sqlite

import (
	"context"
	"database/sql"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
)

// inserts runs the insert of one message as a prepared statement in a caller's transaction, which halves its cost.
//
// Package sql keeps each binding of a statement to a transaction until the commit. So inserts remembers the bindings of
// the latest transaction, and a long one stays flat. One is enough, because SQLite has one writer.
type inserts struct {
	mu     sync.Mutex
	ofPool prepared // nil until Migrate or Inspect has found the tables
	tx     *sql.Tx
	ofTx   prepared
}

// prepareInserts prepares the inserts of one message. Insert cannot do that itself: it has no pool, and its
// transaction may have the pool's only connection.
func (s *store) prepareInserts(ctx context.Context, db dialect.DB) {
	p := s.prepare(ctx, db, s.sql.insertReady+readyValuesSQL, s.sql.insertScheduled+scheduledValuesSQL)
	if len(p) == 0 {
		return
	}
	s.inserts.mu.Lock()
	defer s.inserts.mu.Unlock()
	s.inserts.ofPool, s.inserts.tx, s.inserts.ofTx = p, nil, make(prepared)
}

// exec runs an insert, as a prepared statement if it can.
func (in *inserts) exec(ctx context.Context, tx dialect.Tx, text string, args []any) error {
	if plain, ok := tx.(*sql.Tx); ok {
		if ofPool, ofTx := in.bind(ctx, plain, text); ofTx != nil {
			_, err := ofTx.ExecContext(ctx, args...)
			// A new binding fails only if tx has ended or belongs to another pool. Otherwise the insert has run, and
			// must not run again: after some errors SQLite has rolled back, and a second try would commit on its own.
			if err == nil || plain.StmtContext(ctx, ofPool).Close() == nil {
				return err
			}
		}
	}
	_, err := tx.ExecContext(ctx, text, args...)
	return err
}

// bind returns the pool's statement for text and its binding to tx, or nil if it is not prepared.
func (in *inserts) bind(ctx context.Context, tx *sql.Tx, text string) (ofPool, ofTx *sql.Stmt) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.ofPool[text] == nil {
		return nil, nil
	}
	if in.tx != tx {
		in.tx = tx
		clear(in.ofTx)
	}
	if in.ofTx[text] == nil {
		in.ofTx[text] = tx.StmtContext(ctx, in.ofPool[text]) //nolint:sqlclosecheck // it ends with the transaction
	}
	return in.ofPool[text], in.ofTx[text]
}
