package mysql

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// leastRange is the fewest rows that make a range worth its two extra statements.
const leastRange = 64

// rangeAge is the minimum age of rows that are settled as a range. Among newer rows, a producer may have taken a seq
// and not yet written its row. If it wrote the row after the range was locked, the delete would wait for the producer's
// transaction.
const rangeAge = time.Second

// errNoRange ends a transaction whose rows cannot be settled as a range.
var errNoRange = errors.New("the rows are no range")

// These statements settle a range of a lane; see moveRange. None reads beyond the range's last row, because the next
// row may be a producer's uncommitted one.

const readyRange = `
FROM {ready} AS r FORCE INDEX (PRIMARY)
WHERE r.lane = ? AND r.seq BETWEEN ? AND ?
ORDER BY r.seq
LIMIT ?`

var archiveRangeSQL = archiveReady + readyRange

const deleteRangeSQL = `
-- Leaves the last row, because the server locks the one that ends a range. If its statistics
-- show an empty table, MySQL would scan and lock all of it. The hint makes that an error.
DELETE /*+ SET_VAR(sql_safe_updates = 1) */ r FROM {ready} AS r FORCE INDEX (PRIMARY)
WHERE r.lane = ? AND r.seq >= ? AND r.seq < ?`

// moveRange settles published rows, sorted by seq, that are neighbors in their lane. One pass
// over the primary key costs far less than a search for each row. It returns errNoRange if
// a row is gone, or if another one lies between them, committed or not.
func (s *store) moveRange(ctx context.Context, tx *sql.Tx, lane int, rows []dialect.Ref, archive bool) error {
	first, last := rows[0], rows[len(rows)-1]
	if err := s.lockRange(ctx, tx, lane, rows); err != nil {
		return err
	}
	if archive {
		if err := sqlstore.Exec(ctx, tx, s.sql.archiveRange, lane, first.Place, last.Place, len(rows)); err != nil {
			return err
		}
	}
	result, err := tx.ExecContext(ctx, s.sql.deleteRange, lane, first.Place, last.Place)
	if hasNumber(err, 1175) { // ER_UPDATE_WITHOUT_KEY_IN_SAFE_MODE
		return errNoRange
	}
	if err != nil {
		return err
	}
	deleted, err := result.RowsAffected()
	if err != nil {
		return err
	}
	if deleted != int64(len(rows)-1) {
		return errNoRange // a producer took its seq before the range was locked, and wrote its row afterwards
	}
	return sqlstore.Exec(ctx, tx, s.sql.deleteOne, lane, last.Place, last.ID[:])
}

const lockRangeSQL = `
-- Fails at a row that is not committed.
SELECT r.seq, r.id` + readyRange + `
FOR UPDATE NOWAIT`

// lockRange locks the rows, and checks that their range holds nothing else.
//
// NOWAIT fails at an open producer's row, and comparing the rows reveals a late commit. With an IN list, MySQL may
// scan the lane and wait for producers. At REPEATABLE READ, producers would wait for the relay.
func (s *store) lockRange(ctx context.Context, tx *sql.Tx, lane int, rows []dialect.Ref) error {
	var found dialect.Ref
	into := []any{&found.Place, sqlstore.ID(&found.ID)}
	err := sqlstore.Each(ctx, tx, func(r *sql.Rows) error {
		if err := r.Scan(into...); err != nil {
			return err
		}
		if found != rows[0] {
			return errNoRange
		}
		rows = rows[1:]
		return nil
	}, s.sql.lockRange, lane, rows[0].Place, rows[len(rows)-1].Place, len(rows))
	if err == nil && len(rows) > 0 || (engine{}).Classify(err) == dialect.Conflict {
		return errNoRange
	}
	return err
}
