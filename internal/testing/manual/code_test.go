package manual_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
)

// goFrom names the files that a page quotes, by patterns from the top of the repository.
var goFrom = regexp.MustCompile(`<!-- Go from: (.*) -->`)

// If a page names its sources, each paragraph of its Go is quoted from them.
func TestPagesQuoteTestedCode(t *testing.T) {
	inDocs(t)
	for _, page := range append(files(t, ".", ".md"), "../README.md") {
		from := goFrom.FindStringSubmatch(document(t, page))
		if from == nil {
			continue
		}
		patterns := strings.Fields(from[1])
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

// A broker's page cannot escape TestPagesQuoteTestedCode.
func TestBrokerPagesNameTheirSources(t *testing.T) {
	inDocs(t)
	for _, page := range files(t, "deliver/brokers", ".md") {
		if !goFrom.MatchString(document(t, page)) {
			t.Errorf("%s does not name the compiled files that it quotes", page)
		}
	}
}

// sources returns the text of all files that match the patterns.
func sources(t *testing.T, patterns []string) string {
	t.Helper()
	var text strings.Builder
	for _, pattern := range patterns {
		files, err := filepath.Glob("../" + pattern)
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

// An overlay puts the programs inside the module, so that one go command resolves their imports.
func TestDocumentedProgramsCompile(t *testing.T) {
	args := []string{"list", "-export", "-overlay", filepath.Join(t.TempDir(), "overlay.json")} // compiles without linking
	replace := make(map[string]string)
	for name, file := range programs(t) {
		args, replace[name+"/main.go"] = append(args, "./"+name), file
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	succeed(t, err)
	succeed(t, os.WriteFile(args[3], overlay, 0o600))
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Errorf("go list: %v\n%s", err, out)
	}
}

func TestDocumentedProgramsPassVet(t *testing.T) {
	level.Long(t, "analyzes every dependency")
	t.Setenv("GOFLAGS", "") // with -race, vet would analyze every dependency again
	for name, file := range programs(t) {
		if out, err := exec.CommandContext(t.Context(), "go", "vet", file).CombinedOutput(); err != nil {
			t.Errorf("%s: go vet: %v\n%s", name, err, out)
		}
	}
}

// programs writes each of the manual's programs to a file. It returns the files by a name, which is the page's with a number.
func programs(t *testing.T) map[string]string {
	inDocs(t)
	written := make(map[string]string)
	for _, page := range files(t, ".", ".md") {
		for i, code := range blocks(document(t, page), "go") {
			if isProgram(code) {
				file := filepath.Join(t.TempDir(), "main.go")
				succeed(t, os.WriteFile(file, []byte(code), 0o600))
				written[fmt.Sprint(filepath.ToSlash(page), "-", i+1)] = file
			}
		}
	}
	if len(written) == 0 {
		t.Error("the manual has no program")
	}
	return written
}
