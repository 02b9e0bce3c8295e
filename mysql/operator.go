package mysql

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// countParked counts the parked rows of a state along parked_due_at, lane by lane, up
// to the limit.
const countParked = `(SELECT COUNT(*) FROM (
        SELECT 1 FROM {lane} AS l STRAIGHT_JOIN {parked} AS p FORCE INDEX ({name:parked_due_at})
        ON p.lane = l.lane AND p.state = `

// countRetries is like countParked, for a range of retries. {each lane} stands for the list of lanes.
const countRetries = `(SELECT COUNT(*) FROM (
        SELECT 1 FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
        WHERE p.lane IN ({each lane}) AND p.state = 'retry' AND p.available_at `

const statsSQL = `
-- Each count uses an index and stops at the limit.
SELECT
    (SELECT COUNT(*) FROM (SELECT 1 FROM {ready} AS r LIMIT ?) AS c),
    ` + countParked + `'scheduled' LIMIT ?) AS c),
    ` + countRetries + `< ` + firstShelf + ` LIMIT ?) AS c),
    ` + countParked + `'held' LIMIT ?) AS c),
    ` + countParked + `'dead' LIMIT ?) AS c),
    (SELECT COUNT(*) FROM (
        SELECT DISTINCT p.lane, p.key_hash FROM {parked} AS p FORCE INDEX ({name:parked_blocked})
        WHERE p.blocking = 1 LIMIT ?) AS c),
    (SELECT COALESCE(GREATEST(0,
        COALESCE(MAX(TIMESTAMPDIFF(MICROSECOND, (
            SELECT r.ready_at FROM {ready} AS r FORCE INDEX (PRIMARY)
            WHERE r.lane = l.lane ORDER BY r.lane, r.seq LIMIT 1), UTC_TIMESTAMP(6))), 0),
        COALESCE(MAX(TIMESTAMPDIFF(MICROSECOND, (
            SELECT p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
            WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1), UTC_TIMESTAMP(6))), 0)), 0)
     FROM {lane} AS l),
    (SELECT COUNT(*) FROM {lane} WHERE owner <> '' AND lease_until > UTC_TIMESTAMP(6)),
    (SELECT COUNT(*) FROM {lane} WHERE owner <> '' AND lease_until <= UTC_TIMESTAMP(6)),
    (SELECT COUNT(*) FROM {lane}),
    ` + countRetries + `>= ` + firstShelf + ` LIMIT ?) AS c)`

func (s *store) Stats(ctx context.Context, db dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = sqlstore.Row(ctx, db, read, sqlstore.StatsColumns(&stats), s.sql.stats, limit, limit, limit, limit, limit, limit, limit)
	return stats, err
}

// parkedColumns selects a parked row.
var parkedColumns = `COALESCE(p.seq, 0), p.pos, p.attempts, p.lane, p.id, ` + envelopeOf(`p`) + `,
    p.payload, p.headers,
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, p.created_at), COALESCE(p.revision, 0), p.replay,
    TIMESTAMPDIFF(MICROSECOND, p.created_at, UTC_TIMESTAMP(6)), 0`

var parkedSQL = `
-- Uses the primary key, or an index that suits the filter.
SELECT ` + parkedColumns + `,
    p.state, p.blocking, COALESCE(p.reason, ''),
    TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), p.available_at),
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, p.parked_at)
FROM ` + filteredParked + `
WHERE p.pos > ?{filter}
ORDER BY p.pos
LIMIT ?`

func (s *store) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) (list []dialect.Parked, err error) {
	f := s.filters().Parked(filter)
	if f.Empty() {
		return nil, nil
	}
	return sqlstore.List(ctx, db, read, sqlstore.ParkedColumns, s.sql.parked.With(f), f.Between([]any{after}, limit)...)
}
