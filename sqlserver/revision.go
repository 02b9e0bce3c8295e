package sqlserver

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Reviser = (*store)(nil)

// All statements in this file use the primary key. An exact revision is read under the row's lock, and
// the write that follows goes to the same row.

// runList is a list of keys, each with a number.
const runList = `OPENJSON(@p1) WITH (nth int '$.n', key_hash bigint '$.h', message_key varchar(max) '$.k', number bigint '$.r') AS n`

// runKey is the key of an entry in runList, and ofRun finds its row.
var (
	runKey = `CAST(` + hexBytes(`n.message_key`) + ` AS varbinary(512))`
	ofRun  = `k.key_hash = n.key_hash AND k.[key] = ` + runKey
)

var beginRevisionSQL = `
-- Creates keys' rows. If another transaction wins the race for one, only this statement fails; see
-- record. Without TOP, the server would ignore ORDER BY.
SET XACT_ABORT OFF;
INSERT INTO {revision} (key_hash, [key], revision)
SELECT TOP (@p2) n.key_hash, ` + runKey + `, 0
FROM ` + runList + `
WHERE NOT EXISTS (SELECT 1 FROM {revision} AS k ` + seekPK + ` WHERE ` + ofRun + `)
ORDER BY n.nth`

var raiseRevisionSQL = `
-- Waits for other producers of the keys. The loop follows the list.
UPDATE k SET revision = k.revision + n.number
FROM ` + runList + `
INNER LOOP JOIN {revision} AS k ` + seekPK + ` ON ` + ofRun

var revisionsSQL = `
-- Reads rows that raiseRevision has locked.
SELECT k.[key], k.revision
FROM ` + runList + `
INNER LOOP JOIN {revision} AS k ` + seekPK + ` ON ` + ofRun

var reviseSQL = `
-- Like insert, but runs after raiseRevision. In the list, revision counts the key's later
-- messages.
INSERT INTO {ready} (` + enqueued + `)
SELECT ` + strings.Replace(messageColumns, `m.revision`, `
    (SELECT k.revision FROM {revision} AS k `+seekPK+`
     WHERE k.key_hash = m.key_hash AND k.[key] = CAST(`+hexBytes(`m.message_key`)+` AS varbinary(512))) - m.revision`, 1) + `
FROM ` + messageList + ` AS m
ORDER BY m.nth`

// Revise takes two statements for each thousand keys, to create their rows and raise their revisions, and usually one
// to insert. If any run specifies its first revision, it takes up to two more, and tx must be able to run queries.
func (s *store) Revise(ctx context.Context, tx dialect.Tx, messages []dialect.Message, runs []dialect.Run) (*dialect.Refusal, error) {
	revisions := sqlstore.Revisions{
		Tx:     tx,
		Create: func(runs []dialect.Run) error { return s.beginRevisions(ctx, tx, runs) },
		Add: func(runs []dialect.Run, numbers []int64) error {
			return sqlstore.Exec(ctx, tx, s.sql.raiseRevision, runEntries(runs, numbers))
		},
		Read: func(q sqlstore.Querier, runs []dialect.Run) ([]sqlstore.KeyRevision, error) {
			return sqlstore.Query(ctx, q, sqlstore.KeyRevisionColumns, s.sql.revisions, runEntries(runs, nil))
		},
		Last: func(run *dialect.Run) (int64, error) {
			return s.LastRevision(ctx, tx, dialect.Revision{Key: run.Key, KeyHash: run.KeyHash})
		},
	}
	if refusal, err := revisions.Raise(runs); refusal != nil || err != nil {
		return refusal, err
	}
	behind := dialect.Behind(len(messages), runs)
	b := batch{text: s.sql.revise, idKeys: s.idKeys.And(s.tables.Prefix + "_id")}
	for i := range messages {
		m := &messages[i]
		size := len(m.Payload) + len(m.Headers)
		if b.full(size) {
			if err := b.send(ctx, tx); err != nil {
				return nil, err
			}
		}
		b.add(m, size)
		b.rows[len(b.rows)-1].Revision = &behind[i]
	}
	return nil, b.send(ctx, tx)
}

// beginRevisions creates the keys' missing rows. A second duplicate proves a hidden row only for a single
// key, so it splits a list that has lost two races.
func (s *store) beginRevisions(ctx context.Context, tx dialect.Tx, runs []dialect.Run) error {
	err := begin(ctx, tx, s.sql.beginRevision, runEntries(runs, nil), int64(len(runs)))
	if !errors.Is(err, errHidden) || len(runs) == 1 {
		return err
	}
	half := len(runs) / 2
	if err := s.beginRevisions(ctx, tx, runs[:half]); err != nil {
		return err
	}
	return s.beginRevisions(ctx, tx, runs[half:])
}

// runEntries returns the argument of runList. There may be no numbers.
func runEntries(runs []dialect.Run, numbers []int64) any {
	type entry struct {
		N      int    `json:"n"`
		Hash   int64  `json:"h"`
		Key    string `json:"k"`
		Number int64  `json:"r"`
	}
	list := make([]entry, len(runs))
	for i := range runs {
		list[i] = entry{N: i, Hash: runs[i].KeyHash, Key: sqlstore.Hex(runs[i].Key)}
	}
	for i, n := range numbers {
		list[i].Number = n
	}
	return asJSON(list)
}

const lastRevisionSQL = `
-- Waits like raiseRevision, and keeps the lock.
SELECT k.revision FROM {revision} AS k ` + lockOne + ` WHERE k.key_hash = @p1 AND k.[key] = @p2`

// LastRevision reads and locks the key's row.
func (s *store) LastRevision(ctx context.Context, tx dialect.Tx, at dialect.Revision) (int64, error) {
	last, err := sqlstore.LookUp(ctx, tx, s.sql.lastRevision, at.KeyHash, []byte(at.Key))
	return last.V, err
}

const beginProgressSQL = `
-- Like beginRevision.
SET XACT_ABORT OFF;
INSERT INTO {progress} (consumer, key_hash, [key], revision)
SELECT @p1, @p2, @p3, 0
WHERE NOT EXISTS (SELECT 1 FROM {progress} AS k ` + seekPK + ` WHERE k.consumer = @p1 AND k.key_hash = @p2 AND k.[key] = @p3)`

const lastProgressSQL = `
-- Waits for any other transaction with the same consumer and key.
SELECT k.revision FROM {progress} AS k ` + lockOne + ` WHERE k.consumer = @p1 AND k.key_hash = @p2 AND k.[key] = @p3`

const setProgressSQL = `
UPDATE {progress} SET revision = @p4 WHERE consumer = @p1 AND key_hash = @p2 AND [key] = @p3`

// Advance creates the row if needed, then locks and reads it. It updates the row if the revision is the next one.
func (s *store) Advance(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) (int64, error) {
	row := []any{[]byte(consumer), at.KeyHash, []byte(at.Key)}
	if err := begin(ctx, tx, s.sql.beginProgress, row...); err != nil {
		return 0, err
	}
	last, err := sqlstore.LookUp(ctx, tx, s.sql.lastProgress, row...)
	if err == nil && last.V == at.Number-1 {
		err = sqlstore.Exec(ctx, tx, s.sql.setProgress, append(row, at.Number)...)
	}
	return last.V, err
}

const progressSQL = `
SELECT k.revision FROM {progress} AS k ` + seekPK + ` WHERE k.consumer = @p1 AND k.key_hash = @p2 AND k.[key] = @p3`

func (s *store) Progress(ctx context.Context, db dialect.DB, consumer string, at dialect.Revision) (last int64, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&last}, s.sql.progress, []byte(consumer), at.KeyHash, []byte(at.Key))
	return last, err
}

// SetProgress creates the row if needed and updates it.
func (s *store) SetProgress(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) error {
	row := []any{[]byte(consumer), at.KeyHash, []byte(at.Key)}
	if err := begin(ctx, tx, s.sql.beginProgress, row...); err != nil {
		return err
	}
	return sqlstore.Exec(ctx, tx, s.sql.setProgress, append(row, at.Number)...)
}

// errHidden is a [dialect.Conflict].
var errHidden = errors.New("another transaction created the key's row after this one's snapshot: run the transaction again")

// begin creates a key's row unless it exists. If another transaction wins the race, a second attempt finds that row. At
// SNAPSHOT isolation the row stays invisible, so begin fails: later updates would silently match nothing.
func begin(ctx context.Context, tx dialect.Tx, statement string, args ...any) error {
	err := sqlstore.Exec(ctx, tx, statement, args...)
	if isDuplicate(err) {
		err = sqlstore.Exec(ctx, tx, statement, args...)
	}
	if isDuplicate(err) {
		return fmt.Errorf("%w: %w", errHidden, err)
	}
	return err
}
