package oracle

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Record inserts the message id for the consumer. A duplicate (ORA-00001) fails only the
// statement and leaves the transaction usable. Only ctx bounds the wait for another
// transaction that has recorded the same id.
func (s *store) Record(ctx context.Context, tx dialect.Tx, consumer, messageID string) (fresh bool, err error) {
	err = sqlstore.Exec(ctx, tx, s.sql.record, raw(consumer), raw(messageID))
	if isDuplicate(err) {
		return false, nil
	}
	return err == nil, err
}

func (s *store) Recorded(ctx context.Context, db dialect.DB, consumer, messageID string) (recorded bool, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{&recorded}, s.sql.recorded, raw(consumer), raw(messageID))
		return err
	})
	return recorded, err
}

// PurgeInbox deletes a batch in one transaction, skipping locked rows.
func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	type entry struct{ consumer, messageID []byte }
	columns := func(e *entry) []any { return []any{&e.consumer, &e.messageID} }
	_, err = s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		old, err := sqlstore.Query(ctx, tx, columns, s.sql.choosePurgeInbox, micros(olderThan), limit)
		if err != nil || len(old) == 0 {
			return false, err
		}
		free, err := queryList(ctx, tx, columns, s.sql.lockPurgeInbox, nil, old,
			func(e entry) []any { return []any{e.consumer, e.messageID} })
		if err != nil || len(free) == 0 {
			return false, err
		}
		n = len(free)
		var consumers, messageIDs [][]byte
		for _, e := range free {
			consumers = append(consumers, e.consumer)
			messageIDs = append(messageIDs, e.messageID)
		}
		return true, array(ctx, tx, s.sql.purgeInbox, consumers, messageIDs)
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}
