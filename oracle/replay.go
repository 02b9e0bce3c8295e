package oracle

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Replay waits for any open transaction that has inserted one of the ids.
func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Run(ctx, db, filter, cursor, limit)
}

func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Count(ctx, db, filter, cursor, limit)
}

// clockSQL is the server's time in microseconds since 1970.
const clockSQL = `
SELECT {micros ` + now + ` - ` + epoch + `} FROM DUAL`

// chooseReplaySQL reads a range of done's primary key or of its index on id. It takes only
// the newest row of each id, so that a message is replayed once.
const chooseReplaySQL = `
SELECT c.settled, c.pos, c.taken FROM (
  SELECT [ids:/*+ INDEX(d (id)) */ ]{micros d.done_at - ` + epoch + `} AS settled, d.pos,
    CASE WHEN EXISTS (SELECT /*+ NO_UNNEST INDEX(r (id)) */ 1 FROM {ready} r WHERE r.id = d.id)
      OR EXISTS (SELECT /*+ NO_UNNEST INDEX(p (id)) */ 1 FROM {parked} p WHERE p.id = d.id) THEN 1 ELSE 0 END AS taken
  FROM {done} d
  WHERE d.done_at >= ` + instant + ` AND (d.done_at > ` + instant + ` OR d.pos > ?) AND d.done_at < ` + instant + `{filter}
    AND NOT EXISTS (SELECT /*+ NO_UNNEST INDEX(n (id)) */ 1 FROM {done} n
      WHERE n.id = d.id AND (n.done_at > d.done_at OR (n.done_at = d.done_at AND n.pos > d.pos))
        AND (n.done_at < ` + instant + ` OR n.done_at >= ` + instant + `))
  ORDER BY d.done_at, d.pos
) c
WHERE ROWNUM <= ?`

// replaySQL finds its row by done_pos. It inserts as a producer does, and locks no lane. The new replay count exceeds
// that of all done rows with the id (found by done_id), so that a second replay differs from the first.
var replaySQL = `
INSERT INTO {ready} (` + content + `)
SELECT d.lane, d.id, ` + envelopeOf(`d`) + `, d.created_at, d.revision,
    1 + (SELECT MAX(o.replay) FROM {done} o WHERE o.id = d.id),
    d.payload_empty, d.headers, d.payload
FROM {done} d
WHERE d.pos = ?`

func (s *store) replay() *sqlstore.Replay {
	return &sqlstore.Replay{
		Filters: s.filters(), Read: read, InTx: s.inTx, Clock: s.sql.clock, Micros: micros,
		Page: func(ctx context.Context, tx *sql.Tx, f *sqlstore.Where, at dialect.Cursor, limit int) ([]sqlstore.Done, error) {
			return sqlstore.Query(ctx, tx, sqlstore.DoneColumns,
				s.sql.chooseReplay.with(f), f.Between([]any{at.DoneAt, at.DoneAt, at.Pos, sqlstore.ReplayEnd(at)}, at.Until, at.Begun, limit)...)
		},
		Copy: func(ctx context.Context, tx *sql.Tx, rows []sqlstore.Done) error {
			return s.otherKey(array(ctx, tx, s.sql.replay, sqlstore.Positions(rows)))
		},
	}
}
