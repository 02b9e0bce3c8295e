package sqlite

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Settle implements [dialect.Turn] with a group commit, because a file has one writer and
// each commit waits for the disk. The call that gets the write lock also runs the waiting
// settlements, each with its own fence.
func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, outcome dialect.Settlement) (bool, error) {
	s.repairStatistics(ctx, db)
	one := &settlement{ctx: ctx, db: db, lease: lease, ttl: ttl, outcome: outcome, done: make(chan struct{})}
	s.settlements.add(one)
	select {
	case s.writing <- struct{}{}:
		s.settle(one)
		s.unlock()
	case <-one.done:
	case <-ctx.Done():
		removed := s.settlements.remove(one)
		if removed {
			return false, ctx.Err()
		}
	}
	select {
	case <-one.done:
		return one.ok, one.err
	case <-ctx.Done():
		return false, ctx.Err() // the outcome is unknown, and the call may be repeated
	}
}

// settleSQL is the fence of a settlement.
const settleSQL = `
UPDATE {lane} SET lease_until = ` + now + ` + ?4, served_at = ` + now + `
WHERE lane = ?1 AND owner = ?2 AND epoch = ?3`

// settleOne runs the fence and applies one settlement.
func (s *store) settleOne(ctx context.Context, tx *sql.Tx, one *settlement) (ok bool, err error) {
	ok, err = fence(ctx, tx, s.sql.settle, one.lease, one.ttl.Microseconds())
	if err != nil || !ok {
		return false, err
	}
	if err := dialect.GuardOf(one.ctx).Run(ctx, tx); err != nil { //nolint:contextcheck // each call of a group has its own guard
		return false, err
	}
	return true, s.move(ctx, tx, one.lease.Lane, one.outcome)
}

// failure is a [dialect.Failure] as the statements read it. Delay is NULL for dead.
type failure struct {
	Row      int64  `json:"row"`
	State    string `json:"state"`
	Blocking int    `json:"blocking"`
	Attempts int    `json:"attempts"`
	Delay    *int64 `json:"delay"`
	Reason   string `json:"reason"`
}

// failures returns the JSON array for parkFailedSQL and failParkedSQL. It omits places that now hold another message.
func failures(all []dialect.Failure, taken places) string {
	rows := make([]failure, 0, len(all))
	for _, f := range all {
		if taken[f.Place] {
			continue
		}
		row := failure{Row: f.Place, State: dialect.Dead, Blocking: sqlstore.Bit(f.Blocking), Attempts: f.Attempts, Reason: f.Reason}
		if !f.Dead {
			delay := f.Delay.Microseconds()
			row.State, row.Delay = dialect.Retry, &delay
		}
		rows = append(rows, row)
	}
	return sqlstore.JSON(rows)
}

// ids concatenates the rows' ids.
func ids(rows []dialect.Ref) []byte {
	all := make([]byte, 0, len(rows)*len(dialect.Ref{}.ID))
	for i := range rows {
		all = append(all, rows[i].ID[:]...)
	}
	return all
}

// The statements of a settlement find their rows by primary key.

const deleteParkedSQL = `
DELETE FROM {parked} WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
RETURNING key_hash`

// takenReadySQL and takenParkedSQL return the listed places that now hold a different
// message. ?2 is the ids, 16 bytes each, in list order.
const takenReadySQL = `
SELECT k.value FROM json_each(?1) AS k CROSS JOIN {ready} AS r
WHERE r.seq = k.value AND +r.id <> substr(?2, 1 + 16 * k.key, 16)`

const takenParkedSQL = `
SELECT k.value FROM json_each(?1) AS k CROSS JOIN {parked} AS p
WHERE p.pos = k.value AND +p.id <> substr(?2, 1 + 16 * k.key, 16)`

const archiveReadySQL = `
INSERT INTO {done} (` + content + `, attempts, outcome)
SELECT ` + content + `, 1, 'published'
FROM {ready}
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq`

const archiveParkedSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome, reason)
SELECT ` + content + `, attempts + 1, 'published', reason
FROM {parked}
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq`

const expireReadySQL = `
INSERT INTO {done} (` + content + `, attempts, outcome, reason)
SELECT ` + content + `, 0, 'discarded', '` + dialect.ExpiredReason + `'
FROM {ready}
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq`

var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `'` + s + `'` },
	Concat:    `%s || %s`,
	Substring: `substr(%s, %v, %v)`,
	Bytes:     `length(CAST(%s AS BLOB))`,
}

var expireParkedSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome, reason)
SELECT ` + content + `, attempts, 'discarded',` + reasons.Expired(`reason`) + `
FROM {parked}
WHERE +lane = ?1 AND pos IN (SELECT value FROM json_each(?2))
ORDER BY seq`

// failureRows turns a JSON array of objects into rows, see failure.
const failureRows = `(
  SELECT value ->> 'row' AS row, value ->> 'state' AS state, value ->> 'blocking' AS blocking,
    value ->> 'attempts' AS attempts, value ->> 'delay' AS delay, value ->> 'reason' AS reason
  FROM json_each(?2))`

// parkFailedSQL keeps the array in the outer loop: CROSS JOIN is not reordered.
const parkFailedSQL = `
INSERT INTO {parked} (` + content + `, state, blocking, attempts, available_at, reason)
SELECT ` + content + `,
  f.state, CASE WHEN key_hash IS NULL THEN 0 ELSE f.blocking END, f.attempts, ` + now + ` + f.delay, f.reason
FROM ` + failureRows + ` AS f CROSS JOIN {ready} ON seq = f.row
WHERE +lane = ?1
ORDER BY seq
RETURNING key_hash`

const failParkedSQL = `
UPDATE {parked} SET
  state = f.state, blocking = CASE WHEN key_hash IS NULL THEN 0 ELSE f.blocking END, attempts = f.attempts,
  available_at = ` + now + ` + f.delay, parked_at = ` + now + `, reason = f.reason
FROM ` + failureRows + ` AS f
WHERE pos = f.row AND +lane = ?1
RETURNING key_hash`

const holdSQL = `
INSERT INTO {parked} (` + content + `, state)
SELECT ` + content + `, 'held'
FROM {ready}
WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))
ORDER BY seq
RETURNING key_hash`

const deleteReadySQL = `
DELETE FROM {ready} WHERE +lane = ?1 AND seq IN (SELECT value FROM json_each(?2))`

// move applies a settlement to one lane.
func (s *store) move(ctx context.Context, tx *sql.Tx, lane int, outcome dialect.Settlement) error {
	if done, err := s.moveRange(ctx, tx, lane, outcome); done || err != nil {
		return err
	}
	// Published, expired, failed and held rows all leave the ready table.
	left := slices.Concat(outcome.Published, outcome.Expired, outcome.Hold, sqlstore.Refs(outcome.Failed))
	ready, err := taken(ctx, tx, s.sql.takenReady, left)
	if err != nil {
		return err
	}
	gone := slices.Concat(outcome.PublishedParked, outcome.ExpiredParked)
	parked, err := taken(ctx, tx, s.sql.takenParked, slices.Concat(gone, sqlstore.Refs(outcome.FailedParked)))
	if err != nil {
		return err
	}
	for _, done := range []struct {
		rows      []dialect.Ref
		kept      bool
		taken     places
		statement string
	}{
		{outcome.Published, outcome.Archive, ready, s.sql.archiveReady},
		{outcome.PublishedParked, outcome.Archive, parked, s.sql.archiveParked},
		{outcome.Expired, true, ready, s.sql.expireReady},
		{outcome.ExpiredParked, true, parked, s.sql.expireParked},
	} {
		if len(done.rows) == 0 || !done.kept {
			continue
		}
		if _, err := tx.ExecContext(ctx, done.statement, lane, done.taken.without(done.rows)); err != nil {
			return err
		}
	}
	var keys keys
	if len(gone) > 0 {
		if _, err := keys.of(ctx, tx, s.sql.deleteParked, lane, parked.without(gone)); err != nil {
			return err
		}
	}
	for _, failed := range []struct {
		rows      []dialect.Failure
		taken     places
		statement string
	}{
		{outcome.Failed, ready, s.sql.parkFailed},
		{outcome.FailedParked, parked, s.sql.failParked},
	} {
		if len(failed.rows) == 0 {
			continue
		}
		if _, err := keys.of(ctx, tx, failed.statement, lane, failures(failed.rows, failed.taken)); err != nil {
			return err
		}
	}
	if len(outcome.Hold) > 0 {
		if _, err := keys.of(ctx, tx, s.sql.hold, lane, ready.without(outcome.Hold)); err != nil {
			return err
		}
	}
	if len(left) > 0 {
		if _, err := tx.ExecContext(ctx, s.sql.deleteReady, lane, ready.without(left)); err != nil {
			return err
		}
	}
	if len(keys) > 0 && !sqlstore.Parks(outcome) {
		return sqlstore.Exec(ctx, tx, s.sql.promote, lane, keys.list())
	}
	return s.promote(ctx, tx, lane, keys)
}

// places is a set of row places.
type places map[int64]bool

// taken returns the places that now hold a different message. The write lock keeps the
// answer valid.
func taken(ctx context.Context, tx *sql.Tx, statement string, rows []dialect.Ref) (places, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	found, err := values[int64](ctx, tx, statement, places(nil).without(rows), ids(rows))
	if err != nil || len(found) == 0 {
		return nil, err
	}
	p := make(places, len(found))
	for _, place := range found {
		p[place] = true
	}
	return p, nil
}

// without returns a JSON list of the rows' places that are not in p.
func (p places) without(rows []dialect.Ref) string {
	others := make([]int64, 0, len(rows))
	for i := range rows {
		if place := rows[i].Place; !p[place] {
			others = append(others, place)
		}
	}
	return list(others)
}

// keys holds the key hashes of inserted, updated or deleted parked rows.
type keys map[int64]struct{}

func (k *keys) list() string { return list(slices.Sorted(maps.Keys(*k))) }

// of runs a statement that returns the key hash of each changed row. It adds the hashes to
// k and returns the number of rows.
func (k *keys) of(ctx context.Context, tx *sql.Tx, statement string, args ...any) (int, error) {
	hashes, err := values[sql.Null[int64]](ctx, tx, statement, args...)
	if err != nil {
		return 0, err
	}
	if *k == nil {
		*k = make(keys)
	}
	for _, hash := range hashes {
		if hash.Valid {
			(*k)[hash.V] = struct{}{}
		}
	}
	return len(hashes), nil
}
