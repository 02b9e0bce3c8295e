package dialect

import (
	"context"
	"database/sql"
)

// Waker is an optional interface of a Store whose engine can wake relays in
// other processes. No guarantee depends on it: a lost wake-up costs one poll
// interval.
type Waker interface {
	// Wake signals all listeners. It runs outside any business transaction.
	Wake(ctx context.Context, db DB) error
	// Listen calls wake at every signal until the context ends or the connection is lost, and
	// returns the cause. It needs a session of its own.
	Listen(ctx context.Context, db *sql.DB, wake func()) error
}
