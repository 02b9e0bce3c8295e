package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/internal/selection"
)

// Requeue retries dead letters or other parked messages now. It resets the attempts of dead ones. All keep their
// ids, content and order, ahead of newer messages of their key. Without States or IDs, f
// selects only dead messages. Requeue skips erased messages.
//
// It first selects up to limit messages (0 means all), and then changes each at most once, a few
// hundred per transaction. It returns the number changed, even with an error.
func (o *Outbox) Requeue(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectRequeue).change(ctx, f, limit)
}

// Requeueable counts the messages that [Outbox.Requeue] would change, up to limit (0 means all).
func (o *Outbox) Requeueable(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectRequeue).count(ctx, f, limit)
}

// SelectRequeue returns the messages that [Outbox.Requeue] would change.
func (o *Outbox) SelectRequeue(ctx context.Context, f Filter, limit int) (*Selection, error) {
	d, err := o.requeueOf(f)
	if err != nil {
		return nil, err
	}
	source := o.source()
	set, err := source.ForRequeue(ctx, d, limit)
	if err != nil {
		return nil, o.wrap(ActionRequeue, err)
	}
	return o.waitingSelection(ActionRequeue, f, limit, set, source.Requeue), nil
}

// requeueOf resolves f for a requeue.
func (o *Outbox) requeueOf(f Filter) (selection.Filter, error) {
	d, err := f.ForParked().forWaiting(false)
	if err == nil && slices.Contains(f.States, Shelved) {
		err = &InvalidError{Field: "state", Reason: `"shelved" cannot be requeued: resume the messages, or change their pace`}
	}
	err = cmp.Or(err, o.supports(d))
	if err != nil {
		return d, fmt.Errorf("%s: %w", ActionRequeue, err)
	}
	return d, nil
}
