package oracle

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// countParked counts the parked rows of a state along parked_due_at, up to the limit.
const countParked = `(SELECT /*+ INDEX(p (state lane available_at)) */ COUNT(*) FROM {parked} p WHERE ROWNUM <= ? AND p.state = `

// countRetries counts the retries in a range of times, up to the limit. It searches parked_due_at once for each lane,
// so it passes no row outside the range.
const countRetries = `(SELECT /*+ LEADING(l) USE_NL(p) INDEX(p (state lane available_at)) */ COUNT(*) FROM {lane} l, {parked} p
     WHERE ROWNUM <= ? AND p.state = 2 AND p.lane = l.lane AND p.available_at `

// statsSQL counts along ready's primary key, parked_due_at and parked_blocked, each up
// to the limit. Ages are of the first ready row of each lane and of its first retry.
const statsSQL = `
SELECT
    (SELECT /*+ INDEX(r (lane seq)) */ COUNT(*) FROM {ready} r WHERE ROWNUM <= ?),
    ` + countParked + `1),
    ` + countRetries + `< ` + firstShelf + `),
    ` + countParked + `3),
    ` + countParked + `4),
    (SELECT COUNT(*) FROM (
        SELECT /*+ INDEX(p (blocking lane key_hash)) */ p.lane, p.key_hash FROM {parked} p
        WHERE p.blocking = 1 GROUP BY p.lane, p.key_hash) c
     WHERE ROWNUM <= ?),
    (SELECT /*+ LEADING(l) USE_NL(r) INDEX(r (lane seq)) */ MAX({micros ` + now + ` - r.ready_at}) FROM {lane} l, {ready} r
     WHERE r.lane = l.lane AND r.seq = (SELECT /*+ NO_UNNEST INDEX(f (lane seq)) */ MIN(f.seq) FROM {ready} f WHERE f.lane = l.lane)),
    (SELECT MAX({micros ` + now + ` - c.due}) FROM (
        SELECT (SELECT /*+ NO_UNNEST INDEX(p (state lane available_at)) */ MIN(p.available_at) FROM {parked} p
                WHERE p.state = 2 AND p.lane = l.lane) AS due
        FROM {lane} l) c),
    (SELECT COUNT(*) FROM {lane} l WHERE l.owner IS NOT NULL AND l.lease_until > ` + now + `),
    (SELECT COUNT(*) FROM {lane} l WHERE l.owner IS NOT NULL AND l.lease_until <= ` + now + `),
    (SELECT COUNT(*) FROM {lane}),
    ` + countRetries + `>= ` + firstShelf + `)
FROM DUAL`

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	var oldest, overdue time.Duration
	err = sqlstore.Row(ctx, db, read, []any{
		&stats.Ready, &stats.Scheduled, &stats.Retry, &stats.Held, &stats.Dead, &stats.BlockedKeys,
		sqlstore.Duration(&oldest),
		sqlstore.Duration(&overdue),
		&stats.LanesHeld, &stats.LanesExpired, &stats.LanesTotal, &stats.Shelved,
	}, s.sql.stats, limit, limit, limit, limit, limit, limit, limit)
	stats.OldestReady = max(oldest, overdue, 0)
	return stats, err
}

// parkedSQL scans parked's primary key or the filter's index. It then fetches the rows by
// primary key, so no LOB passes through the inner queries.
var parkedSQL = `
SELECT ` + parkedColumns + `
FROM (
  SELECT c.pos FROM (
    SELECT ` + parkedByID + `p.pos FROM {parked} p
    WHERE p.pos > ?{filter}
    ORDER BY p.pos
  ) c
  WHERE ROWNUM <= ?
) n, {parked} p
WHERE p.pos = n.pos
ORDER BY p.pos`

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, parkedOf, s.sql.parked.with(f), f.Between([]any{after}, limit)...)
}
