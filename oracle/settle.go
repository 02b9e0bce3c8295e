package oracle

import (
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// The statements in this file run after the fence of lease.go, in its transaction, and use the primary key.
// The id distinguishes a row from one that has taken its place.

// settleSQL renews the lease.
const settleSQL = `
UPDATE {lane} SET lease_until = ` + later + `, served_at = ` + now + ` WHERE lane = ?`

func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (bool, error) {
	ok, err := s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.settle, micros(ttl), lease.Lane); err != nil {
			return err
		}
		if err := dialect.GuardOf(ctx).Run(ctx, tx); err != nil {
			return err
		}
		return s.move(ctx, tx, lease.Lane, t)
	})
	return ok, refused(err)
}

// deleteParkedSQL finds its row by parked's primary key.
const deleteParkedSQL = `
DELETE /*+ INDEX(p (pos)) */ FROM {parked} p WHERE lane = ? AND pos = ? AND id = ?`

var archiveReadySQL = `
INSERT INTO {done} (seq, attempts, outcome, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ r.seq, 1, 'published', ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

var archiveParkedSQL = `
INSERT INTO {done} (seq, attempts, outcome, reason, ` + content + `)
SELECT /*+ INDEX(p (pos)) */ p.seq, p.attempts + 1, 'published', p.reason, ` + contentOf(`p`) + `
FROM {parked} p
WHERE p.lane = ? AND p.pos = ? AND p.id = ?`

var expireReadySQL = `
INSERT INTO {done} (seq, attempts, outcome, reason, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ r.seq, 0, 'discarded', ` + reasons.Literal(dialect.ExpiredReason) + `, ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

// reasons works on hex digits, because UTL_RAW.SUBSTR fails beyond a value's end.
var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `HEXTORAW('` + sqlstore.Hex(s) + `')` },
	Concat:    `HEXTORAW(RAWTOHEX(%s) || RAWTOHEX(%s))`,
	Substring: `HEXTORAW(SUBSTR(RAWTOHEX(%s), 2 * %v - 1, 2 * %v))`,
}

var expireParkedSQL = `
INSERT INTO {done} (seq, attempts, outcome, reason, ` + content + `)
SELECT /*+ INDEX(p (pos)) */ p.seq, p.attempts, 'discarded',` + reasons.Expired(`p.reason`) + `, ` + contentOf(`p`) + `
FROM {parked} p
WHERE p.lane = ? AND p.pos = ? AND p.id = ?`

var failSQL = `
INSERT INTO {parked} (attempts, reason, state, available_at, blocking, seq, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ ?, ?, ?, ` + muchLater + `, CASE WHEN r.key_hash IS NULL THEN 0 ELSE ? END, r.seq, ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

const failParkedSQL = `
UPDATE /*+ INDEX(p (pos)) */ {parked} p
SET attempts = ?, reason = ?, state = ?, parked_at = ` + now + `, available_at = ` + muchLater + `, blocking = CASE WHEN key_hash IS NULL THEN 0 ELSE ? END
WHERE lane = ? AND pos = ? AND id = ?`

var holdSQL = `
INSERT INTO {parked} (state, seq, ` + content + `)
SELECT /*+ INDEX(r (lane seq)) */ 3, r.seq, ` + contentOf(`r`) + `
FROM {ready} r
WHERE r.lane = ? AND r.seq = ? AND r.id = ?`

const deleteReadySQL = `
DELETE /*+ INDEX(r (lane seq)) */ FROM {ready} r WHERE lane = ? AND seq = ? AND id = ?`

// move applies a settlement to one lane.
func (s *store) move(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) error {
	keys, err := s.keysOf(ctx, tx, lane, t)
	if err != nil {
		return err
	}
	// Published, failed, held and expired rows all leave the ready table.
	left := slices.Concat(t.Published, sqlstore.Refs(t.Failed), t.Hold, t.Expired)
	for _, step := range []struct {
		needed  bool
		text    string
		columns []any
	}{
		{t.Archive, s.sql.archiveReady, refColumns(lane, t.Published)},
		{t.Archive, s.sql.archiveParked, refColumns(lane, t.PublishedParked)},
		{true, s.sql.expireReady, refColumns(lane, t.Expired)},
		{true, s.sql.expireParked, refColumns(lane, t.ExpiredParked)},
		{true, s.sql.deleteParked, refColumns(lane, slices.Concat(t.PublishedParked, t.ExpiredParked))},
		{true, s.sql.fail, failureColumns(lane, t.Failed)},
		{true, s.sql.failParked, failureColumns(lane, t.FailedParked)},
		{true, s.sql.hold, refColumns(lane, t.Hold)},
		{true, s.sql.deleteReady, refColumns(lane, left)},
	} {
		if !step.needed {
			continue
		}
		if err := array(ctx, tx, step.text, step.columns...); err != nil {
			return err
		}
	}
	return s.promote(ctx, tx, lane, keys)
}

const keysOfReadySQL = `
SELECT /*+ INDEX(r (lane seq)) */ r.seq, r.id, r.key_hash FROM {ready} r
WHERE r.lane = ? AND r.seq IN ({list})`

const keysOfParkedSQL = `
SELECT /*+ INDEX(p (pos)) */ p.pos, p.id, p.key_hash FROM {parked} p
WHERE p.lane = ? AND p.pos IN ({list})`

// keysOf returns the keys whose parked rows a settlement changes.
func (s *store) keysOf(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) (keys []int64, err error) {
	for _, look := range []struct {
		q    listed
		rows []dialect.Ref
	}{
		{s.sql.keysOfReady, slices.Concat(sqlstore.Refs(t.Failed), t.Hold)},
		{s.sql.keysOfParked, slices.Concat(t.PublishedParked, sqlstore.Refs(t.FailedParked), t.ExpiredParked)},
	} {
		type keyed struct {
			dialect.Ref
			key sql.Null[int64]
		}
		found, err := queryList(ctx, tx, func(k *keyed) []any { return []any{&k.Place, sqlstore.ID(&k.ID), &k.key} },
			look.q, []any{lane}, look.rows, func(r dialect.Ref) []any { return []any{r.Place} })
		if err != nil {
			return nil, err
		}
		named := make(map[dialect.Ref]bool, len(look.rows))
		for _, r := range look.rows {
			named[r] = true
		}
		for _, k := range found {
			if k.key.Valid && named[k.Ref] {
				keys = append(keys, k.key.V)
			}
		}
	}
	return keys, nil
}

// refColumns returns the rows' lanes, places and ids, one slice per column.
func refColumns(lane int, refs []dialect.Ref) []any {
	places, ids := make([]int64, len(refs)), make([][]byte, len(refs))
	for i := range refs {
		places[i], ids[i] = refs[i].Place, refs[i].ID[:]
	}
	return []any{repeat(int64(lane), len(refs)), places, ids}
}

// failureColumns returns the arguments of failSQL and failParkedSQL, one slice per column.
func failureColumns(lane int, list []dialect.Failure) []any {
	var (
		attempts, states, blocking []int64
		texts                      [][]byte
		delays                     []sql.NullInt64
	)
	for _, f := range list {
		attempts = append(attempts, int64(min(f.Attempts, math.MaxInt32)))
		texts = append(texts, raw(f.Reason))
		blocking = append(blocking, bit(f.Blocking))
		if f.Dead {
			states = append(states, dead)
		} else {
			states = append(states, retry)
		}
		delays = append(delays, sql.NullInt64{Int64: sqlstore.Micros(f.Delay), Valid: !f.Dead})
	}
	return append([]any{attempts, texts, states, delays, blocking}, refColumns(lane, sqlstore.Refs(list))...)
}
