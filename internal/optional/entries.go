package optional

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
)

// A Swapper is a [dialect.Controller] that can change entries in the caller's transaction.
type Swapper interface {
	dialect.Controller
	// SwapAll changes 1 to [MaxSwapped] existing entries in one statement. They have one kind, and are sorted
	// by their distinct names. It waits for other transactions that have changed them. It reports
	// whether each had its old number; if not, the caller must roll back. Each swap changes the number or the value.
	// It may also report false if a transaction that it waited for has changed only a value.
	SwapAll(ctx context.Context, tx *sql.Tx, swaps []Swap) (ok bool, err error)
}

// A Swap replaces the entry that has the number Old.
type Swap struct {
	dialect.Entry
	Old int64
}

// MaxSwapped is the most entries in one call of a [Swapper].
const MaxSwapped = 500
