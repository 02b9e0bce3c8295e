package position

import (
	"context"
	"sync/atomic"
)

type keeperKey struct{}

// WithKeeper returns a context that carries k. That takes it to a source through any wrapper of the source or the sink.
func WithKeeper(ctx context.Context, k Keeper) context.Context {
	return context.WithValue(ctx, keeperKey{}, k)
}

// KeeperOf returns what [WithKeeper] has set. Otherwise it returns a new keeper in memory, whose positions are always stale.
func KeeperOf(ctx context.Context) Keeper {
	if k, ok := ctx.Value(keeperKey{}).(Keeper); ok {
		return k
	}
	return new(Memory)
}

type pendingKey struct{}

// pending is a batch that passes through a wrapper of the sink.
type pending struct {
	moves   []Move
	passage atomic.Pointer[Passage]
}

// WithPending returns a context for storing some messages of the moves. A receiver stores them only while the positions
// are where the moves begin, and leaves the positions there. Then make the moves with the same context, so that they
// fail if the database has lost any of the messages.
func WithPending(ctx context.Context, moves []Move) context.Context {
	return context.WithValue(ctx, pendingKey{}, &pending{moves: moves})
}

// Pending returns what [WithPending] has set.
func Pending(ctx context.Context) []Move {
	if p, ok := ctx.Value(pendingKey{}).(*pending); ok {
		return p.moves
	}
	return nil
}
