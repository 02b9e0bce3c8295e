package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// fenced runs f in a transaction that starts with the fence, a write to the lane row. If
// the lease is lost, the fence matches no row and f does not run.
func (s *store) fenced(ctx context.Context, db dialect.DB, lease dialect.Lease, f func(tx *sql.Tx) error) (ok bool, err error) {
	err = s.write(ctx, db, func(tx *sql.Tx) (err error) {
		if ok, err = fence(ctx, tx, s.sql.fence, lease); err != nil || !ok {
			return err
		}
		return f(tx)
	})
	return ok && err == nil, err
}

// fence writes to the lane row and reports whether the lease is held.
func fence(ctx context.Context, tx *sql.Tx, statement string, lease dialect.Lease, more ...any) (held bool, err error) {
	n, err := affected(tx.ExecContext(ctx, statement, append([]any{lease.Lane, lease.Owner, lease.Epoch}, more...)...))
	return n > 0, err
}

// Surface implements [dialect.Turn]. It takes the write lock only if a message is due.
func (s *store) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	var owned, due bool
	err = db.QueryRowContext(ctx, s.sql.surfaceNeeded, lease.Lane, lease.Owner, lease.Epoch).Scan(&owned, &due)
	if err != nil || !owned || !due {
		return 0, owned && err == nil, err
	}
	ok, err = s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		var fresh, twins []int64
		err := query(ctx, tx, func(rows *sql.Rows) (bool, error) {
			var pos int64
			var isReady bool
			if err := rows.Scan(&pos, &isReady); err != nil {
				return false, err
			}
			if isReady {
				twins = append(twins, pos)
			} else {
				fresh = append(fresh, pos)
			}
			return true, nil
		}, s.sql.dueScheduled, lease.Lane, limit)
		if err != nil {
			return err
		}
		if len(twins) > 0 {
			if _, err := tx.ExecContext(ctx, s.sql.scheduledIsReady, list(twins)); err != nil {
				return err
			}
		}
		if len(fresh) == 0 {
			return nil
		}
		if moved, err = affected(tx.ExecContext(ctx, s.sql.surface, list(fresh))); err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, s.sql.deleteParked, lease.Lane, list(fresh))
		return err
	})
	if err != nil || !ok {
		return 0, false, err
	}
	return moved, true, nil
}

// readRows reads rows until the budget is spent.
func readRows(ctx context.Context, q sqlstore.Querier, b *sqlstore.Budget, into *scanner, statement string, args ...any) ([]dialect.Row, error) {
	var all []dialect.Row
	err := query(ctx, q, func(rows *sql.Rows) (bool, error) {
		if err := into.scan(rows); err != nil {
			return false, err
		}
		b.Spend(sqlstore.Size(&into.row))
		all = append(all, into.row)
		return b.Left(), nil
	}, statement, args...)
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Due reads heads and their held rows from one snapshot. Otherwise a concurrent discard
// could promote the next row, and the result would miss it.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	paused, err := json.Marshal(limit.Paused)
	if err != nil {
		return nil, err
	}
	var due []dialect.Row
	err = s.read(ctx, db, func(tx *sql.Tx) error {
		b := sqlstore.NewBudget(limit)
		heads, err := readRows(ctx, tx, b, parkedScanner(), s.sql.dueHeads, lane, b.Rows, list(limit.Except), string(paused))
		if err != nil {
			return err
		}
		runs, keys := sqlstore.Runs(heads, func(r dialect.Row) (sql.Null[int64], int64) { return r.KeyHash, r.Seq })
		for _, run := range runs {
			due = append(due, run...)
			head := run[len(run)-1]
			if !head.KeyHash.Valid {
				continue
			}
			// Each key gets an even share. What it leaves goes to the keys after it.
			share := max(1, b.Rows/keys)
			keys--
			if !b.Left() {
				continue
			}
			held, err := readRows(ctx, tx, b, parkedScanner(), s.sql.dueHeld, lane, head.KeyHash, head.Seq, share)
			if err != nil {
				return err
			}
			due = append(due, held...)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return due, nil
}

// scanner scans ready or parked rows into one reused row. Append to into for more columns.
type scanner struct {
	row                 dialect.Row
	created, age, flags int64
	into                []any
}

func newScanner() *scanner {
	s := &scanner{}
	r := &s.row
	s.into = []any{
		&r.Seq, sqlstore.ID(&r.ID), &r.Topic, &r.Key, &r.KeyHash, &r.Type, &r.ContentType, &r.Headers,
		&s.created, &r.Revision, &s.age, &s.flags, &r.Payload,
	}
	return s
}

// parkedScanner reads parkedColumns.
func parkedScanner() *scanner {
	s := newScanner()
	s.into = append(s.into, &s.row.Lane, &s.row.Pos, &s.row.Attempts)
	return s
}

func (s *scanner) scan(rows *sql.Rows) error {
	r := &s.row
	if err := rows.Scan(s.into...); err != nil {
		return err
	}
	r.CreatedAt = time.UnixMicro(s.created).UTC()
	r.Age = micros(s.age)
	r.Replay = int(s.flags >> 2)
	r.Blocked = s.flags&2 != 0
	switch {
	case r.Blocked:
		r.Payload = nil // it was not read
	case r.Payload == nil && s.flags&1 == 0:
		r.Payload = []byte{} // the driver reads an empty blob as nil
	}
	return nil
}

// micros converts microseconds to a duration.
func micros(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// failure is a [dialect.Failure] as the statements read it. Delay is NULL for dead.
type failure struct {
	Row      int64  `json:"row"`
	State    string `json:"state"`
	Blocking int    `json:"blocking"`
	Attempts int    `json:"attempts"`
	Delay    *int64 `json:"delay"`
	Reason   string `json:"reason"`
}

// failures returns the JSON array for parkFailedSQL and failParkedSQL, omitting taken
// places.
func failures(all []dialect.Failure, taken places) (string, error) {
	rows := make([]failure, 0, len(all))
	for _, f := range all {
		if taken[f.Place] {
			continue
		}
		row := failure{Row: f.Place, State: dialect.Dead, Attempts: f.Attempts, Reason: f.Reason}
		if !f.Dead {
			delay := f.Delay.Microseconds()
			row.State, row.Delay = dialect.Retry, &delay
		}
		if f.Blocking {
			row.Blocking = 1
		}
		rows = append(rows, row)
	}
	text, err := json.Marshal(rows)
	return string(text), err
}

// ids concatenates the rows' ids.
func ids(rows []dialect.Ref) []byte {
	all := make([]byte, 0, len(rows)*len(dialect.Ref{}.ID))
	for i := range rows {
		all = append(all, rows[i].ID[:]...)
	}
	return all
}

// move applies a settlement to one lane.
func (s *store) move(ctx context.Context, tx *sql.Tx, lane int, outcome dialect.Settlement) error {
	if done, err := s.moveRange(ctx, tx, lane, outcome); done || err != nil {
		return err
	}
	// Published, failed and held rows all leave the ready table.
	left := append(slices.Concat(outcome.Published, outcome.Hold), sqlstore.Refs(outcome.Failed)...)
	ready, err := taken(ctx, tx, s.sql.takenReady, left)
	if err != nil {
		return err
	}
	parked, err := taken(ctx, tx, s.sql.takenParked, append(slices.Clone(outcome.PublishedParked), sqlstore.Refs(outcome.FailedParked)...))
	if err != nil {
		return err
	}
	if len(outcome.Published) > 0 && outcome.Archive {
		if _, err := tx.ExecContext(ctx, s.sql.archiveReady, lane, ready.without(outcome.Published)); err != nil {
			return err
		}
	}
	var keys keys
	if len(outcome.PublishedParked) > 0 {
		gone := parked.without(outcome.PublishedParked)
		if outcome.Archive {
			if _, err := tx.ExecContext(ctx, s.sql.archiveParked, lane, gone); err != nil {
				return err
			}
		}
		if _, err := keys.of(ctx, tx, s.sql.deleteParked, lane, gone); err != nil {
			return err
		}
	}
	for _, failed := range []struct {
		rows      []dialect.Failure
		taken     places
		statement string
	}{
		{outcome.Failed, ready, s.sql.parkFailed},
		{outcome.FailedParked, parked, s.sql.failParked},
	} {
		if len(failed.rows) == 0 {
			continue
		}
		rows, err := failures(failed.rows, failed.taken)
		if err != nil {
			return err
		}
		if _, err := keys.of(ctx, tx, failed.statement, lane, rows); err != nil {
			return err
		}
	}
	if len(outcome.Hold) > 0 {
		if _, err := keys.of(ctx, tx, s.sql.hold, lane, ready.without(outcome.Hold)); err != nil {
			return err
		}
	}
	if len(left) > 0 {
		if _, err := tx.ExecContext(ctx, s.sql.deleteReady, lane, ready.without(left)); err != nil {
			return err
		}
	}
	return s.promote(ctx, tx, lane, keys)
}

// places is a set of row places.
type places map[int64]bool

// taken returns the places that now hold a different message. The write lock keeps the
// answer valid.
func taken(ctx context.Context, tx *sql.Tx, statement string, rows []dialect.Ref) (places, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	found, err := values[int64](ctx, tx, statement, places(nil).without(rows), ids(rows))
	if err != nil || len(found) == 0 {
		return nil, err
	}
	p := make(places, len(found))
	for _, place := range found {
		p[place] = true
	}
	return p, nil
}

// without returns a JSON list of the rows' places that are not in p.
func (p places) without(rows []dialect.Ref) string {
	others := make([]int64, 0, len(rows))
	for i := range rows {
		if place := rows[i].Place; !p[place] {
			others = append(others, place)
		}
	}
	return list(others)
}

// keys holds the key hashes of inserted, updated or deleted parked rows.
type keys map[int64]struct{}

// of runs a statement that returns the key hash of each changed row. It adds the hashes to
// k and returns the number of rows.
func (k *keys) of(ctx context.Context, tx *sql.Tx, statement string, args ...any) (int, error) {
	hashes, err := values[sql.Null[int64]](ctx, tx, statement, args...)
	if err != nil {
		return 0, err
	}
	if *k == nil {
		*k = make(keys)
	}
	for _, hash := range hashes {
		if hash.Valid {
			(*k)[hash.V] = struct{}{}
		}
	}
	return len(hashes), nil
}

// promote gives each of the keys one head, the first of its rows.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys keys) error {
	if len(keys) == 0 {
		return nil
	}
	hashes := list(slices.Sorted(maps.Keys(keys)))
	if _, err := tx.ExecContext(ctx, s.sql.demote, lane, hashes); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, s.sql.promote, lane, hashes)
	return err
}
