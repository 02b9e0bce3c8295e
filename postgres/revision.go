package postgres

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox/dialect"
)

var _ dialect.Reviser = (*store)(nil)

// insertRevised inserts the messages once their keys' rows, k, are updated. Each revision
// is the key's last one minus the number of later messages with that key.
var insertRevised = `
INSERT INTO {ready} (` + enqueued + `)
SELECT m.lane, m.id::uuid, ` + envelopeOf(`m`) + `, m.payload, m.headers, k.revision - m.behind, m.replay
FROM unnest($1::int[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::text[], $8::bytea[], $9::text[], $10::bigint[], $11::int[])
    WITH ORDINALITY AS m(lane, id, ` + envelope + `, payload, headers, behind, replay, place)
JOIN k ON k.key_hash = m.key_hash AND k.key = m.key
ORDER BY m.place` + keepErrorCodeSQL

var reviseSQL = `
-- Locks the keys in array order, by revision's primary key. Another producer of the same
-- key waits here, before its message gets a seq.
WITH k AS (
    INSERT INTO {revision} AS r (key_hash, key, revision)
    SELECT n.key_hash, n.key, n.messages
    FROM unnest($12::bigint[], $13::text[], $14::bigint[]) WITH ORDINALITY AS n(key_hash, key, messages, place)
    ORDER BY n.place
    ON CONFLICT (key_hash, key) DO UPDATE SET revision = r.revision + excluded.revision
    RETURNING r.key_hash, r.key, r.revision
)` + insertRevised

var reviseGivenSQL = `
-- Like revise, but some keys have a first revision, $15. Writes nothing unless each of
-- those is the next and every key has a row. The update sees the locked versions.
WITH k AS (
    WITH last AS (
        SELECT n.messages, n.first, r.key_hash, r.key, r.revision
        FROM unnest($12::bigint[], $13::text[], $14::bigint[], $15::bigint[]) AS n(key_hash, key, messages, first)
        CROSS JOIN LATERAL (
            SELECT key_hash, key, revision FROM {revision}, ` + thousandSQL + `
            WHERE key_hash = n.key_hash AND key BETWEEN n.key AND n.key
            ORDER BY key LIMIT 1 FOR UPDATE) AS r
    ), fits AS (
        SELECT count(*) FROM last
        HAVING count(*) = cardinality($12::bigint[]) AND bool_and(first IN (0, revision + 1))
    )
    INSERT INTO {revision} AS r (key_hash, key, revision)
    SELECT key_hash, key, revision + messages FROM last WHERE EXISTS (SELECT FROM fits)
    ON CONFLICT (key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING r.key_hash, r.key, r.revision
)` + insertRevised

const takeSQL = `
-- Locks the keys' rows in array order and creates missing ones. Writes no existing row.
INSERT INTO {revision} (key_hash, key, revision)
SELECT n.key_hash, n.key, 0 FROM unnest($1::bigint[], $2::text[]) WITH ORDINALITY AS n(key_hash, key, place)
ORDER BY n.place
ON CONFLICT (key_hash, key) DO UPDATE SET revision = 0 WHERE false`

// Revise needs one statement if no run specifies its first revision. Only then does it work in [InTx]. Otherwise it
// needs one statement for a single existing key, and one more for several keys or a new key.
func (s *store) Revise(ctx context.Context, tx dialect.Tx, messages []dialect.Message, runs []dialect.Run) (*dialect.Refusal, error) {
	var c columns
	for i := range messages {
		c.add(&messages[i])
	}
	behind := dialect.Behind(len(messages), runs)
	for i := range behind {
		c.revision[i] = &behind[i]
	}
	var k keys
	given := false
	for i := range runs {
		k.add(&runs[i])
		given = given || runs[i].First > 0
	}
	args := append(c.all(), k.hash, k.key, k.messages)
	if !given {
		return nil, s.insert(ctx, tx, s.sql.revise, args...)
	}
	args = append(args, k.first)
	taken := len(runs) > 1 // lock first, so that missing rows are locked in order too
	for {
		if taken {
			if err := run(ctx, tx, s.sql.take, k.hash, k.key); err != nil {
				return nil, err
			}
		}
		n, err := exec(ctx, tx, s.sql.reviseGiven, args...)
		if err != nil || n > 0 {
			return nil, s.insertError(err)
		}
		if !taken && runs[0].First == 1 {
			taken = true // the key may be new, so create its row and try again
			continue
		}
		refusal, err := s.refused(ctx, tx, runs)
		if err != nil || refusal != nil {
			return refusal, err
		}
		// Another transaction created the key's row between the two statements. Try again.
	}
}

const unseenSQL = `
-- Fails if the key's row exists but is not in the transaction's snapshot. Below REPEATABLE
-- READ each statement has a new snapshot, and this writes nothing.
INSERT INTO {revision} (key_hash, key, revision)
SELECT $1::bigint, $2::text, 0 WHERE current_setting('transaction_isolation') IN ('repeatable read', 'serializable')
ON CONFLICT (key_hash, key) DO NOTHING`

const lastRevisionSQL = `
-- By the primary key.
SELECT revision FROM {revision}, ` + thousandSQL + `
WHERE key_hash = $1::bigint AND key BETWEEN $2::text AND $2::text
ORDER BY key LIMIT 1`

// refused finds the run that does not start with its key's next revision. If tx cannot run queries, it returns the
// first run that specifies a revision. A key's row that was created after the transaction's snapshot causes a conflict,
// because tx cannot read it.
func (s *store) refused(ctx context.Context, tx dialect.Tx, runs []dialect.Run) (*dialect.Refusal, error) {
	for i := range runs {
		if runs[i].First == 0 {
			continue
		}
		last, err := lookUp(ctx, tx, s.sql.lastRevision, runs[i].KeyHash, runs[i].Key)
		switch {
		case errors.Is(err, dialect.ErrCannotRead):
			return &dialect.Refusal{Run: i}, nil
		case err != nil:
			return nil, err
		case !last.Valid:
			if err := run(ctx, tx, s.sql.unseen, runs[i].KeyHash, runs[i].Key); err != nil {
				return nil, err
			}
		}
		if runs[i].First != last.V+1 {
			last.Valid = true
			return &dialect.Refusal{Run: i, Last: last}, nil
		}
	}
	return nil, nil
}

// keys holds runs as one array per column.
type keys struct {
	hash, messages, first []int64
	key                   []string
}

func (k *keys) add(r *dialect.Run) {
	k.hash = append(k.hash, r.KeyHash)
	k.key = append(k.key, r.Key)
	k.messages = append(k.messages, int64(len(r.Messages)))
	k.first = append(k.first, r.First)
}

func (s *store) LastRevision(ctx context.Context, tx dialect.Tx, at dialect.Revision) (int64, error) {
	last, err := lookUp(ctx, tx, s.sql.lastRevision, at.KeyHash, at.Key)
	return last.V, err
}

const advanceSQL = `
-- Waits for the row, then finds the revision in its newest version.
WITH advanced AS (
    INSERT INTO {progress} (consumer, key_hash, key, revision)
    SELECT $1::text, $2::bigint, $3::text, $4::bigint FROM (` + progressSQL + ` FOR UPDATE) AS last
    WHERE last.revision = $4::bigint - 1
    ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING revision
)
SELECT revision - 1 FROM advanced`

const beginProgressSQL = `
-- Waits for another transaction that has inserted the same, by the primary key.
INSERT INTO {progress} (consumer, key_hash, key, revision) VALUES ($1::text, $2::bigint, $3::text, 1)
ON CONFLICT (consumer, key_hash, key) DO NOTHING`

const progressSQL = `
-- By the primary key.
SELECT revision FROM {progress}, ` + thousandSQL + `
WHERE consumer = $1::text AND key_hash = $2::bigint AND key BETWEEN $3::text AND $3::text
ORDER BY key LIMIT 1`

// Advance takes one statement for the next revision of a known key, and two for the first revision of a new one.
func (s *store) Advance(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) (int64, error) {
	for {
		last, err := lookUp(ctx, tx, toPrimary(s.sql.advance), boundArgs(ctx, consumer, at.KeyHash, at.Key, at.Number)...)
		if err != nil || last.Valid {
			return last.V, err
		}
		if at.Number == 1 {
			n, err := exec(ctx, tx, s.sql.beginProgress, consumer, at.KeyHash, at.Key)
			if err != nil || n == 1 {
				return 0, err
			}
		}
		last, err = lookUp(ctx, tx, toPrimary(s.sql.progress), consumer, at.KeyHash, at.Key)
		if err != nil || last.V != at.Number-1 {
			return last.V, err
		}
		// Another transaction created the key's row between the statements. Try again.
	}
}

func (s *store) Progress(ctx context.Context, db dialect.DB, consumer string, at dialect.Revision) (last int64, err error) {
	_, err = query1(ctx, s.on(db), []any{&last}, s.sql.progress, consumer, at.KeyHash, at.Key)
	return last, err
}

const setProgressSQL = `
WITH written AS (
    INSERT INTO {progress} (consumer, key_hash, key, revision) VALUES ($1::text, $2::bigint, $3::text, $4::bigint)
    ON CONFLICT (consumer, key_hash, key) DO UPDATE SET revision = excluded.revision
    RETURNING 1
)
SELECT 1 FROM written`

func (s *store) SetProgress(ctx context.Context, tx dialect.Tx, consumer string, at dialect.Revision) error {
	return run(ctx, tx, s.sql.setProgress, boundArgs(ctx, consumer, at.KeyHash, at.Key, at.Number)...)
}

// lookUp extends [dialect.LookUp] to native pgx transactions.
func lookUp(ctx context.Context, tx dialect.Tx, query string, args ...any) (n sql.Null[int64], err error) {
	native, ok := tx.(nativeTx)
	if !ok {
		n, err = dialect.LookUp(ctx, tx, query, args...)
		return n, hint(err)
	}
	err = native.tx.QueryRow(ctx, query, args...).Scan(&n.V)
	if errors.Is(err, pgx.ErrNoRows) {
		return n, nil
	}
	n.Valid = err == nil
	return n, hint(err)
}
