package sqlite

import (
	"context"
	"database/sql"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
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
