// Package long decides which tests run. It keeps slow ones out of an everyday go test run, and
// skips those that lack a server or a program.
package long

import (
	"os"
	"testing"
)

// Enabled reports whether slow tests run. CI sets OUTBOX_LONG=1. OUTBOX_FULL=1, which
// runs the conformance suite at full size, implies it.
func Enabled() bool {
	return os.Getenv("OUTBOX_LONG") == "1" || os.Getenv("OUTBOX_FULL") == "1"
}

// Skip skips a slow test unless slow tests are enabled.
func Skip(tb testing.TB) {
	tb.Helper()
	if !Enabled() {
		tb.Skip("slow test: set OUTBOX_LONG=1 to run it")
	}
}

// Size returns full with OUTBOX_FULL=1, and usual otherwise.
func Size(full, usual int) int {
	if os.Getenv("OUTBOX_FULL") == "1" {
		return full
	}
	return usual
}
