package dialect

import (
	"context"
	"time"
)

// WaitViewer is an optional interface of a Store that shows how long messages have waited for delivery.
type WaitViewer interface {
	// ViewWaits returns the longest wait of each topic and state, in any order. An entry may be repeated
	// with a shorter wait. It reads a bounded number of rows in each lane, no payloads, and locks nothing.
	// Outbox.Waits in the root package says which messages count, and since when.
	ViewWaits(ctx context.Context, db DB) ([]Wait, error)
}

// Wait is the age of a topic's oldest message in one state.
type Wait struct {
	// Topic is empty if the engine cannot tell topics apart.
	Topic string
	// State is [Ready] or [Retry].
	State string
	// Age is how long the message has waited for delivery, by the database's clock.
	Age time.Duration
}
