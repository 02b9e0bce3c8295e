package manual_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The list of packages names every folder of Go code at the top level.
func TestArchitectureListsPackages(t *testing.T) {
	inDocs(t)
	page, err := os.ReadFile("internals/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	list, _, _ := strings.Cut(string(page), "## Tables and states")
	files, _ := filepath.Glob("../*/*.go") // the pattern is valid
	for _, file := range files {
		if folder := filepath.ToSlash(filepath.Dir(file)); !strings.Contains(list, "](../"+folder+")") {
			t.Fatalf("the list of packages lacks %s", folder)
		}
	}
}
