//go:build !outbox_nomodernc

package sqlite

// Only this file uses modernc's driver. nomodernc.go takes its place in a program without that driver.

import (
	"database/sql"
	"database/sql/driver"
	"errors"

	"modernc.org/sqlite"

	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/sqlite/internal/drivername"
)

func init() { drivername.Restore() } //nolint:gochecknoinits // it must follow the driver's init

// newConnector returns the driver's connector for [Open].
func newConnector(dsn string) (driver.Connector, error) { return sqlite.NewConnector(dsn) }

// isModernc reports whether conn is known to come from modernc's driver.
func isModernc(conn *sql.Conn) (is bool) {
	_ = conn.Raw(func(raw any) error {
		_, is = pool.ConnAs[sqlite.DBStatus](raw)
		return nil
	})
	return is
}

// pagesRead returns the number of requests to the page cache of a driver's connection.
func pagesRead(raw any) (int64, error) {
	counters, ok := pool.ConnAs[sqlite.DBStatus](raw)
	if !ok {
		return 0, errNoPages
	}
	hits, _, hitErr := counters.Status(sqlite.DBStatusCacheHit, false)
	misses, _, missErr := counters.Status(sqlite.DBStatusCacheMiss, false)
	return int64(hits) + int64(misses), errors.Join(hitErr, missErr)
}
