// Package ciscript finds the scripts in .ci that download and run a server.
package ciscript

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// New returns a function that returns the path of the named script. Its first call runs the
// script with the argument that downloads the server.
func New(name, download string) func(testing.TB) string {
	get := sync.OnceValues(func() (string, error) {
		root, err := exec.CommandContext(context.Background(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/outbox-suite/outbox").Output()
		if err != nil {
			return "", err
		}
		path := filepath.Join(strings.TrimSpace(string(root)), ".ci", name, name)
		if out, err := exec.CommandContext(context.Background(), path, download).CombinedOutput(); err != nil { //nolint:gosec // our script
			return "", fmt.Errorf("get %s: %w\n%s", name, err, out)
		}
		return path, nil
	})
	return func(tb testing.TB) string {
		tb.Helper()
		path, err := get()
		if err != nil {
			tb.Fatal(err)
		}
		return path
	}
}
