//go:build unix

package secret

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestSizeLimit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "full")
	if err := os.WriteFile(name, make([]byte, 1024), 0o600); err != nil {
		t.Fatal(err)
	}
	if data, err := ReadBytes(name, 1024); err != nil || len(data) != 1024 {
		t.Errorf("reading a file at the limit returned %d bytes, %v, want 1024 bytes", len(data), err)
	}
	if _, err := ReadBytes(name, 1023); err == nil {
		t.Error("reading a file above the limit succeeded, want an error")
	}
	if _, err := ReadFile("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 1024 KiB") {
		t.Errorf("reading an endless file returned %v, want an error about its size", err)
	}
}

func TestNamedPipe(t *testing.T) {
	defer func(d time.Duration) { patience = d }(patience)
	name := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	patience = time.Millisecond
	if _, err := ReadFile(name); err == nil || !strings.Contains(err.Error(), "did not end") {
		t.Fatalf("reading a pipe without a writer returned %v, want a timeout", err)
	}
	patience = time.Minute
	if err := os.WriteFile(name, []byte("late\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := ReadFile(name); text != "late" {
		t.Errorf("reading a pipe after a late writer returned %q, %v, want the writer's text", text, err)
	}
}
