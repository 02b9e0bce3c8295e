package pool

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/internal/engines/optional"
)

// Use describes the pool that limits db.
func Use(b optional.Borrower, db *sql.DB) optional.Usage {
	stats := db.Stats()
	own := optional.Usage{ID: db, InUse: stats.InUse, Size: stats.MaxOpenConnections}
	lender, ok := b.Lender(db)
	if !ok {
		return own
	}
	if own.Size == 0 || lender.Size <= own.Size {
		return lender
	}
	own.ID = lender.ID
	return own
}

// ErrFull marks a timeout in a pool that has no free connection.
var ErrFull = errors.New("waited for a connection of the pool")

// Explain adds [ErrFull] to a timeout if all of db's connections are in use. It returns other errors unchanged.
func Explain(b optional.Borrower, db *sql.DB, err error) error {
	if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrFull) {
		return err
	}
	if u := Use(b, db); !u.Has(1) {
		return fmt.Errorf("%w, and all %d are in use: enlarge the pool, or find what holds them: %w", ErrFull, u.Size, err)
	}
	return err
}
