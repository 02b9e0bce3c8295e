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
	err = read(ctx, db, func(tx *sql.Tx) error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{&recorded}, s.sql.recorded, []byte(consumer), []byte(messageID))
		return err
	})
	return recorded, err
}

func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	_, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		old, err := query(ctx, tx, func(e *[2]string) []any { return []any{&e[0], &e[1]} },
			s.sql.choosePurgeInbox, sqlstore.Micros(olderThan), limit)
		if err != nil || len(old) == 0 {
			return false, err
		}
		n = len(old)
		for i, e := range old {
			old[i] = [2]string{sqlstore.Hex(e[0]), sqlstore.Hex(e[1])}
		}
		return true, execList(ctx, tx, s.sql.purgeInbox, old)
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}
