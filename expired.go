package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/selection"
)

// FindExpired lists the ids of the expired messages that match f, in the order in which they expired. It ignores
// f.States, and the zero Filter selects all. The list holds the last limit ids (0 means all), and total counts
// them all. [Outbox.Find] describes each. Like a replay, it skips messages that are recovered or erased.
//
// It reads all done messages between f.Since and f.Until, without their payloads, in short transactions. After an
// error it returns no ids. For an engine from another module, the error matches [errors.ErrUnsupported].
func (o *Outbox) FindExpired(ctx context.Context, f Filter, limit int) (ids []uuid.UUID, total int, err error) {
	return o.findUnsent(ctx, Expired, f, limit)
}

// FindDiscarded is like [Outbox.FindExpired] for discarded messages, which include the expired ones.
// It lists what a replay of the state [Discarded] would recover.
func (o *Outbox) FindDiscarded(ctx context.Context, f Filter, limit int) (ids []uuid.UUID, total int, err error) {
	return o.findUnsent(ctx, Discarded, f, limit)
}

func (o *Outbox) findUnsent(ctx context.Context, state string, f Filter, limit int) (ids []uuid.UUID, total int, err error) {
	f.States = []string{state}
	d, err := f.forReplay()
	source := o.source()
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("find: %w", err)
	case limit < 0:
		return nil, 0, fmt.Errorf("find: %w", &InvalidError{Field: "limit", Reason: fmt.Sprintf("is %d: give a number above 0, or 0 for all", limit)})
	case !source.Full():
		return nil, 0, fmt.Errorf("find %s messages (%s): only the built-in engines can do this: %w", state, o.dialect.Name(), errors.ErrUnsupported)
	}
	q := selection.Request{Filter: d}
	err = source.Begin(ctx, &q)
	if err == nil {
		err = source.WalkDone(ctx, q, func(r *selection.Row) bool {
			total++
			ids = append(ids, r.ID)
			if limit > 0 && len(ids) > limit {
				ids = ids[1:]
			}
			return true
		})
	}
	if err != nil {
		return nil, 0, o.wrap("find", err)
	}
	return ids, total, nil
}

// Expirable counts the waiting messages that would expire if the scope had this longest age. Only relays know a
// message's destination, so the count includes all destinations.
func (o *Outbox) Expirable(ctx context.Context, scope Scope, age time.Duration) (int, error) {
	d, err := o.discardOf(Filter{Topic: scope.Topic, Type: scope.Type, OlderThan: age, States: []string{Ready}})
	if err != nil {
		return 0, err
	}
	set, err := o.source().ForExpiry(ctx, d)
	if err != nil {
		return 0, o.wrap(ActionExpire, err)
	}
	return set.Len, set.Close()
}
