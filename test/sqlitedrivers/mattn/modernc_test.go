//go:build !outbox_nomodernc

package mattn_test

import (
	"os/exec"
	"strings"
	"testing"
)

// TestWithoutModernc repeats this package's tests under the build tag. It leaves out the conformance
// suite, because the tag changes no statement for this driver.
func TestWithoutModernc(t *testing.T) {
	test := exec.CommandContext(t.Context(), "go", "test", "-tags", "outbox_nomodernc", "-count=1", "-v", "-skip", "TestDriver/Conformance", ".")
	out, err := test.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: TestOnlyOwnDriver") {
		t.Errorf("go test returned %v, want TestOnlyOwnDriver and all others to pass:\n%s", err, out)
	}
}
