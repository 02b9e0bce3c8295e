package pool

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
)

// Use describes the pool that limits db.
func Use(s dialect.Store, db *sql.DB) optional.Usage {
	stats := db.Stats()
	own := optional.Usage{ID: db, InUse: stats.InUse, Size: stats.MaxOpenConnections}
	if b, ok := dialect.As[optional.Borrower](s); ok {
		if lender, ok := b.Lender(db); ok && (own.Size == 0 || lender.Size <= own.Size) {
			return lender
		} else if ok {
			own.ID = lender.ID
		}
	}
	return own
}

// ErrFull marks a timeout in a pool that has no free connection.
var ErrFull = errors.New("waited for a connection of the pool")

// Explain adds [ErrFull] to a timeout if all of db's connections are in use. It returns other errors unchanged.
func Explain(s dialect.Store, db *sql.DB, err error) error {
	if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrFull) {
		return err
	}
	if u := Use(s, db); !u.Has(1) {
		return fmt.Errorf("%w, and all %d are in use: enlarge the pool, or find what holds them: %w", ErrFull, u.Size, err)
	}
	return err
}
