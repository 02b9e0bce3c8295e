package sqlserver

import (
	"context"
	"database/sql"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Replay(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Run(ctx, db, filter, cursor, limit)
}

func (s *store) Replayable(ctx context.Context, db dialect.DB, filter dialect.Filter, cursor *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	return s.replay().Count(ctx, db, filter, cursor, limit)
}

var clockSQL = `
-- The server's time in microseconds since 1970.
SELECT ` + micros1970(now)

var chooseReplaySQL = `
-- Scans a range of done's primary key, or its index on id. Takes only an id's newest row,
-- so that each id is replayed once. Skips ids that were done again since the replay began.
SELECT TOP (@p4) ` + micros1970(`d.done_at`) + `, d.pos, d.id,
    CASE WHEN (SELECT TOP (1) r.seq FROM {ready} AS r ` + seek("id") + ` WHERE r.id = d.id) IS NULL
      AND (SELECT TOP (1) p.pos FROM {parked} AS p ` + seek("parked_id") + ` WHERE p.id = d.id) IS NULL THEN 0 ELSE 1 END
FROM {done} AS d
WHERE d.done_at >= ` + since(`@p1`) + `
  AND (d.done_at > ` + since(`@p1`) + ` OR d.pos > @p2)
  AND d.done_at < ` + since(`@p6`) + `{filter}
  AND NOT EXISTS (
    SELECT 1 FROM {done} AS n ` + seek("done_id") + `
    WHERE n.id = d.id AND (n.done_at < ` + since(`@p3`) + ` OR n.done_at >= ` + since(`@p5`) + `)
      AND (n.done_at > d.done_at OR (n.done_at = d.done_at AND n.pos > d.pos)))
ORDER BY d.done_at, d.pos`

// doneList names done rows by their primary key.
const doneList = `OPENJSON(@p1) WITH (nth int '$.n', done_at bigint '$.t', pos bigint '$.p')`

var doneOf = `INNER LOOP JOIN {done} AS d ` + seekPK + `
   ON d.done_at = ` + since(`n.done_at`) + ` AND d.pos = n.pos`

var replaySQL = `
-- By done's primary key. Like a producer, it locks no lane. The replay count exceeds that
-- of all the id's done rows, so each replay is distinct.
INSERT INTO {ready} (` + content + `)
SELECT ` + strings.TrimSuffix(contentOf(`d`), ` d.replay`) + `
    1 + (SELECT TOP (1) o.replay FROM {done} AS o ` + seek("done_id") + ` WHERE o.id = d.id ORDER BY o.replay DESC)
FROM ` + doneList + ` AS n
` + doneOf + `
ORDER BY n.nth`

func (s *store) replay() *sqlstore.Replay {
	return &sqlstore.Replay{
		Filters: s.filters(), Read: read, InTx: inTx, Clock: s.sql.clock, Micros: sqlstore.Micros,
		Page: func(ctx context.Context, tx *sql.Tx, f *sqlstore.Where, at dialect.Cursor, limit int) ([]sqlstore.Done, error) {
			return sqlstore.Query(ctx, tx, func(d *sqlstore.Done) []any { return []any{&d.DoneAt, &d.Pos, new([]byte), &d.Skip} },
				s.sql.chooseReplay.Numbered(f, "@p", 6), f.After(at.DoneAt, at.Pos, at.Until, int64(limit), at.Begun, sqlstore.ReplayEnd(at))...)
		},
		Copy: func(ctx context.Context, tx *sql.Tx, rows []sqlstore.Done) error {
			list := make([]doneEntry, len(rows))
			for i, row := range rows {
				list[i] = doneEntry{i, row.DoneAt, row.Pos}
			}
			return sqlstore.Exec(ctx, tx, s.sql.replay, asJSON(list))
		},
	}
}

// doneEntry names a done row in a list; see doneList.
type doneEntry struct {
	N      int   `json:"n"`
	DoneAt int64 `json:"t"`
	Pos    int64 `json:"p"`
}
