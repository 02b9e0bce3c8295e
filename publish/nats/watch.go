package nats

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/publish/internal/loss"
)

// watch looks at the durable until ctx ends, or until it cannot record a loss. It runs beside the reader,
// which may wait in Store for hours. It leaves the messages up to the sequence at to the reader.
func (r *reader) watch(ctx context.Context, at uint64) error {
	for backoff.Sleep(ctx, reportEvery) {
		info, err := r.info(ctx)
		if err != nil {
			continue
		}
		r.report(info)
		taken, err := r.takenByAnother(ctx, at, floor(info))
		if err != nil {
			continue
		}
		if at = max(at, floor(info)); taken {
			if err := r.memory.Lost(ctx, loss.Shared(r.Stream, r.String())); err != nil {
				return err
			}
		}
	}
	return nil
}

// report tells the sink how many messages wait, and whether the durable is paused.
func (r *reader) report(info *jetstream.ConsumerInfo) {
	waiting := int64(info.NumPending) + int64(info.NumAckPending) //nolint:gosec // no stream has that many messages
	if r.passed.owed.Load() {
		waiting = -1
	}
	r.sink.Waiting(waiting)
	var paused error
	if info.Paused {
		paused = fmt.Errorf("nats source: the %v is paused for another %v: resume it (nats consumer resume)", r.durable, info.PauseRemaining.Round(time.Second))
	}
	r.sink.Warn(paused)
}

// takenByAnother reports whether the first message after seq is acknowledged and not stored.
// The consumer's own instances store a message before they acknowledge it.
func (r *reader) takenByAnother(ctx context.Context, seq, floor uint64) (bool, error) {
	if floor <= seq {
		return false, nil
	}
	m, err := r.scan().after(ctx, seq)
	if m == nil || m.seq > floor {
		return false, err
	}
	return r.lacks(ctx, m, r.memory.Past().Recent)
}
