package outbox_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/long"
)

// The manual's programs compile. Among the slow tests they also pass vet, which first has to
// analyze every dependency.
func TestDocumentedProgramsCompile(t *testing.T) {
	for _, document := range []string{"README.md", "docs/consumers.md"} {
		t.Run(filepath.Base(document), func(t *testing.T) { compileProgram(t, document) })
	}
}

func compileProgram(t *testing.T, document string) {
	text, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```go\n(package main\n.*?)```").FindSubmatch(text)
	if block == nil {
		t.Fatalf("%s has no program", document)
	}
	// Stay inside the module so imports resolve. The go command ignores the _ prefix.
	dir, err := os.MkdirTemp(".", "_readme") //nolint:usetesting // see above
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	file := filepath.Join(dir, "main.go")
	if err := os.WriteFile(file, block[1], 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"list", "-export", file} // compiles without linking
	if long.Enabled() {
		t.Setenv("GOFLAGS", "") // with -race, vet would analyze every dependency again
		args = []string{"vet", file}
	}
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Errorf("go %s: %v\n%s", args[0], err, out)
	}
}
