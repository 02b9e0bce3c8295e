package sqlite_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// test/sqlitedrivers runs the engine under this tag.
func TestTagLeavesOutModernc(t *testing.T) {
	for _, arch := range []string{"mips", "mipsle", "mips64"} {
		list := exec.CommandContext(t.Context(), "go", "list", "-tags", "outbox_nomodernc", "-deps", ".")
		list.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+arch)
		out, err := list.CombinedOutput()
		if err != nil || strings.Contains(string(out), "modernc.org") {
			t.Errorf("%s: go list returned %v, want no error and nothing from modernc.org:\n%s", arch, err, out)
		}
	}
}
