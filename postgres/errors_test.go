package postgres_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/postgres"
)

// TestClassifyCodes covers errors that the test servers cannot produce.
func TestClassifyCodes(t *testing.T) {
	for code, want := range map[string]dialect.Class{
		"53100": dialect.Transient, "53300": dialect.Transient, "57P03": dialect.Transient, "25P03": dialect.Transient, "57P05": dialect.Transient,
		"57P02": dialect.OutcomeUnknown, "40003": dialect.OutcomeUnknown, "08006": dialect.OutcomeUnknown, "08P01": dialect.OutcomeUnknown,
		"26000": dialect.Transient, "42P05": dialect.Transient, "42501": dialect.Other, "": dialect.Other,
	} {
		if got := postgres.New().Classify(&pgconn.PgError{Code: code}); got != want {
			t.Errorf("%s is %v, want %v", code, got, want)
		}
	}
	if got := postgres.New().Classify(pgx.ErrTxCommitRollback); got != dialect.Conflict {
		t.Errorf("a commit that rolled back is %v", got)
	}
}
