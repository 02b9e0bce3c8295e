package oracle

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Purge deletes a batch in one transaction. It chooses rows, locks the free ones, and reads
// on to replace those it could not lock.
func (s *store) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	_, err = s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		type doneRow struct{ doneAt, pos int64 }
		var last doneRow
		var list []int64
		for more := true; more && len(list) < limit; {
			old, err := sqlstore.Query(ctx, tx, func(r *doneRow) []any { return []any{&r.doneAt, &r.pos} },
				s.sql.choosePurge, last.doneAt, last.doneAt, last.pos, micros(olderThan), limit-len(list))
			if err != nil {
				return false, err
			}
			more = len(old) == limit-len(list)
			if len(old) == 0 {
				break
			}
			last = old[len(old)-1]
			chosen := make([]int64, len(old))
			for i, r := range old {
				chosen[i] = r.pos
			}
			free, err := queryList(ctx, tx, sqlstore.One[int64], s.sql.lockPurge, nil, chosen, numberTuple)
			if err != nil {
				return false, err
			}
			list = append(list, free...)
		}
		n = len(list)
		if n == 0 {
			return false, nil
		}
		return true, array(ctx, tx, s.sql.purge, list)
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

func (s *store) Purgeable(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (n int, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{&n}, s.sql.purgeable, micros(olderThan), limit)
		return err
	})
	return n, err
}

// ClaimPurge marks the time of the purge under the lock of meta's row.
func (s *store) ClaimPurge(ctx context.Context, db dialect.DB, every time.Duration) (bool, error) {
	return s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		var one int
		due, err := sqlstore.QueryRow(ctx, tx, []any{&one}, s.sql.purgeDue, micros(every), micros(every))
		if err != nil || !due {
			return false, err
		}
		return true, sqlstore.Exec(ctx, tx, s.sql.claimPurge)
	})
}
