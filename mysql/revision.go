package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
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

// fewMessages is the most messages for which a subquery in each row costs less than a read of the revisions.
const fewMessages = 8

// Revise usually takes one statement to raise the revisions and one to insert. A run that specifies its first revision
// takes one more, or two for a new key. More than a few messages take three statements for each thousand, if tx can read.
func (s *store) Revise(ctx context.Context, tx dialect.Tx, messages []dialect.Message, runs []dialect.Run) (*dialect.Refusal, error) {
	most, err := statementBytes(ctx, tx, messages)
	if err != nil {
		return nil, err
	}
	if q, reads := tx.(sqlstore.Querier); reads && len(messages) > fewMessages {
		return s.reviseMany(ctx, tx, q, messages, runs, most)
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

const raisedSQL = `
-- Reads rows that this transaction has locked. Without FOR UPDATE, it could start the transaction's snapshot.
-- MySQL refuses to lock the list, and MariaDB does not know OF.
SELECT k.{key}, k.revision
FROM JSON_TABLE(?, '$[*]' COLUMNS (key_hash BIGINT PATH '$[0]', hex_key VARCHAR(1024) PATH '$[1]')) AS n
STRAIGHT_JOIN {revision} AS k FORCE INDEX (PRIMARY) ON k.key_hash = n.key_hash AND k.{key} = UNHEX(n.hex_key)
FOR UPDATE /*!80000 OF k */`

// reviseMany raises the revisions, reads them back, and inserts the messages with their numbers. q is tx.
func (s *store) reviseMany(ctx context.Context, tx dialect.Tx, q sqlstore.Querier, messages []dialect.Message, runs []dialect.Run, most int) (*dialect.Refusal, error) {
	if err := s.add(ctx, tx, runs, nextRevisionEnd); err != nil {
		return nil, err
	}
	last := make(map[string]int64, len(runs))
	for part := range slices.Chunk(runs, maxRows) {
		keys := make([][2]any, len(part))
		for i := range part {
			keys[i] = [2]any{part[i].KeyHash, sqlstore.Hex(part[i].Key)}
		}
		rows, err := sqlstore.Query(ctx, q, sqlstore.KeyRevisionColumns, s.sql.raised, sqlstore.JSON(keys))
		if err != nil {
			return nil, err
		}
		if len(rows) != len(part) {
			return nil, fmt.Errorf("found the revisions of only %d of %d keys", len(rows), len(part))
		}
		for _, row := range rows {
			last[string(row.Key)] = row.Revision
		}
	}
	messages = slices.Clone(messages)
	for _, run := range runs {
		last[run.Key] -= int64(len(run.Messages)) // as before this call
		for nth, i := range run.Messages {
			messages[i].Revision = last[run.Key] + 1 + int64(nth)
		}
	}
	if refusal := sqlstore.Refuse(runs, last); refusal != nil {
		return refusal, s.add(ctx, tx, runs, giveBackEnd)
	}
	return nil, s.insert(ctx, tx, messages, most)
}

// count raises the keys' revisions in the order of runs.
func (s *store) count(ctx context.Context, tx dialect.Tx, runs []dialect.Run) (*dialect.Refusal, error) {
	if !sqlstore.AnyGiven(runs) {
		return nil, s.add(ctx, tx, runs, nextRevisionEnd)
	}
	for i := range runs {
		if runs[i].First == 0 {
			if err := s.add(ctx, tx, runs[i:i+1], nextRevisionEnd); err != nil {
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
		refusal.Run = i
		return refusal, s.add(ctx, tx, runs[:i], giveBackEnd)
	}
	return nil, nil
}

// nextRevisionSQL is followed by one nextRevisionRow per key, and then by nextRevisionEnd. With giveBackEnd, it undoes that.
const nextRevisionSQL = `
-- Waits for other producers of these keys. Locks rows in list order.
INSERT INTO {revision} (key_hash, {key}, revision)
VALUES `

const (
	nextRevisionRow = `(?, ?, ?)`
	nextRevisionEnd = `
ON DUPLICATE KEY UPDATE revision = revision + VALUES(revision)`
	giveBackEnd = `
ON DUPLICATE KEY UPDATE revision = revision - VALUES(revision)`
)

// add changes the keys' revisions unconditionally, by the numbers of their messages. end completes nextRevisionSQL.
func (s *store) add(ctx context.Context, tx dialect.Tx, runs []dialect.Run, end string) error {
	for part := range slices.Chunk(runs, maxRows) {
		var args []any
		for i := range part {
			args = append(args, part[i].KeyHash, []byte(part[i].Key), len(part[i].Messages))
		}
		if _, err := tx.ExecContext(ctx, s.sql.nextRevision+nextRevisionRow+strings.Repeat(", "+nextRevisionRow, len(part)-1)+end, args...); err != nil {
			return err
		}
	}
	return nil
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
