package pool

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
)

// Usage describes a pool at one moment.
type Usage struct {
	// ID is comparable, and the same for all values of sql.DB that share the connections.
	ID any
	// Size is the most connections, or 0 for no limit.
	InUse, Size int
}

// Borrower is an optional interface of a store whose driver can borrow a sql.DB's connections from another pool.
type Borrower interface {
	// Lender describes the pool that db borrows from, and reports whether there is one.
	Lender(db *sql.DB) (Usage, bool)
}

// Use describes the pool that limits db.
func Use(s dialect.Store, db *sql.DB) Usage {
	stats := db.Stats()
	own := Usage{ID: db, InUse: stats.InUse, Size: stats.MaxOpenConnections}
	if b, ok := dialect.As[Borrower](s); ok {
		if lender, ok := b.Lender(db); ok && (own.Size == 0 || lender.Size <= own.Size) {
			return lender
		} else if ok {
			own.ID = lender.ID
		}
	}
	return own
}

// Has reports whether n connections are free.
func (u Usage) Has(n int) bool { return u.Size == 0 || u.InUse+n <= u.Size }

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
