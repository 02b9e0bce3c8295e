package receive

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

// session is the [Sink] of one call of [Source.Receive].
type session struct {
	r       *Receiver
	run     context.Context //nolint:containedctx // that of [Receiver.Run], which alone ends a mend
	watch   passthrough.Watch
	refused atomic.Pointer[refusal] // the first batch that was not stored
}

type refusal struct {
	batch
	err error
}

func (s *session) Consumer() string { return s.r.cfg.Name }

func (s *session) Store(ctx context.Context, deliveries []Delivery) error {
	if passthrough.Insists(ctx) {
		return s.Insist(ctx, deliveries)
	}
	return s.store(ctx, batch{messages: s.decode(deliveries), moves: position.Pending(ctx)})
}

// Advance is like Store, and moves the deliveries' positions in the same transaction.
func (s *session) Advance(ctx context.Context, deliveries []Delivery, moves []position.Move) error {
	return s.store(ctx, batch{messages: s.decode(deliveries), moves: moves, complete: true})
}

func (s *session) store(ctx context.Context, b batch) error {
	s.r.connected.Store(true)
	if refused := s.refused.Load(); refused != nil {
		return refused.err // these must not pass the refused batch
	}
	b.stored = s.reporter(ctx)
	err := s.r.storeWhenRoom(ctx, b)
	switch {
	case err == nil:
		s.noteStored()
	case !errors.Is(err, position.ErrElsewhere):
		b.moves = slices.Clone(b.moves)
		for i := range b.messages {
			b.messages[i].Payload = bytes.Clone(b.messages[i].Payload)
		}
		s.refused.CompareAndSwap(nil, &refusal{b, err})
	}
	return err
}

func (s *session) Insist(ctx context.Context, deliveries []Delivery) error {
	s.r.connected.Store(true)
	b := batch{messages: s.decode(deliveries), stored: s.reporter(ctx)}
	if err := s.r.storeWhenRoom(ctx, b); err != nil {
		s.r.insisting.Add(1)
		s.r.insist(ctx, &refusal{b, err})
		s.r.insisting.Add(-1)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	s.noteStored()
	return nil
}

// reporter returns a function that tells the watch about the new messages of one call.
func (s *session) reporter(ctx context.Context) func(n int) {
	recent := passthrough.IsRecent(ctx)
	return func(n int) { s.watch.Stored(n, recent) }
}

func (s *session) noteStored() {
	s.r.change(func(*outbox.ReceiverState) { s.r.progress.noteStored() })
	s.r.noteSuccess()
}

func (s *session) decode(deliveries []Delivery) []message {
	messages := make([]message, 0, len(deliveries))
	for i := range deliveries {
		messages = append(messages, s.r.decode(&deliveries[i], uuid.Nil)...)
	}
	s.r.change(func(*outbox.ReceiverState) { s.r.estimate.noteTaken(messages) })
	return messages
}

func (s *session) Waiting(n int64) {
	s.r.connected.Store(true)
	s.r.change(func(state *outbox.ReceiverState) {
		state.Waiting = max(n, -1)
		state.Joined = true
		state.JoinedAt = earliest(state.JoinedAt, time.Now().UTC())
		s.r.noteWaiting(state)
		s.r.progress.noteCount(state.Waiting)
	})
	if s.refused.Load() == nil {
		s.r.noteSuccess()
	}
	s.watch.Counted(n)
}

func (s *session) Warn(err error) { s.r.warn(err) }
