package kafka

import (
	"context"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// A plan collects the moves that a survey calls for, and the losses that those pass.
type plan struct {
	*survey
	m      *member
	losses []receive.Loss
	trims  []receive.Loss // further losses, which often come in many partitions at once
	moves  []position.Move
	// inherited holds the offsets that a new consumer takes from its group.
	inherited offsets
	// unstored holds the result of the last call of verify.
	unstored map[partitionOf]bool

	// due holds the partitions that the plan decides on. It asks the brokers about all of them at once, and keeps the answers.
	due       []partitionOf
	listed    map[int64]offsets // by timestamp
	epochEnds offsets           // for the epochs of the positions
}

func (pl *plan) lose(l receive.Loss) { pl.losses = append(pl.losses, l) }

// apply reports the losses, and then moves the positions.
func (pl *plan) apply(ctx context.Context) error {
	if pl.past.Mends {
		pl.trims = joinByTopic(pl.trims)
	}
	pl.losses = append(pl.losses, pl.trims...)
	if len(pl.losses)+len(pl.moves) == 0 {
		return nil
	}
	// The answers may be about a new topic of the same name.
	if _, err := pl.m.recheck(ctx); err != nil {
		return err
	}
	if err := pl.m.lost(ctx, pl.losses); err != nil {
		return err
	}
	if len(pl.moves) == 0 {
		return nil
	}
	return pl.m.tracker.Move(ctx, pl.moves...)
}
