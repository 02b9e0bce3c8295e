package mysql

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Reviser = (*store)(nil)

// All statements in this file use the primary key. A statement whose row count matters changes every row
// it matches, so clientFoundRows has no effect.

// revisedRow is a row to insert after the key's revision was raised. Its revision is the
// key's last one minus an offset.
const revisedRow = `(?, ?, ?, ?, ?, ?, ?, ?, ?, (SELECT k.revision FROM {revision} AS k WHERE k.key_hash = ? AND k.{key} = ?) - ?, ?)`

// Revise usually takes one statement to raise the revisions and one to insert. A run that specifies its first revision
// takes one more, or two for a new key.
func (s *store) Revise(ctx context.Context, tx dialect.Tx, messages []dialect.Message, runs []dialect.Run) (*dialect.Refusal, error) {
	most, err := statementBytes(ctx, tx, messages)
	if err != nil {
		return nil, err
	}
	if refusal, err := s.count(ctx, tx, runs); err != nil || refusal != nil {
		return refusal, err
	}
	behind := dialect.Behind(len(messages), runs)
	var b batch
	for i := range messages {
		m := &messages[i]
		if b.full(m, most) {
			if err := s.send(ctx, tx, &b, s.sql.insert, s.sql.revised); err != nil {
				return nil, err
			}
		}
		b.add(m, m.KeyHash, []byte(m.Key.V), behind[i])
	}
	return nil, s.send(ctx, tx, &b, s.sql.insert, s.sql.revised)
}

const giveBackSQL = `
UPDATE {revision} SET revision = revision - ? WHERE key_hash = ? AND {key} = ?`

// count raises the keys' revisions in the order of runs.
func (s *store) count(ctx context.Context, tx dialect.Tx, runs []dialect.Run) (*dialect.Refusal, error) {
	given := func(r dialect.Run) bool { return r.First > 0 }
	if !slices.ContainsFunc(runs, given) {
		for part := range slices.Chunk(runs, maxRows) {
			if err := s.next(ctx, tx, part); err != nil {
				return nil, err
			}
		}
		return nil, nil
	}
	for i := range runs {
		if !given(runs[i]) {
			if err := s.next(ctx, tx, runs[i:i+1]); err != nil {
				return nil, err
			}
			continue
		}
		refusal, err := s.given(ctx, tx, &runs[i])
		if err != nil {
			return nil, err
		}
		if refusal == nil {
			continue
		}
		for _, run := range runs[:i] {
			if _, err := tx.ExecContext(ctx, s.sql.giveBack, len(run.Messages), run.KeyHash, []byte(run.Key)); err != nil {
				return nil, err
			}
		}
		refusal.Run = i
		return refusal, nil
	}
	return nil, nil
}

// nextRevisionSQL is followed by one nextRevisionRow per key.
const nextRevisionSQL = `
-- Waits for other producers of these keys. Locks rows in list order.
INSERT INTO {revision} (key_hash, {key}, revision)
VALUES `

const (
	nextRevisionRow = `(?, ?, ?)`
	nextRevisionEnd = `
ON DUPLICATE KEY UPDATE revision = revision + VALUES(revision)`
)

// next raises the keys' revisions unconditionally.
func (s *store) next(ctx context.Context, tx dialect.Tx, runs []dialect.Run) error {
	var args []any
	for i := range runs {
		args = append(args, runs[i].KeyHash, []byte(runs[i].Key), len(runs[i].Messages))
	}
	_, err := tx.ExecContext(ctx, s.sql.nextRevision+nextRevisionRow+strings.Repeat(", "+nextRevisionRow, len(runs)-1)+nextRevisionEnd, args...)
	return err
}

const beginRevisionSQL = `
-- Creates and locks the key's row. If the row were missing, the next statement would lock
-- a gap and block producers of other keys.
INSERT INTO {revision} (key_hash, {key}, revision) VALUES (?, ?, 0)
ON DUPLICATE KEY UPDATE revision = revision`

const givenRevisionSQL = `
UPDATE {revision} SET revision = revision + ? WHERE key_hash = ? AND {key} = ? AND revision = ? - 1`

const lastRevisionSQL = `
-- FOR UPDATE reads the latest row instead of the snapshot.
SELECT revision FROM {revision} WHERE key_hash = ? AND {key} = ? FOR UPDATE`

// given raises a key's revision if the run starts with the key's next revision.
func (s *store) given(ctx context.Context, tx dialect.Tx, run *dialect.Run) (*dialect.Refusal, error) {
	if run.First == 1 {
		if _, err := tx.ExecContext(ctx, s.sql.beginRevision, run.KeyHash, []byte(run.Key)); err != nil {
			return nil, err
		}
	}
	for {
		ok, err := changed(tx.ExecContext(ctx, s.sql.givenRevision, len(run.Messages), run.KeyHash, []byte(run.Key), run.First))
		if err != nil || ok {
			return nil, err
		}
		last, err := dialect.LookUp(ctx, tx, s.sql.lastRevision, run.KeyHash, []byte(run.Key))
		switch {
		case errors.Is(err, dialect.ErrCannotRead):
			return &dialect.Refusal{}, nil
		case err != nil:
			return nil, err
		case last.V != run.First-1:
			return &dialect.Refusal{Last: sql.Null[int64]{V: last.V, Valid: true}}, nil
		}
		// Another transaction created the key's row between the two statements. Try again.
	}
}

// LastRevision reads and locks the key's row.
func (s *store) LastRevision(ctx context.Context, tx dialect.Tx, at dialect.Revision) (int64, error) {
	last, err := dialect.LookUp(ctx, tx, s.sql.lastRevision, at.KeyHash, []byte(at.Key))
	return last.V, err
}

const beginProgressSQL = `
-- Creates and locks the row, like beginRevision.
INSERT INTO {progress} (consumer, key_hash, {key}, revision) VALUES (?, ?, ?, 0)
ON DUPLICATE KEY UPDATE revision = revision`

const advanceSQL = `
-- Waits for other transactions with this consumer and key.
UPDATE {progress} SET revision = revision + 1 WHERE consumer = ? AND key_hash = ? AND {key} = ? AND revision = ? - 1`

const lastProgressSQL = `
-- FOR UPDATE reads the latest row instead of the snapshot.
SELECT revision FROM {progress} WHERE consumer = ? AND key_hash = ? AND {key} = ? FOR UPDATE`

// Advance takes one statement, or two for the first revision of a key.
func (s *store) Advance(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) (int64, error) {
	row := []any{[]byte(consumer), at.KeyHash, []byte(at.Key)}
	if at.Number == 1 {
		if _, err := tx.ExecContext(ctx, s.sql.beginProgress, row...); err != nil {
			return 0, err
		}
	}
	for {
		ok, err := changed(tx.ExecContext(ctx, s.sql.advance, slices.Concat(row, []any{at.Number})...))
		if err != nil {
			return 0, err
		}
		if ok {
			return at.Number - 1, nil
		}
		if last, err := dialect.LookUp(ctx, tx, s.sql.lastProgress, row...); err != nil || last.V != at.Number-1 {
			return last.V, err
		}
		// Another transaction created the key's row between the two statements. Try again.
	}
}

const progressSQL = `
SELECT revision FROM {progress} WHERE consumer = ? AND key_hash = ? AND {key} = ?`

func (s *store) Progress(ctx context.Context, db dialect.DB, consumer string, at dialect.Revision) (last int64, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&last}, s.sql.progress, []byte(consumer), at.KeyHash, []byte(at.Key))
	return last, err
}

const setProgressSQL = `
INSERT INTO {progress} (consumer, key_hash, {key}, revision) VALUES (?, ?, ?, ?)
ON DUPLICATE KEY UPDATE revision = VALUES(revision)`

func (s *store) SetProgress(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) error {
	_, err := tx.ExecContext(ctx, s.sql.setProgress, []byte(consumer), at.KeyHash, []byte(at.Key), at.Number)
	return err
}

// changed reports whether a statement changed a row.
func changed(result sql.Result, err error) (bool, error) {
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n > 0, err
}
