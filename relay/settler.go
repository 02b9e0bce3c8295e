package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/handling/trail"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// settler stores the outcomes of one lane, outside the driver's goroutine.
type settler struct {
	relay  *Relay
	lease  dialect.Lease
	trail  *trail.Trail
	began  time.Time
	pinned []*window.Item // the items that an earlier settle found to be pinned

	stored  []*window.Item
	renewed time.Time // when the last successful settle began
	// refused lists the groups of items that a constraint or the server's limit kept from being settled; see units.
	refused      [][]*window.Item
	refusal, err error
	// archiveFailed reports whether the last settle had to delete its messages without copying them to the done table.
	archiveFailed bool
}

// store settles the items. If a constraint or the server's limit refuses the settle, store splits
// the items and tries each part, until it has isolated the rows at fault.
func (s *settler) store(ctx context.Context, items []*window.Item) error {
	err := errTooLarge
	if s.relay.size.Of(len(items)) == len(items) {
		err = s.record(ctx, items)
	}
	if err == nil {
		s.stored = append(s.stored, items...)
	}
	large := errors.Is(err, errTooLarge)
	if !large && !errors.Is(err, dialect.ErrConstraint) && !batchsize.OverLimit(ctx, s.relay.engine, err) {
		return err
	}
	parts := units(items)
	n := max(1, s.relay.size.Of(len(items)/2))
	switch {
	case len(parts) > 1:
		n = min(n, len(parts)/2)
		if err := s.store(ctx, slices.Concat(parts[:n]...)); err != nil {
			return err
		}
		return s.store(ctx, slices.Concat(parts[n:]...))
	case large:
		return s.storeInOrder(ctx, items[:n], items[n:])
	}
	s.refused = append(s.refused, items)
	s.refusal = err
	return nil
}

// storeInOrder settles two parts of one key's items in order. If the first part is refused, the
// rest counts as refused too.
func (s *settler) storeInOrder(ctx context.Context, first, rest []*window.Item) error {
	n := len(s.refused)
	if err := s.store(ctx, first); err != nil {
		return err
	}
	if len(s.refused) == n {
		return s.store(ctx, rest)
	}
	s.refused[n] = slices.Concat(s.refused[n], rest)
	return nil
}

// record settles the items in one transaction. It retries while the lease may be ours, so that a
// busy database causes no duplicates. Settle is idempotent, so an unknown outcome is retried too.
// It fails on a lost lease, a stop, [dialect.ErrConstraint] or the server's limit.
func (s *settler) record(ctx context.Context, items []*window.Item) error {
	r := s.relay
	what := settlement(items, true)
	for try := 1; ctx.Err() == nil && !what.Empty(); try++ {
		what.Archive = r.archives(ctx)
		err := s.once(ctx, what, r.cfg.settleTimeout(try))
		if err == nil {
			s.archiveFailed = false
			return nil
		}
		if !s.archiveFailed { // if the done table failed last time, it is a likelier cause than the size
			err = r.shrink(ctx, len(items), err)
		}
		if errors.Is(err, errLeaseLost) || errors.Is(err, errTooLarge) {
			return err
		}
		r.settleFailed(ctx, s.lease.Lane, try, err)

		// A Transient error, such as a full disk, is retried for the length of a lease. The server's
		// limit is not, if an earlier settle has met the same obstacle.
		overLimit := batchsize.OverLimit(ctx, r.engine, err)
		metBefore := s.archiveFailed || slices.Contains(s.pinned, items[0])
		triedEnough := time.Since(s.began) > r.cfg.Lease || overLimit && metBefore
		lasting := r.isLasting(err) || r.classify(err) == dialect.Transient && triedEnough
		mayDrop := what.Archive && !r.controls.logged.Load() // subscribers get nothing but the copy
		if mayDrop && lasting && ctx.Err() == nil && (triedEnough || !s.mayPass(err, try)) {
			err = s.withoutArchive(ctx, what, err)
			if err == nil {
				if overLimit {
					r.size.Reset() // the timeouts came from a lock on the done table, not from the size
				}
				return nil
			}
		}
		refused := errors.Is(err, dialect.ErrConstraint) || triedEnough && batchsize.OverLimit(ctx, r.engine, err)
		if refused || errors.Is(err, errLeaseLost) {
			return r.shrink(ctx, len(items), err)
		}
		roll := r.newDice(fmt.Sprint(s.lease, try))
		backoff.Sleep(ctx, roll.Retry(try, 10*time.Millisecond, maxBackoff))
	}
	return context.Cause(ctx)
}

// After an unknown error, a settle tries briefTries times and for briefWait to keep its copy in the done table. Once a
// copy is dropped, no lane waits for impatientFor, so an error that only some messages cause does not slow the relay.
const (
	briefTries   = 5
	briefWait    = time.Second
	impatientFor = time.Minute
)

// mayPass reports whether err is unknown to the engine, and worth another try before the copy is dropped.
func (s *settler) mayPass(err error, try int) bool {
	unknown := s.relay.classify(err) == dialect.Other && !errors.Is(err, dialect.ErrConstraint)
	if !unknown || s.archiveFailed || s.relay.impatient() {
		return false
	}
	return try < briefTries || time.Since(s.began) < briefWait
}

func (r *Relay) impatient() bool {
	return time.Since(r.created) < time.Duration(r.impatientUntil.Load())
}

// withoutArchive settles without the copy to the done table, in case only that write has failed with cause.
func (s *settler) withoutArchive(ctx context.Context, what dialect.Settlement, cause error) error {
	what.Archive = false
	if err := s.once(ctx, what, s.relay.cfg.Lease); err != nil {
		return err
	}
	s.archiveFailed = true
	if len(what.Published)+len(what.PublishedParked) > 0 {
		s.relay.reportGap(ctx) // only now is it clear that the copy was the obstacle
	}
	if r := s.relay; !r.impatient() { // not extended, or passing errors could keep it impatient for ever
		r.impatientUntil.Store(int64(time.Since(r.created) + impatientFor))
	}
	s.relay.observe(ArchiveFailed{Lane: s.lease.Lane, Messages: len(what.Published) + len(what.PublishedParked), Err: cause})
	return nil
}

func (s *settler) once(ctx context.Context, what dialect.Settlement, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.relay.connected(ctx, func(ctx context.Context) error {
		began := time.Now()
		guard, step := s.guard(what)
		ok, err := s.relay.engine.Settle(dialect.WithGuard(ctx, guard), s.relay.db, s.lease, s.relay.cfg.Lease, what)
		if errors.Is(err, dialect.ErrStale) {
			return errLeaseLost
		}
		if err != nil || !ok {
			return cmp.Or(err, errLeaseLost)
		}
		step.Marked()
		s.renewed = began
		return nil
	})
}

// guard ties a settlement to the lane's trail. One that parks messages also becomes a step of the trail. If the
// database lost it unnoticed, newer messages of their keys would be parked first, and overtake them.
func (s *settler) guard(what dialect.Settlement) (dialect.Guard, *trail.Step) {
	if s.trail == nil || len(what.Failed)+len(what.Hold) == 0 {
		return trail.Guard(s.trail), nil
	}
	step := s.trail.Next()
	return step.Mark, step
}
