package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
)

var (
	_ optional.Interleaver = (*store)(nil)
	_ optional.Tracker     = (*store)(nil)
)

func (s *store) Record(ctx context.Context, tx dialect.Tx, consumer, messageID string) (fresh bool, err error) {
	if txID := sqltx.AskedID(ctx); txID != nil && canQuery(tx) {
		id, err := lookUp(ctx, tx, toPrimary(s.sql.recordTracked), boundArgs(ctx, consumer, messageID)...)
		if id.Valid {
			*txID = id.V
		}
		return id.Valid, ended(ctx, err)
	}
	if _, own := sqltx.Owned(ctx); own {
		n, err := exec(ctx, tx, s.sql.recordTracked, boundArgs(ctx, consumer, messageID)...)
		return n == 1, err
	}
	n, err := exec(ctx, tx, s.sql.record, consumer, messageID)
	return n == 1, err
}

func canQuery(tx dialect.Tx) bool {
	switch tx.(type) {
	case querier, nativeTx:
		return true
	}
	return false
}

// RecordAll implements [optional.Builtin].
func (s *store) RecordAll(ctx context.Context, tx dialect.Tx, consumer string, ids []string) ([]bool, error) {
	txID := cmp.Or(sqltx.AskedID(ctx), new(int64))
	args := boundArgs(ctx, consumer, ids)
	var fresh []string
	var err error
	switch tx := tx.(type) {
	case querier:
		fresh, err = query(ctx, tx, func(id *string) []any { return []any{id, txID} }, s.sql.recordAll, args...)
	case nativeTx:
		rows, _ := tx.tx.Query(ctx, toPrimary(s.sql.recordAll), args...) // rows has the error too
		fresh, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (id string, err error) {
			err = row.Scan(&id, txID)
			return id, err
		})
		err = hint(err)
	default:
		return sqlstore.RecordEach(ctx, s, tx, consumer, ids)
	}
	return sqlstore.Among(ids, fresh), err
}

// Survives implements [optional.Tracker].
func (s *store) Survives(ctx context.Context, tx dialect.Tx, id int64) (bool, error) {
	n, err := exec(ctx, tx, s.sql.survives, unlessBusy(id))
	return n == 1, err
}

// unlessBusy is the only argument of a statement that pgx must not start while rows are open. pgx
// would overwrite their reader before it notices them, and the commit would then fail.
type unlessBusy int64

var _ pgx.QueryRewriter = unlessBusy(0)

// RewriteQuery implements [pgx.QueryRewriter]. It leaves the statement as it is.
func (n unlessBusy) RewriteQuery(_ context.Context, conn *pgx.Conn, statement string, _ []any) (string, []any, error) {
	if conn.PgConn().IsBusy() {
		return "", nil, errors.New("rows are open")
	}
	return statement, []any{int64(n)}, nil
}

// Value implements [driver.Valuer], for other drivers.
func (n unlessBusy) Value() (driver.Value, error) { return int64(n), nil }

// Committed implements [optional.Tracker].
func (s *store) Committed(ctx context.Context, db dialect.DB, id int64) (bool, error) {
	return query1(ctx, s.on(db), []any{new(int)}, s.sql.committed, id)
}

// NoTransaction implements [optional.Tracker]. Only lib/pq refuses such a commit, and its error has no type.
func (*store) NoTransaction(err error) bool {
	return strings.HasSuffix(err.Error(), "unexpected transaction status idle")
}

// Interleaves implements [optional.Interleaver]. While rows are open, pgx refuses [store.Survives] without sending it.
func (*store) Interleaves(db *sql.DB) bool { return isPgx(db) }

// RecordedAll implements [optional.Builtin].
func (s *store) RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) ([]bool, error) {
	old, err := query(ctx, tx, sqlstore.One[string], s.sql.recordedAll, boundArgs(ctx, consumer, ids)...)
	return sqlstore.Among(ids, old), err
}

// CommitsEarly implements [dialect.Verifier].
func (*store) CommitsEarly() bool { return false }

// Forget implements [dialect.Verifier].
func (s *store) Forget(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (bool, error) {
	n, err := exec(ctx, tx, s.sql.forget, boundArgs(ctx, consumer, ids)...)
	return n == 0, err
}

func (s *store) Recorded(ctx context.Context, db dialect.DB, consumer, messageID string) (recorded bool, err error) {
	_, err = query1(ctx, s.on(db), []any{&recorded}, s.sql.recorded, consumer, messageID)
	return recorded, err
}

func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	n, err := exec(ctx, s.on(db), s.sql.purgeInbox, sqlstore.Micros(olderThan), limit)
	return int(n), err
}
