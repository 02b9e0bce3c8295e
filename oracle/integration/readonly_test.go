package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
)

// TestSwitchover uses the stand-in, because read-only sessions need Oracle 23.
func TestSwitchover(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t).DSN())
	f.Migrate()
	f.CheckSwitchover(`ALTER SESSION SET READ_ONLY = TRUE`)
}
