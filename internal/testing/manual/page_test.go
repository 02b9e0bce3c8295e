package manual_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

// inDocs runs the test in the folder docs, so a page has the path that the manual's index gives it.
// If TestMain changed the folder, Go's test cache would miss edits of the pages.
func inDocs(t *testing.T) {
	t.Helper()
	t.Chdir("../../../docs")
}

// document returns a file's text.
func document(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// section returns the text between a heading and the next one.
func section(t *testing.T, text, heading string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, "\n## "+heading+"\n")
	if !found {
		t.Fatalf("there is no section %s", heading)
	}
	rest, _, _ = strings.Cut(rest, "\n## ")
	return rest
}

// blocks returns the code blocks of a language.
func blocks(text, language string) []string {
	var all []string
	for _, m := range regexp.MustCompile("(?s)\n```"+language+"\n(.*?)\n```").FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}
