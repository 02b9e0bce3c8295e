package receive

import (
	"context"
	"errors"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/handling/position"
)

// writeAtOnce leaves the whole transaction to the engine. It returns [errors.ErrUnsupported] if that cannot do it.
func (r *Receiver) writeAtOnce(ctx context.Context, messages []message, move position.Write) (fresh []outbox.Message, err error) {
	if r.engine.Intake == nil || len(messages) == 0 {
		return nil, errors.ErrUnsupported
	}
	distinct := firstOfEachID(messages)
	rows, err := r.encoder.rows(ctx, distinct)
	if err != nil {
		return nil, err
	}
	in := optional.Incoming{Swaps: move.Swaps, Messages: rows, Receipts: frozen.Receipts, Handlers: r.handlerNames()}
	isNew, ok, err := r.engine.Intake.TakeIn(ctx, r.outbox.DB(), in)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, position.ErrElsewhere
	}
	fresh = distinct[:0]
	for i := range distinct {
		if isNew[i] {
			fresh = append(fresh, distinct[i])
		}
	}
	return fresh, nil
}

// firstOfEachID returns the messages in order, without those that repeat an id.
func firstOfEachID(messages []message) []outbox.Message {
	seen := make(map[uuid.UUID]bool, len(messages))
	distinct := make([]outbox.Message, 0, len(messages))
	for i := range messages {
		if m := &messages[i].Message; !seen[m.ID] {
			seen[m.ID] = true
			distinct = append(distinct, *m)
		}
	}
	return distinct
}
