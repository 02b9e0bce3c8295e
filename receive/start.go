package receive

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// position returns the source, set to the consumer's start. The receivers' reports carry that start from one run to
// the next, and show whether the consumer is new.
func (r *Receiver) position(ctx context.Context, source Source) (Source, error) {
	starter, ok := source.(Starter)
	if !ok {
		return source, nil
	}
	earlier, err := r.outbox.Receivers(ctx)
	failure, _ := errors.AsType[*outbox.Error](err)
	if failure != nil && failure.Class != dialect.Other {
		return source, err
	}
	start, isNew := r.cfg.Start, err == nil
	for _, s := range earlier {
		if s.Consumer == r.cfg.Name && s.Source != "" {
			if isNew = false; !s.Start.IsZero() && s.Start.Before(start) {
				start = s.Start
			}
		}
	}
	if isNew {
		from := "the oldest message"
		if !start.IsZero() {
			from = start.UTC().Format(time.RFC3339)
		}
		r.log.WarnContext(ctx, "this consumer is new: if it was only renamed, stop it and restore its name, or it will repeat or miss effects", "from", from)
	}
	if start.IsZero() {
		return source, nil
	}
	r.change(func(s *outbox.ReceiverState) { s.Start = start.UTC() })
	return starter.StartingAt(start), nil
}
