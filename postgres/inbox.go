package postgres

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

var _ sqlstore.Recorder = (*store)(nil)

func (s *store) Record(ctx context.Context, tx dialect.Tx, consumer, messageID string) (fresh bool, err error) {
	n, err := exec(ctx, tx, s.sql.record, consumer, messageID)
	return n == 1, err
}

// RecordAll implements [sqlstore.Recorder].
func (s *store) RecordAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) ([]bool, error) {
	fresh, err := query(ctx, tx, sqlstore.One[string], s.sql.recordAll, consumer, ids)
	return sqlstore.Among(ids, fresh), err
}

func (s *store) Recorded(ctx context.Context, db dialect.DB, consumer, messageID string) (recorded bool, err error) {
	_, err = query1(ctx, s.on(db), []any{&recorded}, s.sql.recorded, consumer, messageID)
	return recorded, err
}

func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	n, err := exec(ctx, s.on(db), s.sql.purgeInbox, sqlstore.Micros(olderThan), limit)
	return int(n), err
}
