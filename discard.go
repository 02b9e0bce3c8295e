package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/selection"
)

// Discard moves messages to done with the outcome discarded, which releases the messages they
// held back. The filter, limit and result work as in [Outbox.Requeue]. A released message becomes
// a retry. The call that releases it spares it, unless f also selects held messages. [Outbox.Replay] undoes a discard.
//
// Discard also reaches ready messages, if f's States include [Ready], or by an id that is not parked if it has no States.
// A relay that has already read such a message may still publish it. If the Store is not a
// [dialect.ReadyDiscarder], IDs select only parked messages, and the state Ready gives an error that
// matches [errors.ErrUnsupported].
func (o *Outbox) Discard(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectDiscard).change(ctx, f, limit)
}

// Discardable counts the messages that [Outbox.Discard] would change, up to limit (0 means all).
func (o *Outbox) Discardable(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectDiscard).count(ctx, f, limit)
}

// SelectDiscard returns the messages that [Outbox.Discard] would change.
func (o *Outbox) SelectDiscard(ctx context.Context, f Filter, limit int) (*Selection, error) {
	d, err := o.discardOf(f)
	if err != nil {
		return nil, err
	}
	source := o.source()
	set, err := source.ForDiscard(ctx, d, limit)
	if err != nil {
		return nil, o.wrap(ActionDiscard, err)
	}
	return o.waitingSelection(ActionDiscard, f, limit, set, source.Discard), nil
}

// discardOf resolves f for a discard.
func (o *Outbox) discardOf(f Filter) (selection.Filter, error) {
	d, err := f.ForParked().forWaiting(true)
	err = cmp.Or(err, o.supports(d))
	if err != nil {
		return d, fmt.Errorf("%s: %w", ActionDiscard, err)
	}
	if _, ok := dialect.As[dialect.ReadyDiscarder](o.store); !ok && slices.Contains(f.States, Ready) {
		return d, fmt.Errorf("%s (%s): the engine can discard only parked messages: %w", ActionDiscard, o.dialect.Name(), errors.ErrUnsupported)
	}
	return d, nil
}
