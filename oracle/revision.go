package oracle

import (
	"context"
	"errors"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Reviser = (*store)(nil)

// An empty key is NULL and needs IS NULL, so a key takes two binds. They follow the key's hash, which is the
// first column of the unique index. A row is read under its lock and then written.

// beginRevisionSQL creates a key's row. Losing a race fails only this statement
// (ORA-00001).
const beginRevisionSQL = `
INSERT INTO {revision} (key_hash, key, revision)
SELECT ?, ?, 0 FROM DUAL
WHERE NOT EXISTS (SELECT /*+ INDEX(k (key_hash key)) */ 1 FROM {revision} k WHERE k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL))`

// raiseRevisionSQL waits for another producer of the key until the context ends.
const raiseRevisionSQL = `
UPDATE /*+ INDEX(k (key_hash key)) */ {revision} k SET revision = revision + ?
WHERE key_hash = ? AND (key = ? OR key IS NULL AND ? IS NULL)`

const lastRevisionSQL = `
SELECT /*+ INDEX(k (key_hash key)) */ k.revision FROM {revision} k
WHERE k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)` + waitForLock

// revisionsSQL reads rows that raiseRevisionSQL has locked, and any others with their hashes.
const revisionsSQL = `
SELECT /*+ INDEX(k (key_hash key)) */ k.key, k.revision FROM {revision} k WHERE k.key_hash IN ({list})`

// reviseSQL is insertSQL for use after raiseRevisionSQL. The revision is the key's last one
// minus an offset.
const reviseSQL = `
INSERT INTO {ready} (` + enqueued + `, headers, payload)
VALUES (?, ?, ?, ?, ?, ?, ?,
    (SELECT /*+ INDEX(k (key_hash key)) */ k.revision FROM {revision} k WHERE k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)) - ?,
    ?, ?, ?, ?)`

// Revise takes two arrays for each thousand keys, to create their rows and raise their revisions, and usually one
// to insert. If any run specifies its first revision, it takes up to two more statements, and tx must be able to run queries.
func (s *store) Revise(ctx context.Context, tx dialect.Tx, messages []dialect.Message, runs []dialect.Run) (*dialect.Refusal, error) {
	revisions := sqlstore.Revisions{
		Tx: tx,
		Create: func(runs []dialect.Run) error {
			hashes, keys := keyColumns(runs)
			// The array continues past a duplicate. If that hides another failure, Add misses the row.
			return begin(ctx, tx, s.sql.beginRevision, arrayArgs([]any{hashes, keys}, 0, len(runs))...)
		},
		Add: func(runs []dialect.Run, numbers []int64) error {
			hashes, keys := keyColumns(runs)
			return updateAll(ctx, tx, len(runs), s.sql.raiseRevision, arrayArgs([]any{numbers, hashes, keys, keys}, 0, len(runs))...)
		},
		Read: func(q sqlstore.Querier, runs []dialect.Run) ([]sqlstore.KeyRevision, error) {
			hashes, _ := keyColumns(runs)
			return queryList(ctx, q, sqlstore.KeyRevisionColumns, s.sql.revisions, nil, hashes, numberTuple)
		},
		Last: func(run *dialect.Run) (int64, error) {
			return lookUpOne(ctx, tx, s.sql.lastRevision, run.KeyHash, raw(run.Key), raw(run.Key))
		},
	}
	if refusal, err := revisions.Raise(runs); refusal != nil || err != nil {
		return refusal, err
	}
	behind := dialect.Behind(len(messages), runs)
	var b batch
	for i := range messages {
		b.add(&messages[i])
	}
	for from, to := range b.arrays {
		err := array(ctx, tx, s.sql.revise,
			b.lane[from:to], b.id[from:to], b.topic[from:to], b.key[from:to], b.keyHash[from:to], b.kind[from:to], b.contentType[from:to],
			b.keyHash[from:to], b.key[from:to], b.key[from:to], behind[from:to],
			b.replay[from:to], b.empty[from:to], blobs(b.headers[from:to]), blobs(b.payload[from:to]))
		if err != nil {
			return nil, s.otherKey(err)
		}
	}
	return nil, nil
}

// keyColumns returns the runs' keys as the columns of an array.
func keyColumns(runs []dialect.Run) (hashes []int64, keys [][]byte) {
	for i := range runs {
		hashes, keys = append(hashes, runs[i].KeyHash), append(keys, raw(runs[i].Key))
	}
	return hashes, keys
}

// LastRevision reads and locks the key's row.
func (s *store) LastRevision(ctx context.Context, tx dialect.Tx, at dialect.Revision) (int64, error) {
	last, err := dialect.LookUp(ctx, tx, s.sql.lastRevision, at.KeyHash, raw(at.Key), raw(at.Key))
	return last.V, err
}

// beginProgressSQL works like beginRevisionSQL.
const beginProgressSQL = `
INSERT INTO {progress} (consumer, key_hash, key, revision)
SELECT ?, ?, ?, 0 FROM DUAL
WHERE NOT EXISTS (SELECT /*+ INDEX(k (consumer key_hash key)) */ 1 FROM {progress} k WHERE k.consumer = ? AND k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL))`

const lastProgressSQL = `
SELECT /*+ INDEX(k (consumer key_hash key)) */ k.revision FROM {progress} k
WHERE k.consumer = ? AND k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)` + waitForLock

const setProgressSQL = `
UPDATE /*+ INDEX(k (consumer key_hash key)) */ {progress} k SET revision = ?
WHERE consumer = ? AND key_hash = ? AND (key = ? OR key IS NULL AND ? IS NULL)`

// Advance creates the row if needed, then locks and reads it. It updates the row if the revision is the next one.
func (s *store) Advance(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) (int64, error) {
	row := []any{raw(consumer), at.KeyHash, raw(at.Key)}
	if err := begin(ctx, tx, s.sql.beginProgress, row...); err != nil {
		return 0, err
	}
	last, err := lookUpOne(ctx, tx, s.sql.lastProgress, append(row, raw(at.Key))...)
	if err == nil && last == at.Number-1 {
		err = sqlstore.Exec(ctx, tx, s.sql.setProgress, at.Number, raw(consumer), at.KeyHash, raw(at.Key), raw(at.Key))
	}
	return last, err
}

const progressSQL = `
SELECT /*+ INDEX(k (consumer key_hash key)) */ k.revision FROM {progress} k
WHERE k.consumer = ? AND k.key_hash = ? AND (k.key = ? OR k.key IS NULL AND ? IS NULL)`

func (s *store) Progress(ctx context.Context, db dialect.DB, consumer string, at dialect.Revision) (last int64, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&last}, s.sql.progress, raw(consumer), at.KeyHash, raw(at.Key), raw(at.Key))
	return last, err
}

// SetProgress creates the row if needed and updates it.
func (s *store) SetProgress(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) error {
	row := []any{raw(consumer), at.KeyHash, raw(at.Key)}
	if err := begin(ctx, tx, s.sql.beginProgress, row...); err != nil {
		return err
	}
	return updateAll(ctx, tx, 1, s.sql.setProgress, at.Number, raw(consumer), at.KeyHash, raw(at.Key), raw(at.Key))
}

// errUnseen is a [dialect.Conflict]. At SERIALIZABLE, a row created after the snapshot
// cannot be inserted again (ORA-00001), and reads and updates silently miss it.
var errUnseen = errors.New("the key's row was created after the transaction's snapshot: run the transaction again")

// lookUpOne reads a key's row, which must exist.
func lookUpOne(ctx context.Context, tx dialect.Tx, statement string, args ...any) (int64, error) {
	n, err := dialect.LookUp(ctx, tx, statement, args...)
	if err == nil && !n.Valid {
		err = errUnseen
	}
	return n.V, err
}

// updateAll updates the rows of some keys, which must exist.
func updateAll(ctx context.Context, tx dialect.Tx, keys int, statement string, args ...any) error {
	result, err := tx.ExecContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	n, err := result.RowsAffected()
	if err == nil && n < int64(keys) {
		err = errUnseen
	}
	return err
}

// begin creates a row, or an array of them, unless it exists. A bind may occur only once, so begin passes the row's
// values twice, and the key a third time.
func begin(ctx context.Context, tx dialect.Tx, statement string, row ...any) error {
	err := sqlstore.Exec(ctx, tx, statement, slices.Concat(row, row, row[len(row)-1:])...)
	if isDuplicate(err) {
		return nil
	}
	return err
}
