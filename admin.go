package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/step"
)

// Stats holds counts of messages and lanes.
type Stats = dialect.Stats

// Parked is a parked message as an operator sees it.
type Parked = dialect.Parked

// The states of a message. Scheduled, Retry, Held and Dead messages are parked; Published and
// Discarded messages are done.
const (
	Ready     = dialect.Ready
	Scheduled = dialect.Scheduled
	Retry     = dialect.Retry
	Held      = dialect.Held
	Dead      = dialect.Dead
	Published = dialect.Published
	Discarded = dialect.Discarded
)

// DefaultCount is the number at which each count of [Outbox.Stats] stops.
const DefaultCount = 1_000_000

// adminBatch limits how many messages an operator's command changes per transaction.
const adminBatch = 500

// Stats counts messages and lanes. Each count stops at [DefaultCount], so the call is cheap with any backlog.
// The counts stop at a lower number if they would exceed the server's statement timeout.
func (o *Outbox) Stats(ctx context.Context) (Stats, error) {
	s, _, err := new(step.Size).Stats(ctx, o.store, o.db, DefaultCount)
	return s, o.wrap("stats", err)
}

// Parked lists up to limit parked messages with Pos above after, in Pos order;
// an empty filter lists all. To page, pass the last Pos.
func (o *Outbox) Parked(ctx context.Context, f Filter, after int64, limit int) ([]Parked, error) {
	if limit < 1 {
		return nil, fmt.Errorf("parked: %w", &InvalidError{Field: "limit", Reason: fmt.Sprintf("is %d: give a number above 0", limit)})
	}
	if f.IsEmpty() {
		f.All = true
	}
	d, err := f.toDialect()
	if err != nil {
		return nil, fmt.Errorf("parked: %w", err)
	}
	var list []Parked
	_, err = new(step.Size).All(ctx, o.store, limit, limit, func(n int) (int, error) {
		page, err := o.store.Parked(ctx, o.db, d, after, n)
		if err != nil || len(page) == 0 {
			return 0, err
		}
		list, after = append(list, page...), page[len(page)-1].Pos
		return len(page), nil
	})
	return list, o.wrap("parked", err)
}

// Requeue makes parked messages due now and resets the attempts of dead ones. They keep their
// ids, content and order, ahead of newer messages of their key. Without States or IDs, f
// selects only dead messages. Requeue changes at most limit messages (0 means all), a few
// hundred per transaction. It returns the number changed, even with an error. It skips erased
// messages.
func (o *Outbox) Requeue(ctx context.Context, f Filter, limit int) (int, error) {
	d, err := f.forChange()
	if err != nil {
		return 0, fmt.Errorf("requeue: %w", err)
	}
	n, err := o.inSteps(ctx, limit, func(n int) (int, error) { return o.store.Requeue(ctx, o.db, d, n) })
	if n > 0 {
		o.Wake() //nolint:contextcheck // the signal outlives the call
	}
	return n, o.wrap("requeue", err)
}

// Discard moves messages to done with the outcome discarded, which releases the messages they
// held back. The filter, limit and result work as in [Outbox.Requeue].
//
// Discard also reaches ready messages, if f's States include [Ready], or by an id that is not parked if it has no States.
// A relay that has already read such a message may still publish it. If the Store is not a
// [dialect.ReadyDiscarder], IDs select only parked messages, and the state Ready gives an error that
// matches [errors.ErrUnsupported].
func (o *Outbox) Discard(ctx context.Context, f Filter, limit int) (int, error) {
	ready, parked, err := o.discardTargets(ctx, f)
	if err != nil {
		return 0, err
	}
	// Ready messages go first. Otherwise a relay could publish those that a discarded head blocked.
	n, err := o.eachReady(ctx, ready, limit, func(d dialect.ReadyDiscarder, lane int, rows []dialect.Ref) (int, error) {
		return d.DiscardReady(ctx, o.db, lane, rows)
	})
	if err != nil {
		return n, o.wrap("discard ready messages", err)
	}
	if parked == nil || limit > 0 && n == limit {
		return n, nil
	}
	more, err := o.inSteps(ctx, rest(limit, n), func(n int) (int, error) { return o.store.Discard(ctx, o.db, *parked, n) })
	if more > 0 {
		o.Wake() //nolint:contextcheck // the signal outlives the call
	}
	return n + more, o.wrap("discard", err)
}

// discardOf is [Filter.forDiscard] for what the store can do.
func (o *Outbox) discardOf(f Filter) (ready, parked *dialect.Filter, err error) {
	if ready, parked, err = f.forDiscard(); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", ActionDiscard, err)
	}
	if _, ok := dialect.As[dialect.ReadyDiscarder](o.store); ok {
		return ready, parked, nil
	}
	if slices.Contains(f.States, Ready) {
		return nil, nil, fmt.Errorf("%s (%s): the engine can discard only parked messages: %w", ActionDiscard, o.dialect.Name(), errors.ErrUnsupported)
	}
	return nil, parked, nil
}

// discardTargets is discardOf for the messages that exist now. An id that is parked does not name its ready twin.
func (o *Outbox) discardTargets(ctx context.Context, f Filter) (ready, parked *dialect.Filter, err error) {
	if ready, parked, err = o.discardOf(f); ready == nil || len(f.States) > 0 {
		return ready, parked, err
	}
	_, err = o.countParked(ctx, f, 0, func(m *Parked) bool {
		ready.IDs = slices.DeleteFunc(ready.IDs, func(id [16]byte) bool { return id == m.ID })
		return false
	})
	if len(ready.IDs) == 0 {
		ready = nil
	}
	return ready, parked, err
}

// eachReady passes the ready rows that match f to do, in steps and lane by lane, until the results of do add
// up to limit (0 means no limit). A nil f matches nothing. The search holds no lock, because it may be long.
func (o *Outbox) eachReady(ctx context.Context, f *dialect.Filter, limit int, do func(d dialect.ReadyDiscarder, lane int, rows []dialect.Ref) (int, error)) (int, error) {
	if f == nil {
		return 0, nil
	}
	discarder, _ := dialect.As[dialect.ReadyDiscarder](o.store)
	lane, after := 0, int64(0)
	return o.inSteps(ctx, limit, func(most int) (total int, err error) {
		for total < most && lane < o.tables.Lanes {
			rows, err := discarder.FindReady(ctx, o.db, *f, lane, after, most-total)
			if err != nil {
				return total, err
			}
			last := len(rows) < most-total
			if len(rows) > 0 {
				n, err := do(discarder, lane, rows)
				if err != nil {
					return total, err
				}
				total, after = total+n, rows[len(rows)-1].Place
			}
			if last {
				lane, after = lane+1, 0
			}
		}
		return total, nil
	})
}

// rest returns what is left of limit after n. A limit of 0 means no limit.
func rest(limit, n int) int {
	if limit <= 0 {
		return limit
	}
	return limit - n
}

// inSteps calls do until it changes fewer messages than asked for, or until the total reaches limit (0 means
// no limit). It sizes the steps to stay within the server's statement and lock timeouts.
func (o *Outbox) inSteps(ctx context.Context, limit int, do func(n int) (int, error)) (int, error) {
	return step.Run(ctx, o.dialect, o.store, adminBatch, limit, do)
}

// Requeueable counts the messages that [Outbox.Requeue] would change, up to limit (0
// means all). It reads them in small batches.
func (o *Outbox) Requeueable(ctx context.Context, f Filter, limit int) (int, error) {
	if _, err := f.forChange(); err != nil {
		return 0, fmt.Errorf("%s: %w", ActionRequeue, err)
	}
	return o.countParked(ctx, f, limit, func(m *Parked) bool {
		switch m.State {
		case Dead:
			return !IsErased(m.Headers)
		case Retry, Scheduled:
			return m.DueIn.Valid && m.DueIn.V > 0
		}
		return false
	})
}

// Discardable counts the messages that [Outbox.Discard] would change now, as
// [Outbox.Requeueable] does.
func (o *Outbox) Discardable(ctx context.Context, f Filter, limit int) (int, error) {
	ready, parked, err := o.discardTargets(ctx, f)
	if err != nil {
		return 0, err
	}
	n, err := o.eachReady(ctx, ready, max(limit, 0), func(_ dialect.ReadyDiscarder, _ int, rows []dialect.Ref) (int, error) { return len(rows), nil })
	if err != nil || parked == nil || limit > 0 && n == limit {
		return n, o.wrap("discard", err)
	}
	f.States = parked.States
	more, err := o.countParked(ctx, f, rest(limit, n), func(*Parked) bool { return true })
	return n + more, err
}

func (o *Outbox) countParked(ctx context.Context, f Filter, limit int, affects func(*Parked) bool) (int, error) {
	f = f.ForParked()
	n, after := 0, int64(0)
	for {
		list, err := o.Parked(ctx, f, after, countBatch)
		if err != nil {
			return n, err
		}
		for i := range list {
			if affects(&list[i]) {
				if n++; n == limit {
					return n, nil
				}
			}
			after = list[i].Pos
		}
		if len(list) < countBatch {
			return n, nil
		}
	}
}

// countBatch is the number of messages that a count reads at a time. It is small because the payloads are read too.
const countBatch = 20
