package dialect

import "context"

// ReadyDiscarder is an optional interface of a Store that lets an operator discard ready messages.
// Except on a single-writer engine, neither method waits for a producer's open transaction.
type ReadyDiscarder interface {
	// FindReady lists up to limit matching ready rows of a lane with seq above after, in seq order.
	// It ignores the filter's states and time bounds, and locks nothing.
	FindReady(ctx context.Context, db DB, filter Filter, lane int, after int64, limit int) ([]Ref, error)
	// DiscardReady moves ready rows of a lane to done with outcome discarded, under the lane row's
	// lock, and returns their number. Like [Turn.Settle], it skips rows that are gone or were replaced.
	DiscardReady(ctx context.Context, db DB, lane int, rows []Ref) (int, error)
}
