package sqlserver

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// choice is a ready row as Ready chooses it.
type choice struct {
	dialect.Ref
	key              sql.Null[int64]
	headers, payload int64
}

func choiceColumns(c *choice) []any {
	return []any{&c.Place, sqlstore.ID(&c.ID), &c.key, &c.headers, &c.payload}
}

var readySQL = `
-- By ready's primary key. Omits the payloads of blocked rows.
SELECT r.seq, 0, 0, r.lane, r.id, ` + envelopeOf(`r`) + `,
    CASE WHEN n.blocked = 0 THEN r.payload END, r.headers,
    ` + micros1970(`r.created_at`) + `, COALESCE(r.revision, 0), r.replay,
    ` + age(`r.ready_at`) + `, n.blocked
FROM OPENJSON(@p1) WITH (nth int '$.n', lane int '$.l', place bigint '$.p', id varchar(32) '$.i', blocked int '$.b') AS n
` + readyOf + `
ORDER BY n.nth`

// Ready finds the rows' sizes and the blocked keys, and then reads the rows
// that fit limit. For the reasons, see locking.go and the comment above boundReadySQL.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		choices, err := s.chooseAndLock(ctx, tx, lane, after, limit)
		if err != nil || len(choices) == 0 {
			return err
		}
		blocked, err := s.blocked(ctx, tx, lane, choices)
		if err != nil {
			return err
		}
		type blockedEntry struct {
			entry
			Blocked int `json:"b"`
		}
		var list []blockedEntry
		for b := sqlstore.NewBudget(limit); len(list) < len(choices) && b.Left(); {
			c := choices[len(list)]
			e := blockedEntry{entry: entryOf(len(list), lane, c.Ref)}
			if c.key.Valid && blocked[c.key.V] {
				e.Blocked = 1
				b.Spend(c.headers)
			} else {
				b.Spend(c.headers + c.payload)
			}
			list = append(list, e)
		}
		rows, err = sqlstore.Query(ctx, tx, sqlstore.RowColumns, s.sql.ready, asJSON(list))
		return err
	})
	return rows, err
}

// chooseAndLock chooses the rows of Ready. If there are any, the lane's row is locked afterwards.
func (s *store) chooseAndLock(ctx context.Context, tx *sql.Tx, lane int, after int64, limit dialect.Limit) ([]choice, error) {
	snapshots, err := s.loadSnapshots(ctx, tx)
	if err != nil {
		return nil, err
	}
	if !snapshots {
		if err := s.lockToRead(ctx, tx, lane); err != nil {
			return nil, err
		}
		return s.chooseUnlocked(ctx, tx, lane, after, limit)
	}
	choices, err := s.chooseReady(ctx, tx, lane, after, limit)
	if err != nil || len(choices) == 0 {
		return nil, err
	}
	return choices, s.lockToRead(ctx, tx, lane)
}

// With READ_COMMITTED_SNAPSHOT ON, Ready reads in five steps: boundReadySQL, chooseReadySQL, the lane row's lock,
// blockedSQL and readySQL. They keep the order even if the setting has been turned OFF since it was read. A scan then
// has no snapshot, so it could pass message n's place before it is inserted and still find n + 1. Therefore
// boundReadySQL first fixes the last seq to read. Every row up to it already had its seq, so the previous message of
// its key committed before chooseReadySQL starts.
//
// Blocked keys are read under the lane row's lock, or a key's head could move during the
// read. Every change to parked rows, except scheduled ones, holds that lock.

const boundReadySQL = `
-- One range of ready's primary key.
SELECT MAX(b.seq) FROM (
    SELECT TOP (@p3) r.seq FROM {ready} AS r ` + seekPK + `
    WHERE r.lane = @p1 AND r.seq > @p2
    ORDER BY r.seq
) AS b`

const chooseReadySQL = `
-- One range of ready's primary key.
SELECT TOP (@p4) r.seq, r.id, r.key_hash, DATALENGTH(r.headers), COALESCE(DATALENGTH(r.payload), 0)
FROM {ready} AS r ` + seekPK + `
WHERE r.lane = @p1 AND r.seq > @p2 AND r.seq <= @p3
ORDER BY r.seq`

const chooseExceptSQL = `
-- Like chooseReady, without the listed keys.
SELECT TOP (@p5) r.seq, r.id, r.key_hash, DATALENGTH(r.headers), COALESCE(DATALENGTH(r.payload), 0)
FROM {ready} AS r ` + seekPK + `
WHERE r.lane = @p2 AND r.seq > @p3 AND r.seq <= @p4
  AND NOT EXISTS (SELECT 1 FROM ` + keyList + ` AS n WHERE n.key_hash = r.key_hash)
ORDER BY r.seq`

// chooseReady returns the first ready rows whose keys are not in limit.Except.
func (s *store) chooseReady(ctx context.Context, tx *sql.Tx, lane int, after int64, limit dialect.Limit) ([]choice, error) {
	choose, examined := s.sql.chooseReady, int64(limit.Rows)
	var args []any
	if len(limit.Except) > 0 {
		choose, args = s.sql.chooseExcept, []any{keyEntries(limit.Except)}
		examined += dialect.MaxExcepted
	}
	var last sql.Null[int64]
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&last}, s.sql.boundReady, number(lane), after, examined); err != nil || !last.Valid {
		return nil, err
	}
	return sqlstore.Query(ctx, tx, choiceColumns, choose, append(args, number(lane), after, last.V, int64(limit.Rows))...)
}

var blockedSQL = `
-- Reads one entry of parked_blocked per key.
SELECT n.key_hash
FROM ` + headList + ` AS n
WHERE (SELECT TOP (1) p.seq FROM {parked} AS p ` + seek("parked_blocked") + `
       WHERE p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash ORDER BY p.seq) IS NOT NULL`

// blocked returns the rows' blocked keys. The caller holds the lane row's lock.
func (s *store) blocked(ctx context.Context, tx *sql.Tx, lane int, choices []choice) (map[int64]bool, error) {
	var keys []int64
	for _, c := range choices {
		if c.key.Valid {
			keys = append(keys, c.key.V)
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	list, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.blocked, unknownHeads(lane, keys))
	blocked := make(map[int64]bool, len(list))
	for _, key := range list {
		blocked[key] = true
	}
	return blocked, err
}

func dueColumns(p *sqlstore.Due) []any {
	return []any{&p.Place, sqlstore.ID(&p.ID), &p.Seq, &p.Key, &p.Size, &p.Followed}
}

// The statements of Due run under the lane row's lock.

const placeColumns = `p.pos, p.id, p.seq, p.key_hash, DATALENGTH(p.headers) + COALESCE(DATALENGTH(p.payload), 0) AS weight`

// headColumns adds whether the key has a held row, by parked_key. The lane equals a parameter of the outer query,
// which has no list to take it from. So the hint names the columns to seek.
var headColumns = placeColumns + `,
    COALESCE((SELECT TOP (1) 1 FROM {parked} AS h WITH (FORCESEEK ({name:parked_key} (lane, key_hash)))
        WHERE h.lane = p.lane AND h.key_hash = p.key_hash AND h.state = 'held' ORDER BY h.seq), 0)`

var dueHeadsSQL = `
-- Scans parked_due_at.
SELECT TOP (@p2) ` + headColumns + `
FROM {parked} AS p ` + seek("parked_due_at") + `
WHERE p.lane = @p1 AND p.state = 'retry' AND p.available_at <= ` + now + `
ORDER BY p.available_at, p.pos`

var dueUnpausedSQL = `
-- Like dueHeads, without the listed topics and types. An entry without a type matches any.
SELECT TOP (@p3) ` + headColumns + `
FROM {parked} AS p ` + seek("parked_due_at") + `
WHERE p.lane = @p2 AND p.state = 'retry' AND p.available_at <= ` + now + `
  AND NOT EXISTS (SELECT 1 FROM ` + pausedList + ` AS n
    WHERE p.topic = ` + hexBytes(`n.topic`) + ` AND DATALENGTH(p.topic) = DATALENGTH(` + hexBytes(`n.topic`) + `)
      AND (n.type IS NULL OR (p.type = ` + hexBytes(`n.type`) + ` AND DATALENGTH(p.type) = DATALENGTH(` + hexBytes(`n.type`) + `))))
ORDER BY p.available_at, p.pos`

var shelfHeadsSQL = `
-- Like dueHeads, for a shelf.
SELECT TOP (@p4) ` + headColumns + `
FROM {parked} AS p ` + seek("parked_due_at") + `
WHERE p.lane = @p1 AND p.state = 'retry' AND p.available_at >= ` + since(`@p2`) + ` AND p.available_at < ` + since(`@p3`) + `
ORDER BY p.available_at, p.pos`

// parkedColumns selects a parked row.
var parkedColumns = `COALESCE(p.seq, 0), p.pos, p.attempts, p.lane, p.id, ` + envelopeOf(`p`) + `,
    p.payload, p.headers,
    ` + micros1970(`p.created_at`) + `, COALESCE(p.revision, 0), p.replay,
    ` + age(`p.created_at`) + `, 0`

var readParkedSQL = `
-- By parked's primary key, in the order of the list.
SELECT ` + parkedColumns + `,
    ` + age(`p.available_at`) + `, COALESCE(p.reason, 0x)
FROM ` + refList + ` AS n
` + parkedOf + `
ORDER BY n.nth`

// Due reads heads and their held rows under the lane row's lock. Otherwise a concurrent
// discard could promote the next row, and the result would miss it.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		if err := s.lockToRead(ctx, tx, lane); err != nil {
			return err
		}
		heads, err := sqlstore.DueHeads(limit, func(n int) ([]sqlstore.Due, error) {
			if len(limit.Paused)+len(limit.PausedTypes) > 0 {
				return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueUnpaused, pausedEntries(limit), number(lane), int64(n))
			}
			return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads, number(lane), int64(n))
		})
		if err != nil {
			return err
		}
		heads, err = sqlstore.AddShelved(heads, limit, func(shelf, n int) ([]sqlstore.Due, error) {
			return sqlstore.Query(ctx, tx, dueColumns, s.sql.shelfHeads, number(lane), sqlstore.ShelfStart(shelf), sqlstore.ShelfStart(shelf+1), int64(n))
		})
		if err != nil || len(heads) == 0 {
			return err
		}
		runs, err := sqlstore.ChooseDue(heads, limit, func(heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
			return s.heldAfter(ctx, tx, lane, heads, each)
		})
		if err != nil {
			return err
		}
		rows, err = sqlstore.Query(ctx, tx, func(r *dialect.Row) []any {
			return append(sqlstore.RowColumns(r), sqlstore.Duration(&r.Overdue), &r.LastReason)
		}, s.sql.readParked, entries(lane, sqlstore.DueRefs(runs)))
		return err
	})
	return rows, err
}

var dueHeldSQL = `
-- Finds each key's next blocking row in parked_blocked, and the first held rows before that in parked_key.
SELECT h.pos, h.id, h.seq, h.key_hash, h.weight, 0
FROM ` + headList + ` AS n
OUTER APPLY (
    SELECT TOP (1) p.seq FROM {parked} AS p ` + seek("parked_blocked") + `
    WHERE p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash AND p.seq > n.head ORDER BY p.seq) AS b
CROSS APPLY (
    SELECT TOP (@p2) ` + placeColumns + ` FROM {parked} AS p ` + seek("parked_key") + `
    WHERE p.lane = n.lane AND p.key_hash = n.key_hash AND p.state = 'held' ORDER BY p.seq) AS h
WHERE b.seq IS NULL OR h.seq < b.seq`

// heldAfter is a [sqlstore.HeldReader].
func (s *store) heldAfter(ctx context.Context, tx *sql.Tx, lane int, heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
	list := make([]headEntry, len(heads))
	for i, head := range heads {
		list[i] = headOf(lane, head.Key.V, head.Seq)
	}
	return sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeld, asJSON(list), int64(each))
}

const updateabilitySQL = `
-- READ_ONLY on a secondary.
SELECT CAST(DATABASEPROPERTYEX(DB_NAME(), 'Updateability') AS nvarchar(128))`

// lockToRead locks the lane's row before messages are read. It refuses a secondary replica, which ignores the lock and
// may still show published messages. Inspect cannot rule that out, because it sees only one connection.
func (s *store) lockToRead(ctx context.Context, tx *sql.Tx, lane int) error {
	var updateability string
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&updateability}, s.sql.updateability); err != nil {
		return err
	}
	if updateability == readOnly {
		return errSecondary
	}
	return s.lockLane(ctx, tx, lane)
}
