package manual_test

import (
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// TestMain runs the tests in the folder docs, so a page has the path that the manual's index gives it.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../../docs"); err != nil {
		log.Fatal(err)
	}
	os.Exit(optin.Main(m))
}

// document returns a file's text. It opens the absolute path, because the test cache does not know
// that TestMain has changed the folder, and would miss an edit of the file.
func document(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(name)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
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
