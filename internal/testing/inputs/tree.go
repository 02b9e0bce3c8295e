package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file decides which files are inputs. A needless input only repeats a step, but a missing one would hide a
// failure. So every file is an input, except these:
//
//   - other packages' tests, unless the tests name the file, or search by a suffix alone;
//   - other Go code that the tests do not link, unless they do the same, use a pattern of Go files, or can build a program;
//   - pages outside the linked packages, unless the tests have the end of the page's name;
//   - the lists of steps, unless the tests name the folder .ci. The scripts hash a step's own command.
//
// Only strings in tests and their helpers count as names. The product reads nothing from its repository.

const module = "github.com/outbox-suite/outbox"

// A tree holds a repository's files by their paths.
type tree map[string]file

type file struct {
	text       []byte
	executable bool
}

// A reach is what some tests can see.
type reach struct {
	tested, linked map[string]bool // folders
	literals       map[string]bool // the strings in the tests and their helpers
}

// inputs returns the sorted inputs of the packages' tests.
func (t tree) inputs(packages []string) ([]string, error) {
	all := slices.Sorted(maps.Keys(t))
	r, err := t.reach(packages)
	if err != nil {
		return nil, err
	}
	if len(packages) == 0 {
		return all, nil
	}
	sources, pages := r.matches(sourceName), r.matches(pageEnding)
	builds := r.says("go", "make", "bash", "sh", "git", "docker") || r.mentions("Dockerfile") || r.mentions("*.go")
	// After a pattern, the suffix of tests only serves to leave them out.
	searches := r.says(".go") || r.says("_test.go") && !r.mentions("*.go")
	readsScripts := r.mentions(".ci")
	return slices.DeleteFunc(all, func(name string) bool {
		folder := path.Dir(name)
		switch {
		case slices.Contains(sources, path.Base(name)), searches && path.Ext(name) == ".go", strings.Contains(name, "testdata/"):
			return false
		case strings.HasSuffix(name, "_test.go"):
			return !r.tested[folder]
		case strings.HasSuffix(name, ".go"):
			return !r.linked[folder] && !builds
		case strings.HasSuffix(name, ".md"):
			return !r.encloses(folder) && !slices.ContainsFunc(pages, func(end string) bool { return strings.HasSuffix(name, end) })
		}
		return slices.Contains([]string{".ci/run", ".ci/long", ".ci/released-cpu.txt"}, name) && !readsScripts
	}), nil
}

// reach follows the imports of the packages and their tests. It ignores build constraints, and so may find more than Go.
func (t tree) reach(packages []string) (reach, error) {
	r := reach{map[string]bool{}, map[string]bool{}, map[string]bool{}}
	sources := map[string][]string{} // by folder
	for name := range t {
		if strings.HasSuffix(name, ".go") {
			sources[path.Dir(name)] = append(sources[path.Dir(name)], name)
		}
	}
	for _, pattern := range packages {
		root, deep := strings.CutSuffix(pattern, "/...")
		root = path.Clean(root)
		_, isModule := t[root+"/go.mod"]
		found := false
		for folder := range sources {
			if folder == root || (deep || isModule) && (root == "." || strings.HasPrefix(folder, root+"/")) {
				r.tested[folder], found = true, true
			}
		}
		if !found {
			return r, fmt.Errorf("%s has no Go files", pattern)
		}
	}
	for left := slices.Collect(maps.Keys(r.tested)); len(left) > 0; left = left[1:] {
		folder := left[0]
		if r.linked[folder] {
			continue
		}
		r.linked[folder] = true
		for _, name := range sources[folder] {
			isTest := strings.HasSuffix(name, "_test.go")
			if isTest && !r.tested[folder] {
				continue
			}
			imported, literals, err := parse(name, t[name].text)
			if err != nil {
				return r, err
			}
			left = append(left, imported...)
			if isTest || strings.HasPrefix(name, "internal/testing/") || strings.HasPrefix(name, "test/") {
				maps.Copy(r.literals, literals)
			}
		}
	}
	return r, nil
}

// parse returns the folders of the repository that a Go file imports, and its other strings.
func parse(name string, text []byte) (imported []string, literals map[string]bool, err error) {
	f, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, nil, err
	}
	literals = map[string]bool{}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec:
			if folder, ok := strings.CutPrefix(strings.Trim(n.Path.Value, `"`), module); ok {
				imported = append(imported, path.Clean("."+folder))
			}
			return false
		case *ast.BasicLit:
			if text, err := strconv.Unquote(n.Value); err == nil {
				literals[text] = true
			}
		}
		return true
	})
	return imported, literals, nil
}

var (
	sourceName = regexp.MustCompile(`\w+\.go\b`)
	// pageEnding matches the end of a page's name. A variable part, as in *.md or %s.md, precedes it.
	pageEnding = regexp.MustCompile(`(?:\b\w[\w-]+)?\.md\b`)
)

// matches returns the parts of the strings that match a pattern.
func (r reach) matches(pattern *regexp.Regexp) (found []string) {
	for literal := range r.literals {
		found = append(found, pattern.FindAllString(literal, -1)...)
	}
	return found
}

// says reports whether one of the words is a whole string.
func (r reach) says(words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return r.literals[word] })
}

// mentions reports whether a string contains text.
func (r reach) mentions(text string) bool {
	for literal := range r.literals {
		if strings.Contains(literal, text) {
			return true
		}
	}
	return false
}

// encloses reports whether a folder is in or below that of a linked package, which may embed its files. The root does not count.
func (r reach) encloses(folder string) bool {
	for ; folder != "."; folder = path.Dir(folder) {
		if r.linked[folder] {
			return true
		}
	}
	return false
}
