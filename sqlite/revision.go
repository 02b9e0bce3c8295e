package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/outbox-suite/outbox/dialect"
)

var _ dialect.Reviser = (*store)(nil)

// All statements in this file find their row by the primary key.

// takeSQL and takeEndSQL enclose one takeValuesSQL for each key. They raise each key's last revision by the number
// of its messages. They change no row if any revision is given and is not the next.
const takeSQL = `
INSERT INTO {revision} (key_hash, key, revision)
WITH k (key_hash, key, messages, given) AS (VALUES `

const takeValuesSQL = `(?, ?, ?, ?)`

const takeEndSQL = `)
SELECT k.key_hash, k.key, k.messages FROM k
WHERE NOT EXISTS (
  SELECT 1 FROM k WHERE k.given <> 0
  AND k.given <> 1 + ifnull((SELECT r.revision FROM {revision} AS r WHERE r.key_hash = k.key_hash AND r.key = k.key), 0))
ON CONFLICT (key_hash, key) DO UPDATE SET revision = revision + excluded.revision`

// insertRevisedSQL is like insertReadySQL, after the keys' revisions were raised. In place of its revision, a row has the
// number of its key's later messages. A subquery in each row would take longer to compile than the rows to insert.
const insertRevisedSQL = `
INSERT INTO {ready} (` + enqueued + `)
SELECT m.column1, m.column2, m.column3, m.column4, m.column5, m.column6, m.column7, m.column8,
  (SELECT r.revision FROM {revision} AS r WHERE r.key_hash = m.column5 AND r.key = m.column4) - m.column9, m.column10, m.column11
FROM (VALUES `

const insertRevisedEndSQL = `) AS m`

// Revise implements [dialect.Reviser]. Like [store.Insert], it cannot be interrupted.
func (s *store) Revise(ctx context.Context, tx dialect.Tx, messages []dialect.Message, runs []dialect.Run) (*dialect.Refusal, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	for done, step := 0, mostRows; done < len(runs); {
		part := runs[done:min(done+step, len(runs))]
		switch taken, err := s.take(ctx, tx, part); {
		case err != nil:
			return nil, err
		case taken:
			done += len(part)
		case len(part) == 1:
			return s.refuse(ctx, tx, runs, done)
		default:
			step = len(part) / 2 // to find the wrong run
		}
	}
	var args []any
	for i, behind := range dialect.Behind(len(messages), runs) {
		args = appendContent(args, &messages[i], behind)
	}
	return nil, s.insert(ctx, tx, s.sql.insertRevised, readyValuesSQL, insertRevisedEndSQL, args)
}

// take raises the revisions of all the runs' keys or of none, and reports which.
func (s *store) take(ctx context.Context, tx dialect.Tx, runs []dialect.Run) (bool, error) {
	var args []any
	for i := range runs {
		args = append(args, runs[i].KeyHash, runs[i].Key, len(runs[i].Messages), runs[i].First)
	}
	n, err := affected(tx.ExecContext(ctx, s.sql.take+repeated(takeValuesSQL, len(runs))+s.sql.takeEnd, args...))
	return n > 0, err
}

// giveBackSQL undoes takeSQL.
const giveBackSQL = `
UPDATE {revision} SET revision = revision - ?3 WHERE key_hash = ?1 AND key = ?2`

const lastRevisionSQL = `
SELECT revision FROM {revision} WHERE key_hash = ?1 AND key = ?2`

// refuse undoes the revision increments of the runs before the refused one.
func (s *store) refuse(ctx context.Context, tx dialect.Tx, runs []dialect.Run, wrong int) (*dialect.Refusal, error) {
	for i := range runs[:wrong] {
		run := &runs[i]
		if _, err := tx.ExecContext(ctx, s.sql.giveBack, run.KeyHash, run.Key, len(run.Messages)); err != nil {
			return nil, err
		}
	}
	refusal := &dialect.Refusal{Run: wrong}
	last, err := dialect.LookUp(ctx, tx, s.sql.lastRevision, runs[wrong].KeyHash, runs[wrong].Key)
	if errors.Is(err, dialect.ErrCannotRead) {
		return refusal, nil
	}
	refusal.Last = sql.Null[int64]{V: last.V, Valid: true}
	return refusal, err
}

func (s *store) LastRevision(ctx context.Context, tx dialect.Tx, at dialect.Revision) (int64, error) {
	last, err := dialect.LookUp(ctx, tx, s.sql.lastRevision, at.KeyHash, at.Key)
	return last.V, err
}

// advanceSQL changes no row when the revision, ?4, is not the next one.
const advanceSQL = `
INSERT INTO {progress} (consumer, key_hash, key, revision)
SELECT ?1, ?2, ?3, ?4
WHERE ?4 = 1 OR EXISTS (SELECT 1 FROM {progress} WHERE consumer = ?1 AND key_hash = ?2 AND key = ?3)
ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
WHERE revision = excluded.revision - 1`

const progressSQL = `
SELECT revision FROM {progress} WHERE consumer = ?1 AND key_hash = ?2 AND key = ?3`

// Advance implements [dialect.Reviser]. Like [store.Insert], it cannot be interrupted. It
// waits as [store.Record] does.
func (s *store) Advance(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	ctx = context.WithoutCancel(ctx)
	n, err := affected(tx.ExecContext(ctx, s.sql.advance, consumer, at.KeyHash, at.Key, at.Number))
	if err != nil {
		return 0, err
	}
	if n == 1 {
		return at.Number - 1, nil
	}
	last, err := dialect.LookUp(ctx, tx, s.sql.progress, consumer, at.KeyHash, at.Key)
	return last.V, err
}

// Progress implements [dialect.Reviser].
func (s *store) Progress(ctx context.Context, db dialect.DB, consumer string, at dialect.Revision) (int64, error) {
	last, err := dialect.LookUp(ctx, db, s.sql.progress, consumer, at.KeyHash, at.Key)
	return last.V, err
}

const setProgressSQL = `
INSERT INTO {progress} (consumer, key_hash, key, revision) VALUES (?1, ?2, ?3, ?4)
ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision`

// SetProgress implements [dialect.Reviser]. Like [store.Insert], it cannot be interrupted.
func (s *store) SetProgress(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := tx.ExecContext(context.WithoutCancel(ctx), s.sql.setProgress, consumer, at.KeyHash, at.Key, at.Number)
	return err
}
