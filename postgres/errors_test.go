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
	values.Check(t, postgres.New())
}
