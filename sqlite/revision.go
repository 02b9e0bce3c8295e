package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/outbox-suite/outbox/dialect"
)

var _ dialect.Reviser = (*store)(nil)

// All statements in this file find their row by the primary key.

// takeSQL raises a key's last revision by the number of its messages, ?3. It changes no row if
// ?4 is given and is not the next revision.
const takeSQL = `
INSERT INTO {revision} (key_hash, key, revision)
SELECT ?1, ?2, ?3
WHERE ?4 IN (0, 1) OR EXISTS (SELECT 1 FROM {revision} WHERE key_hash = ?1 AND key = ?2)
ON CONFLICT (key_hash, key) DO UPDATE SET revision = revision + excluded.revision
WHERE ?4 IN (0, revision + 1)`

// revisedValuesSQL is a row to insert after the key's revision was raised. Its revision is
// the key's last one minus an offset.
const revisedValuesSQL = `(?, ?, ?, ?, ?, ?, ?, ?, (SELECT revision FROM {revision} WHERE key_hash = ? AND key = ?) - ?, ?, ?)`

// Revise implements [dialect.Reviser]. Like [store.Insert], it cannot be interrupted.
func (s *store) Revise(ctx context.Context, tx dialect.Tx, messages []dialect.Message, runs []dialect.Run) (*dialect.Refusal, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	for i := range runs {
		run := &runs[i]
		n, err := affected(tx.ExecContext(ctx, s.sql.take, run.KeyHash, run.Key, len(run.Messages), run.First))
		if err != nil {
			return nil, err
		}
		if n == 0 {
			return s.refuse(ctx, tx, runs, i)
		}
	}
	behind := dialect.Behind(len(messages), runs)
	var args []any
	for i := range messages {
		m := &messages[i]
		args = append(args, m.Lane, m.ID[:], m.Topic, m.Key, m.KeyHash, m.Type, m.ContentType, m.Headers,
			m.KeyHash, m.Key, behind[i], m.Replay, payloadOf(m))
	}
	return nil, s.insert(ctx, tx, s.sql.insertReady, s.sql.revisedValues, columns(revisedValuesSQL), args)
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
