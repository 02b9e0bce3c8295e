package sqlite

import (
	"context"
	"database/sql"
	"runtime"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Compiling a statement of steady traffic costs more than running it, so the store keeps those few prepared.
// That saves a third of the relay's CPU.

// preparedKey is the key of store.statements.
type preparedKey struct {
	pool *sql.DB
	text string
}

// prepared holds statements by their text. It lacks those that could not be prepared.
type prepared map[string]*sql.Stmt

// prepare has db compile each statement once for each connection. It does nothing unless db is
// a pool. Call it outside a transaction, since the pool may have only one connection.
func (s *store) prepare(ctx context.Context, db dialect.DB, texts ...string) prepared {
	pool, ok := db.(*sql.DB)
	if !ok {
		return nil
	}
	p := make(prepared, len(texts))
	for _, text := range texts {
		key := preparedKey{pool, text}
		kept, ok := s.statements.Load(key)
		if !ok {
			stmt, err := pool.PrepareContext(ctx, text)
			if err != nil {
				continue // the statement reports the error when it runs
			}
			// A store has no Close, and its pool may live on. Closing can block, which a cleanup must not.
			runtime.AddCleanup(s, func(stmt *sql.Stmt) { go stmt.Close() }, stmt) //nolint:errcheck // nobody could act on it
			kept, _ = s.statements.LoadOrStore(key, stmt)
		}
		p[text], _ = kept.(*sql.Stmt)
	}
	return p
}

// on returns db with the prepared statements.
func (p prepared) on(db dialect.DB) sqlstore.Querier { return preparedDB{db, p} }

// in returns tx with the prepared statements.
func (p prepared) in(tx *sql.Tx) dialect.Tx { return preparedTx{tx, p} }

type preparedDB struct {
	db       dialect.DB
	prepared prepared
}

func (p preparedDB) QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error) {
	if stmt := p.prepared[text]; stmt != nil {
		return stmt.QueryContext(ctx, args...)
	}
	return p.db.QueryContext(ctx, text, args...)
}

type preparedTx struct {
	*sql.Tx
	prepared prepared
}

func (p preparedTx) ExecContext(ctx context.Context, text string, args ...any) (sql.Result, error) {
	if stmt := p.prepared[text]; stmt != nil {
		return p.StmtContext(ctx, stmt).ExecContext(ctx, args...) //nolint:sqlclosecheck // it ends with the transaction
	}
	return p.Tx.ExecContext(ctx, text, args...)
}
