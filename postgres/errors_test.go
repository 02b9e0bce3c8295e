package postgres_test

import (
	"database/sql/driver"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestClassifyValues covers the driver's own errors, and those that the test servers cannot produce.
func TestClassifyValues(t *testing.T) {
	values := storetest.Values{dialect.Conflict: {pgx.ErrTxCommitRollback}, dialect.OutcomeUnknown: {driver.ErrBadConn}}
	storetest.Add(values, func(code string) error { return &pgconn.PgError{Code: code} }, map[dialect.Class][]string{
		dialect.Transient:      {"53100", "53300", "57P03", "25P03", "57P05", "26000", "42P05"},
		dialect.OutcomeUnknown: {"57P02", "40003", "08006", "08P01"},
		dialect.Other:          {"42501", ""},
	})
	storetest.Add(values, func(message string) error { return &pgconn.PgError{Code: "XX000", Message: message} }, map[dialect.Class][]string{
		dialect.OutcomeUnknown: { // Citus has lost a worker
			"failure on connection marked as essential: w1:5432",
			"failed to COPY to shard 102008 on w1:5432",
			"failed to prepare transaction 'citus_0_1_2_3' on host w1:5432",
			"server closed the connection unexpectedly\n\tThis probably means the server terminated abnormally",
			"FATAL:  terminating connection due to administrator command\nSSL connection has been closed unexpectedly",
			"SSL SYSCALL error: EOF detected",
			"could not receive data from server: Connection timed out",
		},
		dialect.Other: {"cache lookup failed for type 1"},
	})
	values[dialect.Other] = append(values[dialect.Other], &pgconn.PgError{Code: "P0001", Message: "invalid socket type"})
	values.Check(t, postgres.New())
}
