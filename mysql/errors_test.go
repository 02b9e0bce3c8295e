package mysql_test

import (
	"testing"

	driverpkg "github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
)

// TestClassifyNumbers covers errors that the test servers cannot produce.
func TestClassifyNumbers(t *testing.T) {
	for number, want := range map[uint16]dialect.Class{
		1020: dialect.Conflict, 3101: dialect.Conflict, 1836: dialect.ReadOnly, 1526: dialect.Missing,
		1040: dialect.Transient, 1047: dialect.Transient, 1114: dialect.Transient, 1203: dialect.Transient, 4031: dialect.Transient,
		1053: dialect.OutcomeUnknown, 1180: dialect.OutcomeUnknown, 1927: dialect.OutcomeUnknown,
		2006: dialect.OutcomeUnknown, 2013: dialect.OutcomeUnknown, 3169: dialect.OutcomeUnknown,
		1045: dialect.Other, 1064: dialect.Other, 1142: dialect.Other, 1406: dialect.Other, 0: dialect.Other,
	} {
		if got := mysql.New().Classify(&driverpkg.MySQLError{Number: number}); got != want {
			t.Errorf("%d is %v, want %v", number, got, want)
		}
	}
	for message, want := range map[string]dialect.Class{
		"The MySQL server is running with the --super-read-only option so it cannot execute this statement":  dialect.ReadOnly,
		"The MariaDB server is running with the --read-only option so it cannot execute this statement":      dialect.ReadOnly,
		"The MySQL server is running with the --secure-file-priv option so it cannot execute this statement": dialect.Other,
	} {
		if got := mysql.New().Classify(&driverpkg.MySQLError{Number: 1290, Message: message}); got != want {
			t.Errorf("%s is %v, want %v", message, got, want)
		}
	}
}
