package mysql

import (
	"context"
	"database/sql"
	"sync/atomic"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// store is the dialect bound to its tables.
type store struct {
	tables dialect.Tables
	sql    statements
	// beforeSwap runs before Migrate swaps the meta table. Tests replace it.
	beforeSwap func(context.Context) error
	// polled holds after a poll in a transaction, if the session had autocommit.
	polled hint
	// few holds after a query found fewer than readyAboveRows rows in all lanes, and many after
	// one found more. Counting them again would pass every row that a drain has just deleted.
	few, many hint
	// For each lane, backlog reports whether its last read filled the batch. claimed is the epoch of
	// this store's last claim. aged is the last seq of the latest batch that was at least rangeAge
	// old. They cover all possible lanes, because the schema may gain some.
	backlog [dialect.MaxLanes]atomic.Bool
	claimed [dialect.MaxLanes]atomic.Int64
	aged    [dialect.MaxLanes]atomic.Int64
}

var (
	_ dialect.Store   = (*store)(nil)
	_ dialect.Sweeper = (*store)(nil)
)

// listBytes bounds a list in one statement. It is far below any max_allowed_packet in
// practical use, so the server need not be asked.
const listBytes = 128 << 10

// execList runs a statement whose first argument is a list. It splits a long list, keeps
// its order, and skips an empty one.
func execList[T any](ctx context.Context, tx *sql.Tx, statement string, list []T, args ...any) error {
	if len(list) == 0 {
		return nil
	}
	if text := sqlstore.JSON(list); len(text) <= listBytes || len(list) == 1 {
		return sqlstore.Exec(ctx, tx, statement, append([]any{text}, args...)...)
	}
	if err := execList(ctx, tx, statement, list[:len(list)/2], args...); err != nil {
		return err
	}
	return execList(ctx, tx, statement, list[len(list)/2:], args...)
}
