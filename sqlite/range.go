package sqlite

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// span records the rows of a lane's last read, if that read skipped none.
type span struct {
	rows    []dialect.Ref
	created time.Time // the creation time of the last row
}

// remember records a read, so that moveRange can recognize its settlement.
func (s *store) remember(lane int, rows []dialect.Row, limit dialect.Limit) {
	if len(rows) == 0 || len(limit.Except) > 0 {
		s.spans.Delete(lane)
		return
	}
	read := span{
		rows:    make([]dialect.Ref, len(rows)),
		created: rows[len(rows)-1].CreatedAt,
	}
	for i := range rows {
		read.rows[i] = rows[i].Ref()
	}
	s.spans.Store(lane, read)
}

// These statements settle one whole range of ready_lane; see moveRange.

// intactSQL returns the creation time of the range's last row, if the range has ?4 rows and ends with id ?5. It counts
// index entries, and reads only one row of the table.
const intactSQL = `
SELECT created_at FROM {ready} WHERE seq = ?3 AND +id = ?5
  AND (SELECT count(*) FROM {ready} WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3) = ?4`

const archiveRangeSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome)
SELECT ` + content + `, 1, 'published'
FROM {ready}
WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3
ORDER BY seq`

const deleteRangeSQL = `
DELETE FROM {ready} WHERE lane = ?1 AND seq BETWEEN ?2 AND ?3`

// moveRange handles the usual settlement, which publishes exactly the lane's last read. For
// any other it changes nothing and returns false.
//
// It compares only the last row with the table, which keeps the write lock short. A file has
// one writer, so seqs commit in order, and a restore can lose only the newest. If the last row
// is still there, no earlier place has gone to another message.
func (s *store) moveRange(ctx context.Context, tx *sql.Tx, lane int, outcome dialect.Settlement) (bool, error) {
	remembered, _ := s.spans.Load(lane)
	read, ok := remembered.(span)
	if !ok || !slices.Equal(sqlstore.OnlyPublished(outcome), read.rows) {
		return false, nil
	}
	first, last := read.rows[0], read.rows[len(read.rows)-1]
	created, err := values[int64](ctx, tx, s.sql.intact, lane, first.Place, last.Place, len(read.rows), last.ID[:])
	if err != nil || len(created) == 0 || !time.UnixMicro(created[0]).Equal(read.created) {
		return false, err
	}
	if outcome.Archive {
		if _, err := tx.ExecContext(ctx, s.sql.archiveRange, lane, first.Place, last.Place); err != nil {
			return false, err
		}
	}
	_, err = tx.ExecContext(ctx, s.sql.deleteRange, lane, first.Place, last.Place)
	return true, err
}
