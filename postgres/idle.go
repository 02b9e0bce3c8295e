package postgres

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// idleLimitSQL returns idle_session_timeout in milliseconds. Before PostgreSQL 14 it returns no row.
const idleLimitSQL = `SELECT setting FROM pg_catalog.pg_settings WHERE name = 'idle_session_timeout'`

// idleLimit returns how long the server lets the session be idle, or 0 for no known limit.
func idleLimit(ctx context.Context, c *pgx.Conn) time.Duration {
	results, err := c.PgConn().Exec(ctx, idleLimitSQL).ReadAll()
	if err != nil || len(results) == 0 || len(results[0].Rows) == 0 {
		return 0
	}
	ms, _ := strconv.Atoi(string(results[0].Rows[0][0]))
	return time.Duration(ms) * time.Millisecond
}

// pingIdle makes a pool ping a session before reuse if the server's idle timeout may have ended it. By default, pgx
// pings only sessions that were idle for over a second.
func pingIdle() []stdlib.OptionOpenDB {
	var limit atomic.Int64
	return []stdlib.OptionOpenDB{
		stdlib.OptionAfterConnect(func(ctx context.Context, c *pgx.Conn) error {
			limit.Store(int64(idleLimit(ctx, c)))
			return nil
		}),
		stdlib.OptionShouldPing(func(_ context.Context, p stdlib.ShouldPingParams) bool {
			half := time.Duration(limit.Load()) / 2
			return p.IdleDuration > time.Second || half > 0 && p.IdleDuration > half
		}),
	}
}
