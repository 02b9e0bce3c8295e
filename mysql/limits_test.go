package mysql

import (
	"context"
	"database/sql/driver"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
)

// timed is a connection that notes the read timeout of its last statement.
type timed struct {
	driverConn
	config *mysql.Config
	last   time.Duration
}

func (c *timed) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	c.last = c.config.ReadTimeout
	return driver.ResultNoRows, nil
}

func TestDDLOutlastsTheDefaultReadTimeout(t *testing.T) {
	for _, isDefault := range []bool{true, false} {
		inner := &timed{config: &mysql.Config{ReadTimeout: readTimeout}}
		c := &fitted{driverConn: inner, config: inner.config, limits: limits{read: isDefault}}
		for i, statement := range []string{"ALTER TABLE t ADD a INT", "UPDATE t SET a = 1"} {
			if _, err := c.ExecContext(t.Context(), statement, nil); err != nil || (inner.last > readTimeout) != (isDefault && i == 0) {
				t.Errorf("%s, with the default: %t; got %v and a limit of %v", statement, isDefault, err, inner.last)
			}
		}
	}
}
