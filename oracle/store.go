package oracle

import (
	"context"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// store is the dialect bound to its tables.
type store struct {
	sqlstore.Stamps

	tables  dialect.Tables
	sql     statements
	advisor diagnose.Advisor
	idKeys  diagnose.IDKeys
	own     atomic.Pointer[store] // what placed last returned
}

var _ dialect.Store = (*store)(nil)

// go-ora spends a round trip closing each cursor, even for a prepared statement, which
// would also be tied to one session. So the store uses few statements, with arrays, and
// prepares none.

// maxRows bounds the rows of one array.
const maxRows = 1000

// array runs a statement once per row, in order, in one round trip and without a list that
// could exceed the server's limit. The columns are slices of equal length. With no rows it
// does nothing, because go-ora panics on an empty slice. A single row is sent as plain
// arguments.
//
// go-ora enables batch errors: the server continues past a failed row and reports the first
// failure.
func array(ctx context.Context, tx dialect.Tx, statement string, columns ...any) error {
	rows := reflect.ValueOf(columns[0]).Len()
	for from := 0; from < rows; from += maxRows {
		args := arrayArgs(columns, from, min(from+maxRows, rows))
		if err := sqlstore.Exec(ctx, tx, statement, args...); err != nil {
			return err
		}
	}
	return nil
}

// arrayArgs returns the arguments that run a statement for some rows of the columns.
func arrayArgs(columns []any, from, to int) []any {
	args := make([]any, len(columns))
	for i, column := range columns {
		v := reflect.ValueOf(column)
		if to-from == 1 {
			args[i] = v.Index(from).Interface()
		} else {
			args[i] = v.Slice(from, to).Interface()
		}
	}
	return args
}

// repeat returns a column with the same value in every row.
func repeat[T any](v T, rows int) []T {
	list := make([]T, rows)
	for i := range list {
		list[i] = v
	}
	return list
}

// queryList runs q over list, in as many parts as needed. The function element returns the
// arguments of one tuple.
func queryList[T, E any](ctx context.Context, tx sqlstore.Querier, into func(*T) []any, q listed, before []any, list []E, element func(E) []any) (all []T, err error) {
	for len(list) > 0 {
		n := min(len(list), q.most())
		text, length := q.with(n)
		args := append([]any(nil), before...)
		for i := range length {
			args = append(args, element(list[min(i, n-1)])...)
		}
		rows, err := sqlstore.Query(ctx, tx, into, text, args...)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
		list = list[n:]
	}
	return all, nil
}

// numberTuple returns the tuple for one number.
func numberTuple(n int64) []any { return []any{n} }

// micros is [sqlstore.Micros], capped at the 68 years that NUMTODSINTERVAL accepts.
func micros(d time.Duration) int64 {
	const longest = (1<<31 - 1) * time.Second
	return sqlstore.Micros(max(-longest, min(d, longest)))
}

// raw passes text as bytes to bypass character sets. Empty text is NULL.
func raw(text string) []byte { return []byte(text) }

// bit passes a bool as a number. Oracle SQL has no booleans before version 23.
func bit(b bool) int64 { return int64(sqlstore.Bit(b)) }
