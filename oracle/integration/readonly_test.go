package integration_test

import "testing"

// TestSwitchover uses the stand-in, because read-only sessions need Oracle 23.
func TestSwitchover(t *testing.T) {
	f := unmigrated(t, standIn(t).DSN())
	f.Migrate()
	f.CheckSwitchover(`ALTER SESSION SET READ_ONLY = TRUE`)
}
