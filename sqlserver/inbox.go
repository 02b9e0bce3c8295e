package sqlserver

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Record inserts the message id for the consumer. A duplicate fails only the statement and
// leaves the transaction usable.
func (s *store) Record(ctx context.Context, tx dialect.Tx, consumer, messageID string) (fresh bool, err error) {
	err = sqlstore.Exec(ctx, tx, s.sql.record, hash(consumer), hash(messageID), []byte(consumer), []byte(messageID))
	if isDuplicate(err) {
		return false, nil
	}
	return err == nil, err
}

func (s *store) Recorded(ctx context.Context, db dialect.DB, consumer, messageID string) (recorded bool, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&recorded}, s.sql.recorded, hash(consumer), hash(messageID))
	return recorded, err
}

var (
	_ optional.Interleaver = (*store)(nil)
	_ optional.Glancer     = (*store)(nil)
)

// Glance implements [optional.Glancer]. The statement's hints override the session's isolation level.
func (s *store) Glance(ctx context.Context, db dialect.DB, consumer, id string) bool {
	n, err := sqlstore.LookUp(ctx, db, s.sql.recorded, hash(consumer), hash(id))
	return err == nil && n.V > 0
}

// GlanceProgress implements [optional.Glancer]. It leaves the look to [store.Progress].
func (*store) GlanceProgress(context.Context, dialect.DB, string, dialect.Revision) bool {
	return false
}

// RecordAll implements [optional.Builtin].
func (s *store) RecordAll(ctx context.Context, tx dialect.Tx, consumer string, ids []string) ([]bool, error) {
	return sqlstore.RecordTogether(ctx, s, s.insertIDs, tx, consumer, ids)
}

// insertIDs is a [sqlstore.InsertIDs].
func (s *store) insertIDs(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (inserted bool, err error) {
	type record struct {
		N    int    `json:"n"`
		Hash string `json:"m"`
		ID   string `json:"i"`
	}
	list := make([]record, len(ids))
	for i, id := range ids {
		list[i] = record{N: i, Hash: hex.EncodeToString(hash(id)), ID: sqlstore.Hex(id)}
	}
	err = sqlstore.Exec(ctx, tx, s.sql.recordAll, asJSON(list), hash(consumer), []byte(consumer), int64(len(ids)))
	if isDuplicate(err) {
		return false, nil
	}
	return err == nil, err
}

// RecordedAll implements [optional.Builtin].
func (s *store) RecordedAll(ctx context.Context, tx *sql.Tx, consumer string, ids []string) ([]bool, error) {
	old, err := sqlstore.Query(ctx, tx, sqlstore.One[string], s.sql.recordedAll, asJSON(inboxEntries(consumer, ids)))
	return sqlstore.Among(ids, old), err
}

// Forget implements [dialect.Verifier].
func (s *store) Forget(ctx context.Context, tx dialect.Tx, consumer string, ids []string) (bool, error) {
	var deleted int64
	err := sqlstore.Exec(ctx, tx, s.sql.forget, asJSON(inboxEntries(consumer, ids)), sql.Named("p2", sql.Out{Dest: &deleted}))
	return deleted == 0, err
}

func inboxEntries(consumer string, ids []string) []inboxEntry {
	list := make([]inboxEntry, len(ids))
	for i, id := range ids {
		list[i] = inboxEntry{hex.EncodeToString(hash(consumer)), hex.EncodeToString(hash(id))}
	}
	return list
}

// Interleaves implements [optional.Interleaver].
func (*store) Interleaves(*sql.DB) bool { return false }

// CommitsEarly implements [dialect.Verifier].
func (*store) CommitsEarly() bool { return true }

// An inboxEntry is the key of a record, as hashes in hexadecimal.
type inboxEntry struct {
	Consumer string `json:"c"`
	Message  string `json:"m"`
}

// PurgeInbox deletes a batch in one transaction, purgeRows at a time.
func (s *store) PurgeInbox(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return purge(ctx, db, limit, func(tx *sql.Tx, n int) (int, error) {
		old, err := sqlstore.Query(ctx, tx, func(e *inboxEntry) []any { return []any{hexColumn{&e.Consumer}, hexColumn{&e.Message}} },
			s.sql.choosePurgeInbox, -sqlstore.Micros(olderThan), int64(n))
		if err != nil || len(old) == 0 {
			return 0, err
		}
		return len(old), sqlstore.Exec(ctx, tx, s.sql.purgeInbox, asJSON(old))
	})
}

// hash returns the inbox's key for text.
func hash(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

// hexColumn scans bytes as hexadecimal.
type hexColumn struct{ text *string }

// Scan implements [sql.Scanner].
func (c hexColumn) Scan(value any) error {
	b, ok := value.([]byte)
	if !ok {
		return fmt.Errorf("hash is a %T, not bytes", value)
	}
	*c.text = hex.EncodeToString(b)
	return nil
}
