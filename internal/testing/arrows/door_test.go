package arrows

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

// Only package engine looks up a store's optional interfaces. The suites do too, since they test and wrap stores.
func TestOneDoorToTheEngine(t *testing.T) {
	t.Parallel()
	exempt := []string{".git", "internal/engine", "internal/testing", "conformance", "test"}
	tree := os.DirFS(root)
	err := fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(exempt, path):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(tree, path)
		if strings.Contains(string(text), "dialect.As[") {
			t.Errorf("%s calls dialect.As: use engine.Of", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
