package docs_test

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// TestManualIsShort limits the total number of words in the README and the pages. It counts words as wc -w does.
func TestManualIsShort(t *testing.T) {
	const limit = 30_000
	words := len(strings.Fields(document(t, "../README.md")))
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			words += len(strings.Fields(document(t, path)))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if words >= limit {
		t.Errorf("the manual has %d words, want fewer than %d: say each thing once, and link to it", words, limit)
	}
}
