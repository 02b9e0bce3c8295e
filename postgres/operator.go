package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// These two surround a condition on the state, and count up to n.most parked rows. Without the order, the
// planner would scan the whole table for a state that has no rows.
const (
	countParkedSQL = `(SELECT count(*) FROM (SELECT FROM {lane} AS l CROSS JOIN LATERAL (
        SELECT FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND `
	upToLimitSQL = `
        ORDER BY p.available_at LIMIT n.most) AS s LIMIT n.most) AS c)`
)

const statsSQL = `
-- Counts go lane by lane along ready's primary key, parked_due_at and
-- parked_blocked, and stop at the limit. They take it from n, which makes them a cost of the row; see belowJITSQL.
SELECT counts.* FROM (SELECT
    (SELECT count(*) FROM (SELECT FROM {lane} AS l CROSS JOIN LATERAL (
        SELECT FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane ORDER BY r.seq LIMIT n.most) AS s LIMIT n.most) AS c),
    ` + countParkedSQL + `p.state = 'scheduled'` + upToLimitSQL + `,
    ` + countParkedSQL + `p.state = 'retry' AND p.available_at < ` + firstShelfSQL + upToLimitSQL + `,
    ` + countParkedSQL + `p.state = 'held'` + upToLimitSQL + `,
    ` + countParkedSQL + `p.state = 'dead'` + upToLimitSQL + `,
    (SELECT count(*) FROM (SELECT FROM {lane} AS l CROSS JOIN LATERAL (
        SELECT p.key_hash, lag(p.key_hash) OVER (ORDER BY p.key_hash, p.seq ROWS CURRENT ROW) AS previous
        FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.blocking) AS b
        WHERE b.key_hash IS DISTINCT FROM b.previous LIMIT n.most) AS c),
    (SELECT coalesce((extract(epoch FROM statement_timestamp() - min(o.since)) * 1000000)::bigint, 0)
     FROM {lane} AS l
     CROSS JOIN LATERAL (
        (SELECT r.ready_at AS since FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT 1)
        UNION ALL
        (SELECT p.available_at FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.state = 'retry'
           AND p.available_at <= statement_timestamp()
         ORDER BY p.available_at LIMIT 1)) AS o),
    (SELECT count(*) FROM {lane} WHERE owner <> '' AND lease_until > statement_timestamp()),
    (SELECT count(*) FROM {lane} WHERE owner <> '' AND lease_until <= statement_timestamp()),
    (SELECT count(*) FROM {lane}),
    ` + countParkedSQL + `p.state = 'retry' AND p.available_at >= ` + firstShelfSQL + upToLimitSQL + `
    FROM (SELECT $1::bigint AS most OFFSET 0) AS n OFFSET 0
) AS counts (ready, scheduled, retry, held, dead, blocked, oldest, leased, expired, lanes, shelved)` + belowJITSQL

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	_, err = query1(ctx, s.on(db), sqlstore.StatsColumns(&stats), s.sql.stats, limit)
	return stats, err
}

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	if after == 0 && len(filter.IDs) == 0 { // any plan reads the table once at most
		return s.parked(ctx, s.on(db), filter, after, limit)
	}
	err = s.orderedTx(ctx, db, func(tx *sql.Tx) (err error) {
		list, err = s.parked(ctx, tx, filter, after, limit)
		return err
	})
	return list, err
}

var parkedSQL = `
-- A first page may use the index that serves the filter. Later ones follow the primary key, unless they have ids.
SELECT p.seq, p.id, ` + envelopeOf(`p`) + `, p.payload, p.headers,
    p.created_at, p.revision, p.replay,
    (extract(epoch FROM statement_timestamp() - p.created_at) * 1000000)::bigint,
    p.pos, p.attempts, p.lane, p.state, p.blocking, coalesce(p.reason, ''),
    (extract(epoch FROM p.available_at - statement_timestamp()) * 1000000)::bigint,
    p.parked_at
FROM ` + filteredParkedSQL + `
WHERE p.pos > $1::bigint
ORDER BY p.pos
LIMIT $2::bigint`

func (s *store) parked(ctx context.Context, db querier, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	text := filtered(s.sql.parked, f, 2)
	if after > 0 {
		text += " OFFSET 0" // a text of its own, because a session keeps one plan for each
	}
	return query(ctx, db, func(p *dialect.Parked) []any {
		return append(parkedColumns(&p.Row), &p.Lane, &p.State, &p.Blocking, &p.Reason, sqlstore.NullDuration(&p.DueIn), utcColumn{&p.ParkedAt})
	}, text, f.After(after, limit)...)
}
