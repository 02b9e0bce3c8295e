package postgres

import (
	"context"
	"database/sql"
	"slices"
)

const promoteSQL = `
-- Makes the first row of each key its head again. Two rows a key are looked
-- at: the first that blocks, by parked_blocked, and the first that is held, by
-- parked_key. Runs under the lane row's lock, in every transaction that changed
-- parked rows of these keys. $3 is false if it only deleted rows.
WITH first AS MATERIALIZED (
    SELECT k.key_hash, b.seq AS blocking_seq, h.pos AS held_pos, h.seq AS held_seq
    FROM unnest($2::bigint[]) AS k(key_hash)
    LEFT JOIN LATERAL (
        SELECT p.pos, p.seq FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = $1::int AND p.key_hash = k.key_hash AND p.state = 'held'
        ORDER BY p.seq LIMIT 1) AS h ON true
    LEFT JOIN LATERAL (
        SELECT p.seq FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = $1::int AND p.key_hash = k.key_hash AND p.blocking AND ($3::bool OR h.pos IS NOT NULL)
        ORDER BY p.seq LIMIT 1) AS b ON true
), promoted AS (
    UPDATE {parked} AS p
    SET state = 'retry', blocking = true, available_at = clock_timestamp()
    WHERE p.pos = ANY (ARRAY(SELECT f.held_pos FROM first AS f WHERE f.blocking_seq IS NULL OR f.held_seq < f.blocking_seq))
)
-- Hold a retry that is not its key's first row.
UPDATE {parked} AS p
SET state = 'held', blocking = false, available_at = NULL
WHERE p.pos = ANY (ARRAY(
    SELECT b.pos FROM first AS f, LATERAL (
        SELECT p.pos FROM {parked} AS p, ` + thousandSQL + `
        WHERE p.lane = $1::int AND p.key_hash = f.key_hash AND p.blocking AND (p.state = 'retry') IS TRUE
          AND p.seq > least(f.blocking_seq, f.held_seq)
        ORDER BY p.seq) AS b
    WHERE f.blocking_seq IS NOT NULL))`

// promote makes the first row of each key its head. The caller holds the lane row's lock, and has run noScanSQL.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	v, err := s.variant(ctx, tx)
	if err != nil {
		return err
	}
	const mayDemote = true
	return chooseHeads(ctx, tx, v.sql, lane, keys, mayDemote)
}

// chooseHeads is promote, and saves a lookup for each key if no head can need demoting.
func chooseHeads(ctx context.Context, tx *sql.Tx, q *statements, lane int, keys []int64, mayDemote bool) error {
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	_, err := exec(ctx, tx, q.promote, lane, slices.Compact(keys), mayDemote)
	return err
}
