package sqlserver

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Only subscribers need an index on done.pos, so the schema has none.

const countPosIndexesSQL = `
-- Counts the usable indexes of table @p1 that begin with pos, under any name.
SELECT COUNT(*) FROM sys.indexes AS i
WHERE i.object_id = OBJECT_ID(@p1, N'U') AND i.has_filter = 0 AND i.is_disabled = 0 AND i.is_hypothetical = 0
  AND EXISTS (SELECT 1 FROM sys.index_columns AS k, sys.columns AS c
    WHERE k.object_id = i.object_id AND k.index_id = i.index_id AND k.key_ordinal = 1
      AND c.object_id = k.object_id AND c.column_id = k.column_id AND c.name = N'pos')`

const indexPosSQL = `
CREATE NONCLUSTERED INDEX {name:done_pos} ON {done} (pos) WITH (ALLOW_PAGE_LOCKS = OFF)`

// hasPosIndex implements [dialect.SQL.HasPosIndex].
func (s *store) hasPosIndex(ctx context.Context, db dialect.DB) (bool, error) {
	var n int
	err := sqlstore.Row(ctx, db, read, []any{&n}, countPosIndexesSQL, s.name("{done}"))
	return n > 0, err
}

// preparePos implements [dialect.SQL.PreparePos].
func (s *store) preparePos(ctx context.Context, db dialect.DB, above int64) error {
	if err := s.indexPos(ctx, db); err != nil || above == 0 {
		return err
	}
	done, used := counter{tables: []string{"{done}"}, lock: s.sql.lockDone}, sql.Null[int64]{V: above, Valid: true}
	return write(ctx, db, func(tx *sql.Tx) error {
		if lags, err := s.lags(ctx, tx, done, used); err != nil || !lags {
			return err
		}
		return s.reseed(ctx, tx, done, used)
	})
}

// indexPos creates the index, unless the table has one.
func (s *store) indexPos(ctx context.Context, db dialect.DB) error {
	if has, err := s.hasPosIndex(ctx, db); err != nil || has {
		return err
	}
	return write(ctx, db, func(tx *sql.Tx) error {
		if err := s.lock(ctx, tx); err != nil {
			return err
		}
		if n, err := value[int](ctx, tx, countPosIndexesSQL, s.name("{done}")); err != nil || n.V > 0 {
			return err
		}
		if err := sqlstore.Exec(ctx, tx, s.name(indexPosSQL)); err != nil {
			return fmt.Errorf("create the index on %s (pos), which only the table's owner may: %w", s.name("{done}"), err)
		}
		return nil
	})
}
