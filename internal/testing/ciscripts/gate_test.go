package ciscripts_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestGateNamesNoTests(t *testing.T) {
	choice := regexp.MustCompile(`\B--?(test\.)?(run|skip)\b|\bTest[A-Z(]`)
	for _, file := range []string{".ci/run", ".ci/tests.sh", ".ci/goflags"} {
		script, err := os.ReadFile("../../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(script)) {
			text := strings.ReplaceAll(line, ".TestGoFiles", "") // a field of go list, not a test
			if choice.MatchString(text) {
				t.Errorf("%s chooses tests by name; mark them with package level instead:\n%s", file, line)
			}
		}
	}
}

// A package's tests of the gate run only if a step names the package.
func TestGateRunsEveryMarkedPackage(t *testing.T) {
	root := os.DirFS("../../..")
	var named []string
	for _, file := range []string{".ci/run", ".ci/tests.sh"} {
		script, err := fs.ReadFile(root, file)
		if err != nil {
			t.Fatal(err)
		}
		named = append(named, regexp.MustCompile(`\./\w[\w/]*`).FindAllString(string(script), -1)...)
	}
	err := fs.WalkDir(root, ".", func(file string, _ fs.DirEntry, err error) error {
		folder := path.Dir(file)
		if err != nil || !strings.HasSuffix(file, "_test.go") || folder == "." || folder == "internal/testing/level" {
			return err
		}
		source, err := fs.ReadFile(root, file)
		if marked.Match(source) && !slices.Contains(named, "./"+folder) && !slices.Contains(named, "./"+folder+"/") {
			t.Errorf("%s has a test of the gate, but no step of .ci/run names ./%s; add the package, or use level.Long", file, folder)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var marked = regexp.MustCompile(`(?m)^\s*level\.Gate\(`)
