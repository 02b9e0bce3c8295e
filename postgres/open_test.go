package postgres_test

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestOpenErrors checks that no error about a DSN reveals part of the password.
func TestOpenErrors(t *testing.T) {
	for _, dsn := range []string{
		"postgres://me:s3cret@host:port/db",
		"postgres://me:s3cret@host/db?sslmode=sometimes",
		"postgres://me:s3cret%zz@host/db",
		"postgres://me:s3cret/more@host:x/db",
		"postgres://me:s3cret@host/db?sslrootcert=/nowhere",
		"postgres://me@host:s3cret@other/db",
		"host=host port=x password=s3cret",
		"host=host password='s3cret port=1",
		"s3cret",
		"postgres://host/db?connect_timeout=x&password=s3cret",
		"postgres://host/db?default_query_exec_mode=s3cret",
	} {
		if err := storetest.OpenRefuses(t, postgres.Open, dsn); errors.As(err, new(*pgconn.ParseConfigError)) {
			t.Errorf("the error for %q wraps the driver's, which holds the DSN", dsn)
		}
	}
	_ = storetest.OpenRefuses(t, postgres.Open, "postgres://me@host/db?sslmode=verify-full&sslrootcert=/nowhere", "/nowhere")
}
