package outbox

import (
	"cmp"
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// Parked is a parked message as an operator sees it.
type Parked = dialect.Parked

// The states of a message. Scheduled, Retry, Shelved, Held and Dead messages are parked; Published,
// Discarded and Expired messages are done. A Shelved message waits for a pause, a pace or its tenant's turn.
const (
	Ready     = dialect.Ready
	Scheduled = dialect.Scheduled
	Retry     = dialect.Retry
	Held      = dialect.Held
	Dead      = dialect.Dead // a dead letter: it waits until an operator requeues or discards it
	Published = dialect.Published
	Discarded = dialect.Discarded
	Shelved   = dialect.Shelved
	Expired   = dialect.Expired // its deadline or TTL has passed
)

// Parked lists up to limit parked messages with Pos above after, in Pos order;
// an empty filter lists all. To page, pass the last Pos.
func (o *Outbox) Parked(ctx context.Context, f Filter, after int64, limit int) ([]Parked, error) {
	if limit < 1 {
		return nil, fmt.Errorf("parked: %w", &InvalidError{Field: "limit", Reason: fmt.Sprintf("is %d: give a number above 0", limit)})
	}
	d, err := f.forList()
	if err != nil {
		return nil, fmt.Errorf("parked: %w", err)
	}
	var list []Parked
	_, err = new(batchsize.Size).All(ctx, o.engine(), limit, limit, func(n int) (int, error) {
		page, err := o.source().ListParked(ctx, d, after, n)
		if err != nil || len(page) == 0 {
			return 0, err
		}
		for i := range page {
			frozen.DecodeParked(&page[i])
		}
		list, after = append(list, page...), page[len(page)-1].Pos
		return len(page), nil
	})
	return list, o.wrap("parked", err)
}

// WalkParked is like [Outbox.Parked], but passes each message to visit, as [Outbox.WalkPublished] does.
// A limit of 0 means all that were enqueued before the call.
func (o *Outbox) WalkParked(ctx context.Context, f Filter, after int64, limit int, visit func(Parked) error) error {
	d, err := f.forList()
	if limit < 0 {
		err = negativeLimit(limit)
	}
	if err != nil {
		return fmt.Errorf("parked: %w", err)
	}
	var stop error
	err = o.source().WalkParked(ctx, d, after, limit, func(p Parked) error {
		frozen.DecodeParked(&p)
		stop = visit(p)
		return stop
	})
	return cmp.Or(stop, o.wrap("parked", err))
}

// CountParked counts the messages that [Outbox.Parked] would list, up to limit (0 means all).
func (o *Outbox) CountParked(ctx context.Context, f Filter, limit int) (int, error) {
	d, err := f.forList()
	if err != nil {
		return 0, fmt.Errorf("parked: %w", err)
	}
	n, err := o.source().CountParked(ctx, d, limit)
	return n, o.wrap("parked", err)
}

// forList resolves f for a list of parked messages.
func (f Filter) forList() (selection.Filter, error) {
	if f.IsEmpty() {
		f.All = true
	}
	// Since and Until bound only done messages. Alone they are refused, because the list would have everything.
	unbounded := f
	unbounded.Since, unbounded.Until = 0, 0
	if !unbounded.IsEmpty() {
		f = unbounded
	}
	return f.forWaiting(false)
}
