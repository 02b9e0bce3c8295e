package sqlserver

import (
	"context"
	"database/sql"
	"iter"
	"math"
	"slices"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// The statements in this file run after the fence of lease.go, in its transaction, and use the primary key.

var settleSQL = `
-- Runs after the fence.
UPDATE {lane} SET lease_until = ` + after(now, `@p1`) + `, served_at = ` + now + ` WHERE lane = @p2`

func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (bool, error) {
	return s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.settle, sqlstore.Micros(ttl), number(lease.Lane)); err != nil {
			return err
		}
		if err := dialect.GuardOf(ctx).Run(ctx, tx); err != nil {
			return err
		}
		return markConstraint(s.move(ctx, tx, lease.Lane, t))
	})
}

var deleteParkedSQL = `
-- By parked's primary key.
DELETE p
FROM ` + refList + ` AS n
` + parkedOf

var archiveReadySQL = `
INSERT INTO {done} (seq, ` + content + `, attempts, outcome)
SELECT r.seq, ` + contentOf(`r`) + `, 1, 'published'
FROM ` + refList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var archiveParkedSQL = `
INSERT INTO {done} (seq, ` + content + `, attempts, outcome, reason)
SELECT p.seq, ` + contentOf(`p`) + `, p.attempts + 1, 'published', p.reason
FROM ` + refList + ` AS n
` + parkedOf + `
ORDER BY n.nth`

var reasons = sqlstore.Reasons{
	Literal:   func(s string) string { return `0x` + sqlstore.Hex(s) },
	Concat:    `%s + %s`,
	Substring: `SUBSTRING(%s, %v, %v)`,
}

var expireReadySQL = `
INSERT INTO {done} (seq, ` + content + `, attempts, outcome, reason)
SELECT r.seq, ` + contentOf(`r`) + `, 0, 'discarded', ` + reasons.Literal(dialect.ExpiredReason) + `
FROM ` + refList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var expireParkedSQL = discardParked(reasons.Expired(`p.reason`))

var failSQL = `
INSERT INTO {parked} (seq, ` + content + `, attempts, reason, blocking, state, available_at, twin)
SELECT r.seq, ` + contentOf(`r`) + `, n.attempts, ` + hexBytes(`n.reason`) + `,
    CASE WHEN n.blocking = 1 AND r.key_hash IS NOT NULL THEN 1 ELSE 0 END,
    CASE WHEN n.dead = 1 THEN 'dead' ELSE 'retry' END,
    CASE WHEN n.dead = 0 THEN ` + after(now, `n.delay`) + ` END, r.seq
FROM ` + failureList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var failParkedSQL = `
UPDATE p
SET attempts = n.attempts, reason = ` + hexBytes(`n.reason`) + `,
    blocking = CASE WHEN n.blocking = 1 AND p.key_hash IS NOT NULL THEN 1 ELSE 0 END,
    state = CASE WHEN n.dead = 1 THEN 'dead' ELSE 'retry' END, parked_at = ` + now + `,
    available_at = CASE WHEN n.dead = 0 THEN ` + after(now, `n.delay`) + ` END
FROM ` + failureList + ` AS n
` + parkedOf

var holdSQL = `
INSERT INTO {parked} (seq, ` + content + `, state, twin)
SELECT r.seq, ` + contentOf(`r`) + `, 'held', r.seq
FROM ` + refList + ` AS n
` + readyOf + `
ORDER BY r.seq`

var deleteReadySQL = `
DELETE r
FROM ` + refList + ` AS n
` + readyOf

// move applies a settlement to one lane.
func (s *store) move(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) error {
	keys, err := s.keysOf(ctx, tx, lane, t)
	if err != nil {
		return err
	}
	// Published, expired, failed and held rows all leave the ready table.
	left := slices.Concat(t.Published, t.Expired, sqlstore.Refs(t.Failed), t.Hold)
	var archived, archivedParked []dialect.Ref
	if t.Archive {
		archived, archivedParked = t.Published, t.PublishedParked
	}
	for _, step := range []struct {
		text  string
		lists iter.Seq[mssql.NVarCharMax]
	}{
		{s.sql.archiveReady, lists(lane, archived, entries)},
		{s.sql.archiveParked, lists(lane, archivedParked, entries)},
		{s.sql.expireReady, lists(lane, t.Expired, entries)},
		{s.sql.expireParked, lists(lane, t.ExpiredParked, entries)},
		{s.sql.deleteParked, lists(lane, slices.Concat(t.PublishedParked, t.ExpiredParked), entries)},
		{s.sql.fail, lists(lane, t.Failed, failures)},
		{s.sql.failParked, lists(lane, t.FailedParked, failures)},
		{s.sql.hold, lists(lane, t.Hold, entries)},
		{s.sql.deleteReady, lists(lane, left, entries)},
	} {
		for list := range step.lists {
			if err := sqlstore.Exec(ctx, tx, step.text, list); err != nil {
				return err
			}
		}
	}
	return s.promote(ctx, tx, lane, keys)
}

// lists encodes a lane's rows, maxRows at a time. With the longest reasons a list has about 8 MiB.
// The server accepts 65,536 packets in a request, which is at least 32 MiB.
func lists[T any](lane int, rows []T, encode func(int, []T) mssql.NVarCharMax) iter.Seq[mssql.NVarCharMax] {
	return func(yield func(mssql.NVarCharMax) bool) {
		for some := range slices.Chunk(rows, maxRows) {
			if !yield(encode(lane, some)) {
				return
			}
		}
	}
}

var keysOfReadySQL = `
SELECT DISTINCT r.key_hash
FROM ` + refList + ` AS n
` + readyOf + `
WHERE r.key_hash IS NOT NULL`

var keysOfParkedSQL = `
SELECT DISTINCT p.key_hash
FROM ` + refList + ` AS n
` + parkedOf + `
WHERE p.key_hash IS NOT NULL`

// keysOf returns the keys whose parked rows a settlement changes.
func (s *store) keysOf(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) (keys []int64, err error) {
	if ready := slices.Concat(sqlstore.Refs(t.Failed), t.Hold); len(ready) > 0 {
		keys, err = sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.keysOfReady, entries(lane, ready))
		if err != nil {
			return nil, err
		}
	}
	if parked := slices.Concat(t.PublishedParked, t.ExpiredParked, sqlstore.Refs(t.FailedParked)); len(parked) > 0 {
		more, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.keysOfParked, entries(lane, parked))
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
	}
	return keys, nil
}

// failures returns the list for failSQL and failParkedSQL.
func failures(lane int, list []dialect.Failure) mssql.NVarCharMax {
	type failure struct {
		entry
		Attempts int    `json:"a"`
		Dead     int    `json:"d"`
		Blocking int    `json:"b"`
		Wait     int64  `json:"w"`
		Reason   string `json:"r"`
	}
	rows := make([]failure, len(list))
	for i, f := range list {
		rows[i] = failure{
			entry: entryOf(i, lane, f.Ref), Attempts: min(f.Attempts, math.MaxInt32),
			Dead: sqlstore.Bit(f.Dead), Blocking: sqlstore.Bit(f.Blocking), Wait: sqlstore.Micros(f.Delay), Reason: sqlstore.Hex(f.Reason),
		}
	}
	return asJSON(rows)
}
