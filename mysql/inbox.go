package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Record inserts the message id for the consumer. A duplicate fails only the statement and
// leaves the transaction usable.
func (s *store) Record(ctx context.Context, tx dialect.Tx, consumer, messageID string) (fresh bool, err error) {
	_, err = tx.ExecContext(ctx, s.sql.record, []byte(consumer), []byte(messageID))
	if isDuplicate(err) {
		return false, nil
	}
	return err == nil, err
}

func (s *store) Recorded(ctx context.Context, db dialect.DB, consumer, messageID string) (recorded bool, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&recorded}, s.sql.recorded, []byte(consumer), []byte(messageID))
	return recorded, err
}

func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return sqlstore.ChooseAndChange(ctx, db, inTx, func(tx *sql.Tx) ([][2]string, error) {
		return sqlstore.Query(ctx, tx, func(e *[2]string) []any { return []any{&e[0], &e[1]} }, s.sql.choosePurgeInbox, sqlstore.Micros(olderThan), limit)
	}, func(tx *sql.Tx, old [][2]string) error {
		for i, e := range old {
			old[i] = [2]string{sqlstore.Hex(e[0]), sqlstore.Hex(e[1])}
		}
		return execList(ctx, tx, s.sql.purgeInbox, old)
	})
}
