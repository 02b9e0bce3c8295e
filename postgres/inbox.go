package postgres

import (
	"context"
	"database/sql"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

var (
	_ optional.Recorder  = (*store)(nil)
	_ optional.Forgetter = (*store)(nil)
)

func (s *store) Record(ctx context.Context, tx dialect.Tx, consumer, messageID string) (fresh bool, err error) {
	n, err := exec(ctx, tx, s.sql.record, consumer, messageID)
	return n == 1, err
}

// RecordAll implements [optional.Recorder].
func (s *store) RecordAll(ctx context.Context, tx dialect.Tx, consumer string, ids []string) ([]bool, error) {
	var fresh []string
	var err error
	switch tx := tx.(type) {
	case querier:
		fresh, err = query(ctx, tx, sqlstore.One[string], s.sql.recordAll, consumer, ids)
	case nativeTx:
		rows, _ := tx.tx.Query(ctx, toPrimary(s.sql.recordAll), consumer, ids) // rows has the error too
		fresh, err = pgx.CollectRows(rows, pgx.RowTo[string])
		err = hint(err)
	default:
		return sqlstore.RecordEach(ctx, s, tx, consumer, ids)
	}
	return sqlstore.Among(ids, fresh), err
}

// RecordedAll implements [optional.Recorder].
func (s *store) RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) ([]bool, error) {
	old, err := query(ctx, tx, sqlstore.One[string], s.sql.recordedAll, consumer, ids)
	return sqlstore.Among(ids, old), err
}

// Forget implements [optional.Forgetter].
func (s *store) Forget(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (bool, error) {
	return false, run(ctx, tx, s.sql.forget, consumer, ids)
}

func (s *store) Recorded(ctx context.Context, db dialect.DB, consumer, messageID string) (recorded bool, err error) {
	_, err = query1(ctx, s.on(db), []any{&recorded}, s.sql.recorded, consumer, messageID)
	return recorded, err
}

func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	n, err := exec(ctx, s.on(db), s.sql.purgeInbox, sqlstore.Micros(olderThan), limit)
	return int(n), err
}
