package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/long"
)

// Each paragraph of Go on these pages is quoted from code that is compiled and tested.
func TestPagesQuoteTestedCode(t *testing.T) {
	for page, patterns := range map[string][]string{
		"../README.md":  {"../examples/quickstart/main.go"},
		"produce/producing.md":  {"../examples/producer/*.go"},
		"produce/embedding.md":  {"embedding_test.go", "../examples/embedding/orders.go", "../examples/embedding/pools.go"},
		"deliver/middleware.md": {"../relay/example_wrap_test.go", "../receive/wrap_test.go"},
		"consume/handlers.md":   {"../examples/handlers/*.go"},
		"operate/kubernetes.md": {"../examples/handlers/ready.go"},
		"produce/codecs.md":     {"../examples/codecs/*.go"},
	} {
		tested := oneLine(sources(t, patterns))
		quotes := slices.DeleteFunc(blocks(document(t, page), "go"), isProgram)
		if len(quotes) == 0 {
			t.Errorf("%s has no code", page)
		}
		for paragraph := range strings.SplitSeq(strings.Join(quotes, "\n\n"), "\n\n") {
			if !strings.Contains(tested, oneLine(paragraph)) {
				t.Errorf("%s has code that is not in %v:\n%s", page, patterns, paragraph)
			}
		}
	}
}

// sources returns the text of all files that match the patterns.
func sources(t *testing.T, patterns []string) string {
	t.Helper()
	var text strings.Builder
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text.WriteString(document(t, file))
		}
	}
	return text.String()
}

func oneLine(code string) string { return strings.Join(strings.Fields(code), " ") }

func isProgram(code string) bool { return strings.HasPrefix(code, "package main\n") }

// The manual's programs compile. Among the slow tests they also pass vet, which first has to
// analyze every dependency.
func TestDocumentedProgramsCompile(t *testing.T) {
	for _, page := range []string{"produce/producing.md", "consume/consumers.md"} {
		t.Run(page, func(t *testing.T) { compileProgram(t, page) })
	}
}

func compileProgram(t *testing.T, page string) {
	all := blocks(document(t, page), "go")
	program := slices.IndexFunc(all, isProgram)
	if program < 0 {
		t.Fatalf("%s has no program", page)
	}
	// Stay inside the module so imports resolve. The go command ignores the _ prefix.
	dir, err := os.MkdirTemp(".", "_program") //nolint:usetesting // see above
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	file := filepath.Join(dir, "main.go")
	if err := os.WriteFile(file, []byte(all[program]), 0o600); err != nil {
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
