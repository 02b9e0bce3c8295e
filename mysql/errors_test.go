package mysql_test

import (
	"database/sql/driver"
	"testing"

	driverpkg "github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// TestClassifyValues covers the driver's own errors, and those that the test servers cannot produce.
func TestClassifyValues(t *testing.T) {
	option := func(server, name string) error {
		return &driverpkg.MySQLError{Number: 1290, Message: "The " + server + " server is running with the --" + name + " option so it cannot execute this statement"}
	}
	values := storetest.Values{
		dialect.ReadOnly:  {option("MySQL", "super-read-only"), option("MariaDB", "read-only")},
		dialect.Other:     {option("MySQL", "secure-file-priv")},
		dialect.Transient: {driver.ErrBadConn},
	}
	storetest.Add(values, func(n uint16) error { return &driverpkg.MySQLError{Number: n} }, map[dialect.Class][]uint16{
		dialect.Conflict:       {1020, 3101},
		dialect.ReadOnly:       {1836},
		dialect.Missing:        {1526},
		dialect.Transient:      {1040, 1047, 1114, 1203, 4031},
		dialect.OutcomeUnknown: {1053, 1180, 1927, 2006, 2013, 3169},
		dialect.Other:          {0, 1045, 1064, 1142, 1406},
	})
	values.Check(t, mysql.New())
}
