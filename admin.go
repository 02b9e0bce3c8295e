package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/selection"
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
	Dead      = dialect.Dead // a dead letter: it waits until an operator requeues or discards it
	Published = dialect.Published
	Discarded = dialect.Discarded
	Shelved   = dialect.Shelved
	Expired   = dialect.Expired // its deadline or TTL has passed
)

// DefaultCount is the number at which each count of [Outbox.Stats] stops.
const DefaultCount = 1_000_000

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
	// Since and Until bound only done messages. Alone they are refused, because the list would have everything.
	unbounded := f
	unbounded.Since, unbounded.Until = 0, 0
	if !unbounded.IsEmpty() {
		f = unbounded
	}
	d, err := f.forWaiting(false)
	err = cmp.Or(err, o.supports(d))
	if err != nil {
		return nil, fmt.Errorf("parked: %w", err)
	}
	var list []Parked
	_, err = new(batchsize.Size).All(ctx, o.store, limit, limit, func(n int) (int, error) {
		page, err := o.source().ListParked(ctx, d, after, n)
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

// supports returns an error if the store would ignore a part of f.
func (o *Outbox) supports(f selection.Filter) error {
	if f.Timed() && !o.source().Full() {
		return fmt.Errorf("%s cannot select messages by the time of their enqueue: %w", o.dialect.Name(), errors.ErrUnsupported)
	}
	if _, ok := dialect.As[dialect.Controller](o.store); !ok && f.OlderThan != 0 {
		return fmt.Errorf("%s cannot select messages by age: %w", o.dialect.Name(), errors.ErrUnsupported)
	}
	return nil
}

// inSteps calls do until it changes fewer messages than asked for, or until the total reaches limit (0 means
// no limit). It sizes the steps to stay within the server's statement and lock timeouts.
func (o *Outbox) inSteps(ctx context.Context, limit int, do func(n int) (int, error)) (int, error) {
	return batchsize.Run(ctx, o.dialect, o.store, selection.Step, limit, do)
}
