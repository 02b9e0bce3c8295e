package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

const viewLanesSQL = `
SELECT lane, owner, epoch, TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), lease_until),
    CASE WHEN served_at > ` + epoch + ` THEN TIMESTAMPDIFF(MICROSECOND, served_at, UTC_TIMESTAMP(6)) END
FROM {lane}
ORDER BY lane`

func (s *store) ViewLanes(ctx context.Context, db dialect.DB) ([]dialect.LaneState, error) {
	return sqlstore.List(ctx, db, read, sqlstore.LaneColumns, s.sql.viewLanes)
}

const viewDoneSQL = `
-- Lists the newest done rows.
SELECT pos, TIMESTAMPDIFF(MICROSECOND, done_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, created_at, done_at),
    outcome = 'published' AND replay = 0
FROM {done} FORCE INDEX (PRIMARY)
ORDER BY done_at DESC, pos DESC
LIMIT ?`

func (s *store) ViewDone(ctx context.Context, db dialect.DB, limit int) ([]dialect.Settled, error) {
	return sqlstore.List(ctx, db, read, sqlstore.SettledColumns, s.sql.viewDone, limit)
}

const viewReasonsSQL = `
-- Lists the newest parked rows.
SELECT state, topic, type, COALESCE(reason, '')
FROM {parked} FORCE INDEX (PRIMARY)
ORDER BY pos DESC
LIMIT ?`

func (s *store) ViewReasons(ctx context.Context, db dialect.DB, limit int) ([]dialect.ParkedReason, error) {
	return sqlstore.List(ctx, db, read, sqlstore.ReasonColumns, s.sql.viewReasons, limit)
}

const viewMessageSQL = `
-- Looks the id up in all three tables.
SELECT 'ready', lane, seq, topic, {key}, type, 0, replay, '',
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, ready_at, UTC_TIMESTAMP(6)), NULL,
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, created_at)
FROM {ready} FORCE INDEX ({name:id}) WHERE id = ?
UNION ALL
SELECT state, lane, COALESCE(seq, 0), topic, {key}, type, attempts, replay, COALESCE(reason, ''),
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, parked_at, UTC_TIMESTAMP(6)),
    TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), available_at),
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, created_at)
FROM {parked} FORCE INDEX ({name:parked_id}) WHERE id = ?
UNION ALL
SELECT outcome, lane, COALESCE(seq, 0), topic, {key}, type, attempts, replay, COALESCE(reason, ''),
    TIMESTAMPDIFF(MICROSECOND, created_at, UTC_TIMESTAMP(6)), TIMESTAMPDIFF(MICROSECOND, done_at, UTC_TIMESTAMP(6)), NULL,
    TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, created_at)
FROM {done} FORCE INDEX ({name:done_id}) WHERE id = ?`

func (s *store) ViewMessage(ctx context.Context, db dialect.DB, id [16]byte) ([]dialect.Standing, error) {
	return sqlstore.List(ctx, db, read, sqlstore.StandingColumns, s.sql.viewMessage, id[:], id[:], id[:])
}

const selectContent = `
SELECT content_type, headers, COALESCE(LENGTH(payload), 0), CASE WHEN ? = 1 THEN payload END`

const readyContentSQL = selectContent + `
FROM {ready} FORCE INDEX ({name:id}) WHERE id = ?`

const parkedContentSQL = selectContent + `
FROM {parked} FORCE INDEX ({name:parked_id}) WHERE id = ? ORDER BY pos DESC LIMIT 1`

const doneContentSQL = selectContent + `
FROM {done} FORCE INDEX ({name:done_id}) WHERE id = ? ORDER BY done_at DESC, pos DESC LIMIT 1`

// ViewContent searches the three tables in one snapshot, so it finds a message even while it moves between them.
func (s *store) ViewContent(ctx context.Context, db dialect.DB, id [16]byte, payload bool) (c dialect.Content, found bool, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		for _, statement := range []string{s.sql.readyContent, s.sql.parkedContent, s.sql.doneContent} {
			found, err = sqlstore.QueryRow(ctx, tx, sqlstore.ContentColumns(&c), statement, sqlstore.Bit(payload), id[:])
			if found || err != nil {
				break
			}
		}
		return err
	})
	return c, found, err
}

// waitSince is the start of a retry's wait. A replay keeps the created_at of the original.
const waitSince = `CASE WHEN p.replay = 0 THEN p.created_at ELSE p.parked_at END`

const waitingLanesSQL = `
-- Like poll, but covers all lanes, and all retries that are not shelved.
SELECT l.lane FROM {lane} AS l
WHERE ` + readySomeSQL + ` IS NOT NULL
   OR (SELECT p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
       WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at LIMIT 1) < ` + firstShelf + `
   OR ` + dueSQL

const laneWaitsSQL = `
-- Reads a lane's first rows. MariaDB has no lateral join that would do this for all lanes.
SELECT w.topic, w.state, TIMESTAMPDIFF(MICROSECOND, MIN(w.since), UTC_TIMESTAMP(6))
FROM (
    (SELECT r.topic, 'ready' AS state, r.ready_at AS since FROM {ready} AS r FORCE INDEX (PRIMARY)
     WHERE r.lane = ? ORDER BY r.seq LIMIT ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT p.topic, 'ready', p.available_at FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
     WHERE p.lane = ? AND p.state = 'scheduled' AND p.available_at <= UTC_TIMESTAMP(6)
     ORDER BY p.available_at LIMIT ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT p.topic, 'retry', ` + waitSince + ` FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
     WHERE p.lane = ? AND p.state = 'retry' AND p.available_at < ` + firstShelf + `
     ORDER BY p.available_at LIMIT ` + sqlstore.WaitRows + `)
    UNION ALL
    (SELECT p.topic, 'retry', ` + waitSince + ` FROM {parked} AS p FORCE INDEX ({name:parked_due_at})
     WHERE p.lane = ? AND p.state = 'retry' AND p.available_at < ` + firstShelf + `
     ORDER BY p.available_at DESC LIMIT ` + sqlstore.WaitRows + `)
) AS w
GROUP BY w.topic, w.state`

const firstWaitsSQL = `
-- Reads the first parked rows.
SELECT w.topic, 'retry', TIMESTAMPDIFF(MICROSECOND, MIN(w.since), UTC_TIMESTAMP(6))
FROM (
    SELECT p.topic, p.state, p.available_at, ` + waitSince + ` AS since FROM {parked} AS p FORCE INDEX (PRIMARY)
    ORDER BY p.pos LIMIT ` + sqlstore.WaitParked + `
) AS w
WHERE w.state = 'retry' AND w.available_at < ` + firstShelf + `
GROUP BY w.topic`

func (s *store) ViewWaits(ctx context.Context, db dialect.DB) ([]dialect.Wait, error) {
	return sqlstore.LaneWaits(ctx, db, read, s.sql.waitingLanes, s.sql.laneWaits, s.sql.firstWaits)
}

// ViewPublished implements [dialect.Viewer].
func (s *store) ViewPublished(ctx context.Context, db dialect.DB, within time.Duration, limit int) ([][16]byte, error) {
	return sqlrepair.New(s.SQL(), db).Published(ctx, within, limit)
}
