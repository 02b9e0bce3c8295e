package sqlite

import (
	"context"
	"database/sql"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// store is SQLite bound to its tables.
type store struct {
	sqlstore.Stamps
	tables  dialect.Tables
	sql     statements
	advisor diagnose.Advisor
	// writing is the lock that the store's current write transaction holds.
	writing chan struct{}
	// repaired is when repairStatistics last looked.
	repaired atomic.Pointer[time.Time]
	// settlements queues the calls of Settle for a group commit.
	settlements settlements
	// spans holds each lane's [span].
	spans sync.Map
	// statements holds the result of each call of PrepareContext, by [preparedKey].
	statements sync.Map
	// inserts runs the inserts of callers' transactions.
	inserts inserts
	// unpackable is how many more reads will skip readPacked, after a batch could not be packed.
	unpackable atomic.Int64
}

// exec runs one statement in a transaction of its own and returns how many rows it
// matched.
func (s *store) exec(ctx context.Context, db dialect.DB, statement string, args ...any) (n int, err error) {
	err = s.write(ctx, db, func(tx *sql.Tx) (err error) {
		n, err = affected(tx.ExecContext(ctx, statement, args...))
		return err
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// affected returns a result's row count.
func affected(result sql.Result, err error) (int, error) {
	if err != nil {
		return 0, err
	}
	n, err := result.RowsAffected()
	return int(n), err
}

// query reads all rows of a statement and closes it before it returns: an open
// read keeps the WAL from being checkpointed. It stops early when scan returns
// false.
func query(ctx context.Context, q sqlstore.Querier, scan func(rows *sql.Rows) (more bool, err error), statement string, args ...any) error {
	rows, err := q.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		if more, err := scan(rows); err != nil || !more {
			return err
		}
	}
	// A writing statement commits in its last step, so rows.Err may report a failed commit.
	return rows.Err()
}

// values returns the rows of a one-column query.
func values[T any](ctx context.Context, q sqlstore.Querier, statement string, args ...any) ([]T, error) {
	return sqlstore.Query(ctx, q, sqlstore.One[T], statement, args...)
}

// list encodes numbers as a JSON array for json_each.
func list(numbers []int64) string {
	text := make([]byte, 0, 2+12*len(numbers))
	text = append(text, '[')
	for i, n := range numbers {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(text, n, 10)
	}
	return string(append(text, ']'))
}
