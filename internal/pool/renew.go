package pool

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
)

// Renew replaces the connections of any pool. After a failover, they may lead to a server that only reads.
func Renew(ctx context.Context, s dialect.Store, db *sql.DB) {
	if b, ok := dialect.As[optional.Borrower](s); ok {
		b.RenewLender(ctx, db)
	}
	closeIdle(ctx, db)
}

// closeIdle closes the idle connections that db itself keeps.
func closeIdle(ctx context.Context, db *sql.DB) {
	for range db.Stats().Idle {
		conn, err := db.Conn(ctx)
		if err != nil {
			return
		}
		_ = conn.Raw(func(any) error { return driver.ErrBadConn })
		_ = conn.Close()
	}
}
