package sqlite

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Record implements [dialect.Inbox]. Like [store.Insert], it cannot be interrupted. It
// waits for any open transaction that has written. If tx has already read, it fails with a
// [dialect.Conflict] instead; BEGIN IMMEDIATE avoids that.
func (s *store) Record(ctx context.Context, tx dialect.Tx, consumer, messageID string) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	n, err := affected(tx.ExecContext(context.WithoutCancel(ctx), s.sql.record, consumer, messageID))
	return n == 1, err
}

// RecordAll implements [optional.Builtin]. It waits as [store.Record] does.
func (s *store) RecordAll(ctx context.Context, tx dialect.Tx, consumer string, ids []string) ([]bool, error) {
	reader, ok := tx.(sqlstore.Querier)
	if !ok || ctx.Err() != nil {
		return sqlstore.RecordEach(ctx, s, tx, consumer, ids)
	}
	fresh, err := sqlstore.Query(context.WithoutCancel(ctx), reader, sqlstore.One[string], s.sql.recordAll, consumer, sqlstore.JSON(ids))
	return sqlstore.Among(ids, fresh), err
}

// RecordedAll implements [optional.Builtin].
func (s *store) RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) ([]bool, error) {
	if len(ids) == 1 { // every handler's transaction asks this, and a list needs a temporary table
		found, err := dialect.LookUp(context.WithoutCancel(ctx), tx, s.sql.recorded, consumer, ids[0])
		return []bool{found.V == 1}, err
	}
	old, err := sqlstore.Query(context.WithoutCancel(ctx), tx, sqlstore.One[string], s.sql.recordedAll, consumer, sqlstore.JSON(ids))
	return sqlstore.Among(ids, old), err
}

// CommitsEarly implements [dialect.Verifier].
func (*store) CommitsEarly() bool { return false }

// Forget implements [dialect.Verifier].
func (s *store) Forget(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (bool, error) {
	n, err := affected(tx.ExecContext(context.WithoutCancel(ctx), s.sql.forget, consumer, sqlstore.JSON(ids)))
	return n == 0, err
}

// Recorded implements [dialect.Inbox].
func (s *store) Recorded(ctx context.Context, db dialect.DB, consumer, messageID string) (recorded bool, err error) {
	err = db.QueryRowContext(ctx, s.sql.recorded, consumer, messageID).Scan(&recorded)
	return recorded, err
}

// PurgeInbox implements [dialect.Inbox].
func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return s.purge(ctx, db, s.sql.purgeInboxNeeded, s.sql.purgeInbox, olderThan, limit)
}
