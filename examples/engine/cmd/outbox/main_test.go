package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommand(t *testing.T) {
	folder := t.TempDir()
	program := filepath.Join(folder, "outbox.exe") // Windows needs the ending
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for _, step := range []struct{ args, stdin, want string }{
		{args: "version", want: "outbox v0.0.0 "}, // as in go.mod
		{args: "help", want: "example:path/to/file.db"},
		{args: "schema --engine example", want: "CREATE TABLE"},
		{args: "migrate"},
		{args: "enqueue", stdin: `{"topic":"orders","type":"order.placed","data":{}}`},
		{args: "status --json", want: `"ready": 1`},
		{args: "relay --publish stdout: --until-empty", want: "order.placed"},
		{args: "status --json", want: `"ready": 0`},
		{args: "status", want: "prefix outbox"},
		// These two start the program again, as relays.
		{args: "conformance --short --scenario ^Relay/KilledRelayIsTakenOver$", want: "1 passed, 0 failed, 0 skipped"},
		{args: "bench --scale tiny --rounds 1 --only ^relays$", want: "each a process"},
	} {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields(step.args)...)
		cmd.Env = append(os.Environ(), "OUTBOX_DSN=example:"+filepath.Join(folder, "orders.db"))
		cmd.Stdin = strings.NewReader(step.stdin)
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), step.want) {
			t.Fatalf("outbox %s: error %v, want %q in:\n%s", step.args, err, step.want, out)
		}
	}
}
