package sourcetest

import (
	"context"
	"errors"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

var _ track.Advancer = (*sink)(nil)

// sink is the sink of one call of Receive. The instance's mutex guards its fields.
type sink struct {
	*memory
	in      *instance
	refused error // as at a receiver, all calls fail after one has failed
	ended   bool
}

func (s *sink) Consumer() string { return s.t.consumer() }

func (s *sink) Store(ctx context.Context, batch []receive.Delivery) error {
	var err error
	s.with(func() { err = s.in.keeper.check(position.Pending(ctx)) })
	if err != nil {
		return err
	}
	return s.Advance(ctx, batch, nil)
}

// Advance stores a batch. One with moves may follow a gap, provided that its positions then refuse it.
func (s *sink) Advance(ctx context.Context, batch []receive.Delivery, moves []position.Move) (err error) {
	in := s.in
	var b behavior
	in.note(func(*seen) {
		b, err = in.behavior, s.refused
		if s.ended {
			err = errDatabase
			in.t.Errorf("Store was called after Receive had returned")
		}
	})
	if err != nil {
		return err
	}
	events := in.t.judge(batch)
	if len(moves) == 0 {
		in.t.judgeOrder(in.name, events)
	}
	in.note(func(seen *seen) {
		seen.advanced = seen.advanced || len(moves) > 0
		seen.inStore += len(batch)
		seen.largest = max(seen.largest, len(batch))
	})
	err = ctx.Err()
	if err == nil && b != nil {
		err = b(ctx, batch, events)
	}
	if err == nil {
		err = s.commit(batch, events, moves)
	}
	in.note(func(seen *seen) {
		seen.inStore -= len(batch)
		if err != nil && !errors.Is(err, position.ErrElsewhere) {
			s.refused = err
		}
	})
	return err
}

// commit stores a batch and moves its positions, or does neither.
func (s *sink) commit(batch []receive.Delivery, events []*event, moves []position.Move) error {
	for _, move := range moves {
		if move.From == "" || move.To == "" {
			s.t.Errorf("a batch creates or deletes a position: %+v", move)
		}
	}
	return s.in.keeper.commit(moves, func() {
		if len(moves) > 0 {
			s.t.judgeOrder(s.in.name, events)
		}
		s.t.store(events)
		for i := range batch {
			s.stored[[2]string{batch[i].Topic, batch[i].ID}] = true
		}
	})
}

func (*sink) Warn(error) {}

func (s *sink) Waiting(n int64) {
	if n < -1 {
		s.in.t.Errorf("Waiting was called with %d", n)
	}
	if n == 0 && !s.lags {
		s.caughtUp()
	}
	s.in.note(func(seen *seen) { seen.reports, seen.waiting = seen.reports+1, n })
}
