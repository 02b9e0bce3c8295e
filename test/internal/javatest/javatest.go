// Package javatest runs Java's programs for tests.
package javatest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
)

// patience bounds a hang. A first build downloads Maven's plugins too.
const patience = 15 * time.Minute

// Require skips the test unless slow tests run, and Maven and a JDK are installed.
func Require(tb testing.TB) {
	tb.Helper()
	level.Server(tb, "Java")
	for _, name := range []string{"java", "javac", "mvn"} {
		if _, err := exec.LookPath(name); err != nil {
			need.Missing(tb, "java", err)
		}
	}
}

// A Command is a program to run in a folder. Env adds to the environment.
type Command struct {
	Dir, Stdin string
	Env        []string
}

// Run runs a program and returns its standard output. An error shows all its output.
func (c Command) Run(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, name, args...) //nolint:gosec // the test names the program
	cmd.Dir = c.Dir
	cmd.Stdin = strings.NewReader(c.Stdin)
	cmd.Stderr = &stderr
	// The locale decides how Java reads arguments and writes text. The options make it start fast.
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8",
		"JAVA_TOOL_OPTIONS="+os.Getenv("JAVA_TOOL_OPTIONS")+" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData")
	cmd.Env = append(cmd.Env, c.Env...)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", name, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}
