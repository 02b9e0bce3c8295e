package mysql

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Run(ctx, db, filter, cursor, limit)
}

func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Count(ctx, db, filter, cursor, limit)
}

const clockSQL = `
-- Returns the server's time in Unix microseconds.
SELECT TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, UTC_TIMESTAMP(6))`

const chooseReplaySQL = `
-- Chooses only the newest row of each id, so a message is replayed once. Skips ids that
-- were done again after the replay began.
SELECT TIMESTAMPDIFF(MICROSECOND, ` + epoch + `, d.done_at), d.pos,
    (SELECT 1 FROM {ready} AS r FORCE INDEX ({name:id}) WHERE r.id = d.id LIMIT 1) IS NOT NULL
 OR (SELECT 1 FROM {parked} AS p FORCE INDEX ({name:parked_id}) WHERE p.id = d.id LIMIT 1) IS NOT NULL
FROM {done} AS d[ids: FORCE INDEX ({name:done_id})]
WHERE d.done_at >= ` + epoch + ` + INTERVAL ? MICROSECOND
  AND (d.done_at > ` + epoch + ` + INTERVAL ? MICROSECOND OR d.pos > ?)
  AND d.done_at < ` + epoch + ` + INTERVAL ? MICROSECOND
  AND (SELECT 1 FROM {done} AS n FORCE INDEX ({name:done_id})
    WHERE n.id = d.id AND (n.done_at > d.done_at OR n.done_at = d.done_at AND n.pos > d.pos)
      AND (n.done_at < ` + epoch + ` + INTERVAL ? MICROSECOND OR n.done_at >= ` + epoch + ` + INTERVAL ? MICROSECOND)
    LIMIT 1) IS NULL{filter}
ORDER BY d.done_at, d.pos
LIMIT ?`

// doneList lists done rows by primary key, which also selects the partition.
const doneList = `JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, done_at BIGINT PATH '$[0]', pos BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN {done} AS d FORCE INDEX (PRIMARY) ON d.done_at = ` + epoch + ` + INTERVAL n.done_at MICROSECOND AND d.pos = n.pos`

var replaySQL = `
-- Inserts like a producer and locks no lane. The replay count exceeds that of every done
-- row with this id, so each replay is distinct.
INSERT INTO {ready} (lane, ` + content + `)
SELECT d.lane, d.id, ` + envelopeOf(`d`) + `, d.payload, d.headers, d.created_at, d.revision,
    1 + (SELECT MAX(o.replay) FROM {done} AS o FORCE INDEX ({name:done_id}) WHERE o.id = d.id)
FROM ` + doneList + `
ORDER BY n.nth`

func (s *store) replay() *sqlstore.Replay {
	return &sqlstore.Replay{
		Filters: s.filters(), Read: readCommitted, InTx: inTx, Clock: clockSQL, Micros: sqlstore.Micros,
		Page: func(ctx context.Context, tx *sql.Tx, f *sqlstore.Where, at dialect.Cursor, limit int) ([]sqlstore.Done, error) {
			return sqlstore.Query(ctx, tx, sqlstore.DoneColumns,
				s.sql.chooseReplay.With(f), f.Between([]any{at.DoneAt, at.DoneAt, at.Pos, sqlstore.ReplayEnd(at), at.Until, at.Begun}, limit)...)
		},
		Copy: func(ctx context.Context, tx *sql.Tx, rows []sqlstore.Done) error {
			list := make([][2]int64, len(rows))
			for i, row := range rows {
				list[i] = [2]int64{row.DoneAt, row.Pos}
			}
			return execList(ctx, tx, s.sql.replay, list)
		},
	}
}
