package readiness_test

import (
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestCheckHidesTheDriversError(t *testing.T) {
	ob := outboxtest.New(t, outbox.Config{})
	if err := ob.DB().Close(); err != nil {
		t.Fatal(err)
	}
	if err := new(readiness.Database).Check(t.Context(), ob); err == nil || err.Error() != "the database does not answer" {
		t.Errorf("the check reports %v, want only that the database does not answer", err)
	}
}
