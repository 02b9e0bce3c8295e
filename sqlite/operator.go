package sqlite

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// statsSQL counts by index ranges that end at the limit: parked_due for the
// states, parked_blocked for the keys, and one entry per lane for the ages.
const statsSQL = `
SELECT
  (SELECT count(*) FROM (SELECT 1 FROM {ready} LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'scheduled' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at < ` + firstShelf + ` LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'held' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'dead' LIMIT ?1)),
  (SELECT count(*) FROM (SELECT DISTINCT lane, key_hash FROM {parked} WHERE blocking = 1 LIMIT ?1)),
  max(0, ifnull(max(` + now + ` - (SELECT r.ready_at FROM {ready} AS r
                                   WHERE r.lane = l.lane ORDER BY r.seq LIMIT 1)), 0),
         ifnull(max(` + now + ` - (SELECT min(p.available_at) FROM {parked} AS p
                                   WHERE p.lane = l.lane AND p.state = 'retry')), 0),
         ifnull(max(` + now + ` - (SELECT min(p.available_at) FROM {parked} AS p
                                   WHERE p.lane = l.lane AND p.state = 'scheduled')), 0)),
  ifnull(sum(l.lease_until > ` + now + ` AND l.owner <> ''), 0),
  ifnull(sum(l.lease_until <= ` + now + ` AND l.owner <> ''), 0),
  count(*),
  (SELECT count(*) FROM (SELECT 1 FROM {lane} AS l CROSS JOIN {parked} AS p
                         WHERE p.lane = l.lane AND p.state = 'retry' AND p.available_at >= ` + firstShelf + ` LIMIT ?1))
FROM {lane} AS l`

// Stats implements [dialect.Operator]. All counts come from one snapshot.
func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = db.QueryRowContext(ctx, s.sql.stats, limit).Scan(sqlstore.StatsColumns(&stats)...)
	return stats, err
}

// Parked implements [dialect.Operator].
func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	return s.parked(ctx, db, filter, after, limit)
}

var parkedSQL = `
SELECT` + parkedColumns + `,
  p.state, p.blocking, ifnull(p.reason, ''), p.available_at - ` + now + `, p.parked_at
FROM {parked} AS p
WHERE p.pos > ?`

const parkedOrderSQL = `
ORDER BY p.pos LIMIT ?`

func (s *store) parked(ctx context.Context, db sqlstore.Querier, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	where, ok := s.ofParked(filter)
	if !ok {
		return nil, nil
	}
	var all []dialect.Parked
	args := append(append([]any{after}, where.args...), limit)
	var p dialect.Parked
	var due sql.Null[int64]
	var parked int64
	into := parkedScanner()
	into.into = append(into.into, &p.State, &p.Blocking, &p.Reason, &due, &parked)
	err := query(ctx, db, func(rows *sql.Rows) (bool, error) {
		if err := into.scan(rows); err != nil {
			return false, err
		}
		p.Row = into.row
		p.DueIn = sql.Null[time.Duration]{V: micros(due.V), Valid: due.Valid}
		p.ParkedAt = time.UnixMicro(parked).UTC()
		all = append(all, p)
		return true, nil
	}, s.sql.parked+where.text+parkedOrderSQL, args...)
	if err != nil {
		return nil, err
	}
	return all, nil
}
