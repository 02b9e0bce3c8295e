package sqlserver

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// These conditions select the two kinds of retries. Each is a range of parked_due_at.
var (
	retrying = `p.state = 'retry' AND p.available_at < ` + firstShelf
	shelved  = `p.state = 'retry' AND p.available_at >= ` + firstShelf
)

// countParked counts the parked rows that meet a condition along parked_due_at, lane by lane, up
// to the limit.
func countParked(condition string) string {
	return `(SELECT COUNT_BIG(*) FROM (
        SELECT TOP (@p1) p.pos FROM {lane} AS l INNER LOOP JOIN {parked} AS p ` + probe("parked_due_at") + `
           ON p.lane = l.lane AND ` + condition + `) AS c)`
}

var statsSQL = `
-- Counts entries of ready's primary key, parked_due_at and parked_blocked, up to the limit.
-- Skips locked rows, because a health check must not wait for a producer.
SELECT
    (SELECT COUNT_BIG(*) FROM (
        SELECT TOP (@p1) r.seq FROM {lane} AS l INNER LOOP JOIN {ready} AS r ` + probePK + ` ON r.lane = l.lane) AS c),
    ` + countParked(`p.state = 'scheduled'`) + `,
    ` + countParked(retrying) + `,
    ` + countParked(`p.state = 'held'`) + `,
    ` + countParked(`p.state = 'dead'`) + `,
    (SELECT COUNT_BIG(*) FROM (
        SELECT DISTINCT TOP (@p1) p.lane, p.key_hash FROM {parked} AS p ` + probe("parked_blocked") + ` WHERE p.blocking = 1) AS c),
    (SELECT COALESCE(MAX(o.age), 0) FROM (
        SELECT ` + age(`(SELECT TOP (1) r.ready_at FROM {ready} AS r `+probePK+` WHERE r.lane = l.lane ORDER BY r.seq)`) + ` AS age
        FROM {lane} AS l
        UNION ALL
        SELECT ` + age(`(SELECT TOP (1) p.available_at FROM {parked} AS p `+probe("parked_due_at")+`
            WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.available_at)`) + `
        FROM {lane} AS l) AS o
     WHERE o.age > 0),
    (SELECT COUNT(*) FROM {lane} AS l WHERE l.owner <> 0x AND l.lease_until > ` + now + `),
    (SELECT COUNT(*) FROM {lane} AS l WHERE l.owner <> 0x AND l.lease_until <= ` + now + `),
    (SELECT COUNT(*) FROM {lane} AS l),
    ` + countParked(shelved)

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = sqlstore.Row(ctx, db, read, sqlstore.StatsColumns(&stats), s.sql.stats, limit)
	return stats, err
}

var parkedSQL = `
-- Scans parked's primary key, or an index that suits the filter.
SELECT TOP (@p2) ` + parkedColumns + `,
    p.state, p.blocking, COALESCE(p.reason, 0x),
    DATEDIFF_BIG(microsecond, ` + now + `, p.available_at),
    ` + micros1970(`p.parked_at`) + `
FROM {parked} AS p
WHERE p.pos > @p1{filter}
ORDER BY p.pos`

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.ParkedColumns, s.sql.parked.Numbered(f, "@p", 2), f.After(after, int64(limit))...)
}
