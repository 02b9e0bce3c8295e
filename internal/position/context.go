package position

import "context"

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

// WithPending returns a context for storing some messages of the moves. A receiver stores them only while the positions
// are where the moves begin, and leaves the positions there.
func WithPending(ctx context.Context, moves []Move) context.Context {
	return context.WithValue(ctx, pendingKey{}, moves)
}

// Pending returns what [WithPending] has set.
func Pending(ctx context.Context) []Move {
	moves, _ := ctx.Value(pendingKey{}).([]Move)
	return moves
}
