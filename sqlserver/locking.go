package sqlserver

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// This file has a relay's reads for a database with READ_COMMITTED_SNAPSHOT OFF, where a plain read would wait
// for every open producer of its lane.
//
// READPAST alone would break a key's order. A scan may skip seq 5, which then commits, and find the same key's seq 6.
// A bound that is fixed beforehand does not help, because committed rows can be locked too: a commit frees its locks one
// by one, and any session may take one. So a second, dirty read lists the same range, and a chosen row is left
// for later if its key has an earlier row that was not chosen. That read finds every such row:
//
//   - A key's producers take turns, so the earlier row was inserted before the chosen one committed. That was
//     before the second read began.
//   - No lock hides a row from a dirty read, and the row cannot move, because its lane and seq never change.
//   - An uncommitted delete would hide it. But relays and operators delete only under the lane row's lock, which
//     the reader holds, and a rollback restores rows before it frees that lock.
//
// So only a DELETE from outside the outbox that is rolled back lets newer messages pass. The schema forbids page locks
// and escalation. If they are allowed again, the first read waits or skips more, and the argument still holds.

// noSnapshots is the warning of Inspect.
const noSnapshots = "READ_COMMITTED_SNAPSHOT is OFF, so lists, searches and repairs of messages may wait for open transactions and time out, " +
	"though delivery does not: " + turnSnapshotsOn

const turnSnapshotsOn = "run ALTER DATABASE CURRENT SET READ_COMMITTED_SNAPSHOT ON while no other session uses the database"

const snapshotsSQL = `
SELECT CAST(d.is_read_committed_snapshot_on AS int) FROM sys.databases AS d WHERE d.name = DB_NAME()`

// loadSnapshots returns READ_COMMITTED_SNAPSHOT, and asks the server if it is not known yet. A stale value
// does not endanger the order, because both ways to read keep it under either setting.
func (s *store) loadSnapshots(ctx context.Context, tx *sql.Tx) (bool, error) {
	if known := s.snapshots.Load(); known != nil {
		return *known, nil
	}
	on, err := value[bool](ctx, tx, s.sql.snapshots)
	if err == nil {
		s.snapshots.Store(&on.V)
	}
	return on.V, err
}

// checkLog implements [dialect.SQL.CheckLog]. Without snapshots, a list must skip locked rows, or wait for every producer.
// A reader would then find the messages of an open settle in no table.
func (s *store) checkLog(ctx context.Context, db dialect.DB) error {
	var on bool
	if err := sqlstore.Row(ctx, db, read, []any{&on}, s.sql.snapshots); err != nil || on {
		return err
	}
	return fmt.Errorf("%w: READ_COMMITTED_SNAPSHOT is OFF, so a reader could miss messages: %s", errors.ErrUnsupported, turnSnapshotsOn)
}

const chooseUnlockedSQL = `
-- Like boundReady and chooseExcept, but skips locked rows. Runs under the lane row's lock.
SELECT TOP (@p5) b.seq, b.id, b.key_hash, b.headers_size, b.payload_size FROM (
    SELECT TOP (@p4) r.seq, r.id, r.key_hash, DATALENGTH(r.headers) AS headers_size, COALESCE(DATALENGTH(r.payload), 0) AS payload_size
    FROM {ready} AS r ` + probePK + `
    WHERE r.lane = @p2 AND r.seq > @p3
    ORDER BY r.seq
) AS b
WHERE NOT EXISTS (SELECT 1 FROM ` + keyList + ` AS n WHERE n.key_hash = b.key_hash)
ORDER BY b.seq`

// chooseUnlocked is like chooseReady, but waits for no producer. The caller holds the lane row's lock.
func (s *store) chooseUnlocked(ctx context.Context, tx *sql.Tx, lane int, after int64, limit dialect.Limit) ([]choice, error) {
	except, rows := slices.Clone(limit.Except), int64(limit.Rows)
	for {
		choices, err := sqlstore.Query(ctx, tx, choiceColumns, s.sql.chooseUnlocked,
			keyEntries(except), number(lane), after, rows+dialect.MaxExcepted, rows)
		if err != nil || len(choices) == 0 {
			return nil, err
		}
		skipped, err := s.firstSkipped(ctx, tx, lane, after, choices)
		if err != nil {
			return nil, err
		}
		var inOrder []choice
		for _, c := range choices {
			first, found := skipped[c.key]
			if !found || c.Place < first {
				inOrder = append(inOrder, c)
			} else if !slices.Contains(except, c.key.V) {
				except = append(except, c.key.V)
			}
		}
		if len(inOrder) > 0 {
			return inOrder, nil
		}
		// All these keys must wait, so look for others behind them.
	}
}

const presentSQL = `
-- One range of ready's primary key, with its locked rows. An ordered seek follows the index, so
-- a page split hides no row from it.
SELECT r.seq, r.key_hash FROM {ready} AS r ` + dirtyPK + `
WHERE r.lane = @p1 AND r.seq > @p2 AND r.seq < @p3 AND r.key_hash IS NOT NULL
ORDER BY r.seq`

// firstSkipped returns the seq of each key's first row that is not among the choices, up to the last of those.
func (s *store) firstSkipped(ctx context.Context, tx *sql.Tx, lane int, after int64, choices []choice) (map[sql.Null[int64]]int64, error) {
	chosen := make(map[int64]bool, len(choices))
	for _, c := range choices {
		chosen[c.Place] = true
	}
	first := make(map[sql.Null[int64]]int64)
	err := sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
		var seq int64
		var key sql.Null[int64]
		if err := rows.Scan(&seq, &key); err != nil {
			return err
		}
		if _, found := first[key]; !found && !chosen[seq] {
			first[key] = seq
		}
		return nil
	}, s.sql.present, number(lane), after, choices[len(choices)-1].Place)
	return first, err
}

var pendingUnlockedSQL = `
-- Like pending, but skips locked messages.
` + pendingWork(probePK, probe("parked_due_at"))

const lockIdleLanesSQL = `
-- Locks the lane rows that no other session has locked.
SELECT l.lane FROM {lane} AS l WITH (` + lockPast + `)`

// pendingUnlocked is like Pending, but waits for no producer. It also skips the rows of a settle, which may leave work
// behind. So it trusts an empty result only while it has locked every lane's row, and counts a busy lane as work.
func (s *store) pendingUnlocked(ctx context.Context, tx *sql.Tx, owner string) (work, held bool, err error) {
	look := func() error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{&work, &held}, s.sql.pendingUnlocked, []byte(owner))
		return err
	}
	if err := look(); err != nil || work {
		return work, held, err
	}
	idle, err := sqlstore.Query(ctx, tx, sqlstore.One[int], s.sql.lockIdleLanes)
	if err != nil {
		return false, false, err
	}
	if len(idle) < s.tables.Lanes {
		return true, held, nil
	}
	err = look()
	return work, held, err
}
