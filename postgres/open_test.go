package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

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
		db, err := postgres.Open(dsn)
		if err == nil {
			_ = db.Close()
			t.Errorf("%q was opened", dsn)
			continue
		}
		for e := err; e != nil; e = errors.Unwrap(e) {
			if strings.Contains(fmt.Sprintf("%v %+v", e, e), "s3cret") || errors.As(e, new(*pgconn.ParseConfigError)) {
				t.Errorf("the error for %q shows it: %+v", dsn, e)
			}
		}
	}
	if _, err := postgres.Open("postgres://me@host/db?sslmode=verify-full&sslrootcert=/nowhere"); err == nil || !strings.Contains(err.Error(), "/nowhere") {
		t.Errorf("the error does not say which file is missing: %v", err)
	}
}
