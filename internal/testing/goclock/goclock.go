// Package goclock makes SQLite read Go's clock, so that a database follows a bubble's virtual time. Import it for that effect.
package goclock

import (
	"database/sql/driver"
	"time"

	"modernc.org/sqlite"
)

func init() { //nolint:gochecknoinits // it must precede every connection
	sqlite.MustRegisterScalarFunction("unixepoch", 1, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return float64(time.Now().UnixMilli()) / 1000, nil
	})
}
