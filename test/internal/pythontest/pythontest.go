// Package pythontest gets Python's packages for tests.
package pythontest

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/need"
)

// Require skips the test without Python and pip. OUTBOX_REQUIRE knows what is then missing by name.
func Require(tb testing.TB, name string) {
	tb.Helper()
	if err := exec.CommandContext(tb.Context(), "python3", "-c", "import pip, sys; assert sys.version_info >= (3, 15)").Run(); err != nil {
		need.Missing(tb, name, fmt.Errorf("it needs Python 3.15 with pip: %w", err))
	}
}

// Packages downloads the packages of dir/requirements.txt, unless the user's cache has them, and returns their folder.
// It skips the test without Python.
func Packages(tb testing.TB, dir string) string {
	tb.Helper()
	Require(tb, "python")
	const script = `source "$(go list -m -f '{{.Dir}}' github.com/outbox-suite/outbox)/.ci/pip.sh"; get_packages "$0"; packages_of "$0"`
	cmd := exec.CommandContext(tb.Context(), "bash", "-ec", script, dir) //nolint:gosec // the test names the folder
	cmd.Stderr = tb.Output()
	out, err := cmd.Output()
	if err != nil {
		tb.Fatalf("get the packages of %s: %v", dir, err)
	}
	return strings.TrimSpace(string(out))
}
