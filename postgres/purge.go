package postgres

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

const purgeSQL = `
-- Reads from the old end of done's primary key. Deleting the locked rows by ctid rules out
-- a plan that hashes the whole table. The key is compared too, because a ctid is unique
-- only within a partition.
WITH old AS MATERIALIZED (
    SELECT ctid, done_at, pos FROM {done}, ` + thousandSQL + `
    WHERE done_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY done_at, pos
    LIMIT $2::bigint
    FOR UPDATE SKIP LOCKED
)
DELETE FROM {done} AS d
WHERE d.ctid = ANY (ARRAY(SELECT ctid FROM old))
  AND ((d.done_at, d.pos) IN (SELECT unnest(ARRAY(SELECT done_at FROM old)), unnest(ARRAY(SELECT pos FROM old)))) IS TRUE
  AND ($1::bigint IS NOT NULL OR ` + costlySQL + `)`

func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	n, err := exec(ctx, s.on(db), s.sql.purge, sqlstore.Micros(olderThan), limit)
	return int(n), err
}

const purgeableSQL = `
-- From the old end of done's primary key.
SELECT count(*) FROM (
    SELECT FROM {done}, ` + thousandSQL + `
    WHERE done_at <= statement_timestamp() - $1::bigint * interval '1 microsecond'
    ORDER BY done_at LIMIT $2::bigint) AS c`

func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	_, err = query1(ctx, s.on(db), []any{&n}, s.sql.purgeable, sqlstore.Micros(olderThan), limit)
	return n, err
}

const claimPurgeSQL = `
-- A relay that waited for the row finds it changed. A future time means that the clock was
-- set back.
UPDATE {meta} SET purge_at = clock_timestamp()
WHERE purge_at <= clock_timestamp() - $1::bigint * interval '1 microsecond' OR purge_at > clock_timestamp()`

func (s *store) ClaimPurge(ctx context.Context, db dialect.DB, every time.Duration) (bool, error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return false, err
	}
	n, err := exec(ctx, s.on(db), v.sql.claimPurge, sqlstore.Micros(every))
	return n == 1, err
}
