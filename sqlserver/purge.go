package sqlserver

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var choosePurgeSQL = `
-- Scans done's primary key, oldest first. Without a sort, TOP locks only the rows it
-- returns.
SELECT TOP (@p2) ` + micros1970(`d.done_at`) + `, d.pos
FROM {done} AS d WITH (FORCESEEK, INDEX (1), ` + lockPast + `)
WHERE d.done_at <= ` + fromNow(`@p1`) + `
ORDER BY d.done_at, d.pos`

var purgeSQL = `
-- By done's primary key; the rows are locked.
DELETE d
FROM ` + doneList + ` AS n
` + doneOf

// Purge deletes a batch in one transaction, purgeRows at a time.
func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return purge(ctx, db, limit, func(tx *sql.Tx, n int) (int, error) {
		old, err := sqlstore.Query(ctx, tx, func(e *doneEntry) []any { return []any{&e.DoneAt, &e.Pos} },
			s.sql.choosePurge, -sqlstore.Micros(olderThan), int64(n))
		if err != nil || len(old) == 0 {
			return 0, err
		}
		return len(old), sqlstore.Exec(ctx, tx, s.sql.purge, asJSON(old))
	})
}

var purgeableSQL = `
-- Scans done's primary key, oldest first.
SELECT COUNT(*) FROM (
    SELECT TOP (@p2) d.pos FROM {done} AS d WITH (FORCESEEK, INDEX (1))
    WHERE d.done_at <= ` + fromNow(`@p1`) + `) AS c`

func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	err = sqlstore.Row(ctx, db, read, []any{&n}, s.sql.purgeable, -sqlstore.Micros(olderThan), int64(limit))
	return n, err
}

var purgeDueSQL = `
-- A session that waited for the lock sees the new purge_at and gets no row. That time may
-- be after the session's own. Only one that is an interval ahead shows a clock set back.
-- A table of one row needs no plan hint.
SELECT m.one FROM {meta} AS m WITH (` + lockRows + `)
WHERE m.purge_at <= ` + fromNow(`@p1`) + `
   OR m.purge_at > ` + fromNow(`@p2`)

const claimPurgeSQL = `
-- Runs under purgeDue's lock.
UPDATE {meta} SET purge_at = ` + now + ` WHERE one = 1`

// ClaimPurge marks the time of the purge under the lock of meta's row.
func (s *store) ClaimPurge(ctx context.Context, db dialect.DB, every time.Duration) (bool, error) {
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var one int
		due, err := sqlstore.QueryRow(ctx, tx, []any{&one}, s.sql.purgeDue, -sqlstore.Micros(every), sqlstore.Micros(every))
		if err != nil || !due {
			return false, err
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.claimPurge)
	})
}

// purgeRows bounds the rows that one statement deletes. Each row takes two index locks, and
// 5,000 locks escalate to a table lock unless LOCK_ESCALATION is DISABLE.
const purgeRows = 1000

// purge calls the function some until limit is reached or no rows remain. Each call deletes up to n rows and returns
// their number.
func purge(ctx context.Context, db dialect.DB, limit int, some func(tx *sql.Tx, n int) (int, error)) (total int, err error) {
	_, err = inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		for total < limit {
			most := min(limit-total, purgeRows)
			n, err := some(tx, most)
			if err != nil {
				return false, err
			}
			total += n
			if n < most {
				break
			}
		}
		return total > 0, nil
	})
	if err != nil {
		return 0, err
	}
	return total, nil
}
