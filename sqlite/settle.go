package sqlite

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// settlement is one call of Settle.
type settlement struct {
	ctx     context.Context //nolint:containedctx // lives only as long as the call
	db      dialect.DB
	lease   dialect.Lease
	ttl     time.Duration
	outcome dialect.Settlement

	done chan struct{} // closed once the result is set
	ok   bool
	err  error
}

// settlements queues the calls that wait for the write lock.
type settlements struct {
	mu      sync.Mutex
	waiting []*settlement
}

func (w *settlements) add(one *settlement) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, one)
}

// remove withdraws a call. It returns false if another goroutine has taken it.
func (w *settlements) remove(one *settlement) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.waiting, one)
	if i >= 0 {
		w.waiting = slices.Delete(w.waiting, i, i+1)
	}
	return i >= 0
}

// maxGroupRows bounds the rows of a group commit, to one large batch for each default lane. The lanes share pages,
// which a group commit writes only once. A row that is archived counts as several rows, because it touches more pages
// while producers wait.
const maxGroupRows, archived = 4000, 4

// take dequeues the given call together with other waiting calls on the same pool. It returns nil if the call is no
// longer queued.
func (w *settlements) take(one *settlement) (group []*settlement) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.waiting, one) {
		return nil
	}
	rows := one.rows()
	w.waiting = slices.DeleteFunc(w.waiting, func(other *settlement) bool {
		switch {
		case other == one:
		case other.db != one.db || rows+other.rows() > maxGroupRows:
			return false
		default:
			rows += other.rows()
		}
		group = append(group, other)
		return true
	})
	return group
}

// rows returns the settlement's weight toward maxGroupRows.
func (one *settlement) rows() int {
	o := &one.outcome
	published := len(o.Published) + len(o.PublishedParked)
	if o.Archive {
		published *= archived
	}
	return published + archived*(len(o.Expired)+len(o.ExpiredParked)) + len(o.Hold) + len(o.Failed) + len(o.FailedParked)
}

// Settle implements [dialect.Turn] with a group commit, because a file has one writer and
// each commit waits for the disk. The call that gets the write lock also runs the waiting
// settlements, each with its own fence.
func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, outcome dialect.Settlement) (bool, error) {
	s.repairStatistics(ctx, db)
	one := &settlement{ctx: ctx, db: db, lease: lease, ttl: ttl, outcome: outcome, done: make(chan struct{})}
	s.settlements.add(one)
	select {
	case s.writing <- struct{}{}:
		s.settle(one)
		s.unlock()
	case <-one.done:
	case <-ctx.Done():
		removed := s.settlements.remove(one)
		if removed {
			return false, ctx.Err()
		}
	}
	select {
	case <-one.done:
		return one.ok, one.err
	case <-ctx.Done():
		return false, ctx.Err() // the outcome is unknown, and the call may be repeated
	}
}

// settle runs one settlement together with others that wait. If the group fails, it runs
// each separately. The caller holds the write lock.
func (s *store) settle(one *settlement) {
	group := s.settlements.take(one)
	group = slices.DeleteFunc(group, func(one *settlement) bool {
		one.err = one.ctx.Err()
		if one.err != nil {
			close(one.done) // nobody waits for it any more
		}
		return one.err != nil
	})
	if len(group) > 1 {
		err := s.settleTogether(one.ctx, one.db, group)
		if err == nil {
			for _, one := range group {
				close(one.done)
			}
			return
		}
	}
	for _, one := range group {
		one.err = s.transaction(one.ctx, one.db, func(tx *sql.Tx) (err error) {
			one.ok, err = s.settleOne(one.ctx, tx, one)
			return err
		})
		one.ok, one.err = one.ok && one.err == nil, settleError(one.err)
		close(one.done)
	}
}

// settleTogether runs a group of settlements in one transaction. It keeps the leading call's deadline but ignores its
// cancellation, which must not fail the other calls.
//
// So a canceled settlement may still commit. The group does not wait until it is full, and has no common DELETE for
// its lanes: each would gain only about a tenth.
func (s *store) settleTogether(ctx context.Context, db dialect.DB, group []*settlement) error {
	together := context.WithoutCancel(ctx)
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		together, cancel = context.WithDeadline(together, end)
		defer cancel()
	}
	return s.transaction(together, db, func(tx *sql.Tx) (err error) {
		for _, one := range group {
			one.ok, err = s.settleOne(together, tx, one)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// settleOne runs the fence and applies one settlement.
func (s *store) settleOne(ctx context.Context, tx *sql.Tx, one *settlement) (ok bool, err error) {
	ok, err = fence(ctx, tx, s.sql.settle, one.lease, one.ttl.Microseconds())
	if err != nil || !ok {
		return false, err
	}
	if err := dialect.GuardOf(one.ctx).Run(ctx, tx); err != nil { //nolint:contextcheck // each call of a group has its own guard
		return false, err
	}
	return true, s.move(ctx, tx, one.lease.Lane, one.outcome)
}

// failure is a [dialect.Failure] as the statements read it. Delay is NULL for dead.
type failure struct {
	Row      int64  `json:"row"`
	State    string `json:"state"`
	Blocking int    `json:"blocking"`
	Attempts int    `json:"attempts"`
	Delay    *int64 `json:"delay"`
	Reason   string `json:"reason"`
}

// failures returns the JSON array for parkFailedSQL and failParkedSQL. It omits places that now hold another message.
func failures(all []dialect.Failure, taken places) string {
	rows := make([]failure, 0, len(all))
	for _, f := range all {
		if taken[f.Place] {
			continue
		}
		row := failure{Row: f.Place, State: dialect.Dead, Blocking: sqlstore.Bit(f.Blocking), Attempts: f.Attempts, Reason: f.Reason}
		if !f.Dead {
			delay := f.Delay.Microseconds()
			row.State, row.Delay = dialect.Retry, &delay
		}
		rows = append(rows, row)
	}
	return sqlstore.JSON(rows)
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
	// Published, expired, failed and held rows all leave the ready table.
	left := slices.Concat(outcome.Published, outcome.Expired, outcome.Hold, sqlstore.Refs(outcome.Failed))
	ready, err := taken(ctx, tx, s.sql.takenReady, left)
	if err != nil {
		return err
	}
	gone := slices.Concat(outcome.PublishedParked, outcome.ExpiredParked)
	parked, err := taken(ctx, tx, s.sql.takenParked, slices.Concat(gone, sqlstore.Refs(outcome.FailedParked)))
	if err != nil {
		return err
	}
	for _, done := range []struct {
		rows      []dialect.Ref
		kept      bool
		taken     places
		statement string
	}{
		{outcome.Published, outcome.Archive, ready, s.sql.archiveReady},
		{outcome.PublishedParked, outcome.Archive, parked, s.sql.archiveParked},
		{outcome.Expired, true, ready, s.sql.expireReady},
		{outcome.ExpiredParked, true, parked, s.sql.expireParked},
	} {
		if len(done.rows) == 0 || !done.kept {
			continue
		}
		if _, err := tx.ExecContext(ctx, done.statement, lane, done.taken.without(done.rows)); err != nil {
			return err
		}
	}
	var keys keys
	if len(gone) > 0 {
		if _, err := keys.of(ctx, tx, s.sql.deleteParked, lane, parked.without(gone)); err != nil {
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
		if _, err := keys.of(ctx, tx, failed.statement, lane, failures(failed.rows, failed.taken)); err != nil {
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
	if len(keys) > 0 && !sqlstore.Parks(outcome) {
		return sqlstore.Exec(ctx, tx, s.sql.promote, lane, keys.list())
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

func (k *keys) list() string { return list(slices.Sorted(maps.Keys(*k))) }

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

// promote makes the first parked row of each key that key's only head.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys keys) error {
	if len(keys) == 0 {
		return nil
	}
	hashes := keys.list()
	if _, err := tx.ExecContext(ctx, s.sql.demote, lane, hashes); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, s.sql.promote, lane, hashes)
	return err
}
