package receive_test

import (
	"database/sql/driver"
	"time"

	"modernc.org/sqlite"
)

// The database reads Go's clock, so that it follows a bubble's virtual time.
func init() {
	sqlite.MustRegisterScalarFunction("unixepoch", 1, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return float64(time.Now().UnixMilli()) / 1000, nil
	})
}
