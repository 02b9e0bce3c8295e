package postgres

import (
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// cancelWait is the longest that closing a pool waits for its connections.
const cancelWait = 250 * time.Millisecond

// cleanups tracks connections until pgx is done with them. pgx cancels an abandoned statement in the background, so a
// program that exits at once would leave it running on the server.
type cleanups struct {
	mu      sync.Mutex
	pending []chan struct{}
}

func (c *cleanups) add(conn *pgconn.PgConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = slices.DeleteFunc(c.pending, isClosed)
	c.pending = append(c.pending, conn.CleanupDone())
}

// wait waits for all connections, up to cancelWait.
func (c *cleanups) wait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	timeout := time.After(cancelWait)
	for _, done := range c.pending {
		select {
		case <-done:
		case <-timeout:
			return
		}
	}
}

func isClosed(done chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}
