package bench

import (
	"database/sql"
	"sync/atomic"

	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
)

// counter counts a pool's statements, begins, commits and rollbacks. Each is at least
// one round trip.
type counter struct{ asked atomic.Int64 }

// tap returns a pool that counts what it sends through db. Closing it does not close db.
func (c *counter) tap(db *sql.DB) *sql.DB {
	return sqlhook.Open(db, sqlhook.Hooks{
		Prepare: func() { c.asked.Add(2) }, // database/sql prepares a statement and runs it once
		After: func(s sqlhook.Statement, err error) error {
			if !s.Prepared {
				c.asked.Add(1)
			}
			return err
		},
	})
}
