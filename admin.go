package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/control"
)

// Stats holds counts of messages and lanes.
type Stats = dialect.Stats

// Parked is a parked message as an operator sees it.
type Parked = dialect.Parked

// The states of a message. Scheduled, Retry, Shelved, Held and Dead messages are parked; Published,
// Discarded and Expired messages are done. A Shelved message waits for a pause or a pace.
const (
	Ready     = dialect.Ready
	Scheduled = dialect.Scheduled
	Retry     = dialect.Retry
	Held      = dialect.Held
	Dead      = dialect.Dead
	Published = dialect.Published
	Discarded = dialect.Discarded
	Shelved   = dialect.Shelved
	Expired   = dialect.Expired
)

// DefaultCount is the number at which each count of [Outbox.Stats] stops.
const DefaultCount = 1_000_000

// adminBatch limits how many messages an operator's command changes per transaction.
const adminBatch = 500

// Stats counts messages and lanes. Each count stops at [DefaultCount], so the call is cheap with any backlog.
// The counts stop at a lower number if they would exceed the server's statement timeout.
func (o *Outbox) Stats(ctx context.Context) (Stats, error) {
	s, _, err := new(batchsize.Size).Stats(ctx, o.store, o.db, DefaultCount)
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
	if err = cmp.Or(err, o.supports(f)); err != nil {
		return nil, fmt.Errorf("parked: %w", err)
	}
	var list []Parked
	_, err = new(batchsize.Size).All(ctx, o.store, limit, limit, func(n int) (int, error) {
		page, err := o.store.Parked(ctx, o.db, d, after, n)
		if err != nil || len(page) == 0 {
			return 0, err
		}
		for i := range page {
			control.Show(&page[i].State, &page[i].DueIn, &page[i].Reason)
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
	d, err := o.requeueOf(f)
	if err != nil {
		return 0, err
	}
	n, err := o.inSteps(ctx, limit, func(n int) (int, error) { return o.store.Requeue(ctx, o.db, d, n) })
	if n > 0 {
		o.Wake() //nolint:contextcheck // the signal outlives the call
	}
	return n, o.wrap("requeue", err)
}

// requeueOf resolves f for a requeue.
func (o *Outbox) requeueOf(f Filter) (dialect.Filter, error) {
	d, err := f.forChange()
	if err == nil && slices.Contains(f.States, Shelved) {
		err = &InvalidError{Field: "state", Reason: `"shelved" cannot be requeued: resume the messages, or change their pace`}
	}
	if err = cmp.Or(err, o.supports(f)); err != nil {
		return d, fmt.Errorf("%s: %w", ActionRequeue, err)
	}
	return d, nil
}

// supports returns an error if the store would ignore a part of f.
func (o *Outbox) supports(f Filter) error {
	if _, ok := dialect.As[dialect.Controller](o.store); !ok && f.OlderThan != 0 {
		return fmt.Errorf("%s cannot select messages by age: %w", o.dialect.Name(), errors.ErrUnsupported)
	}
	return nil
}

// inSteps calls do until it changes fewer messages than asked for, or until the total reaches limit (0 means
// no limit). It sizes the steps to stay within the server's statement and lock timeouts.
func (o *Outbox) inSteps(ctx context.Context, limit int, do func(n int) (int, error)) (int, error) {
	return batchsize.Run(ctx, o.dialect, o.store, adminBatch, limit, do)
}

// Requeueable counts the messages that [Outbox.Requeue] would change, up to limit (0
// means all). It reads them in small batches.
func (o *Outbox) Requeueable(ctx context.Context, f Filter, limit int) (int, error) {
	if _, err := o.requeueOf(f); err != nil {
		return 0, err
	}
	return o.countParked(ctx, f, limit, func(m *Parked) bool {
		switch m.State {
		case Dead:
			return !IsErased(m.Headers)
		case Retry, Scheduled:
			return m.DueIn.Valid && m.DueIn.V > 0
		case Shelved:
			return true
		}
		return false
	})
}

// countParked counts the parked messages that match f and that affects accepts, up to limit (0 means all).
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
