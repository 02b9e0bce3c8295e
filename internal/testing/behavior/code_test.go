//go:build unix

package behavior

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/outbox-suite/outbox"

var (
	goBlock = regexp.MustCompile("(?s)\n```go\n(.*?)\n```")
	// goFrom names the files that a page quotes, by patterns from the top of the repository.
	goFrom = regexp.MustCompile(`<!-- Go from: (.*) -->`)
	// private matches the path of a package that no user's program imports.
	private = regexp.MustCompile(`(^|/)(internal|examples|test|testdata|integration|bench|cmd)(/|$)`)
)

// unnamedSources holds the patterns for pages that quote Go without naming its files.
var unnamedSources = map[string]string{"tutorial.md": "examples/tutorial/*/main.go"}

// frames holds a program for each page that has a block of Go, but quotes no file. %s stands for the block.
var frames = map[string]string{"recovery.md": `package main

import (
	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
)

func _(cfg *consumer.Config, orders *outbox.Outbox) {
%s
}
`}

// testCode checks the types of the Go in the release's manual against the working tree's packages. A complete program
// must have no error. A quote is checked in the package that it comes from, and only the quoted lines count.
//
// Libraries that the main module lacks, such as GORM, stay unknown. The checker then skips the values of their types.
func testCode(t *testing.T, both versions) {
	m := &manualCode{t: t, positions: token.NewFileSet(), packages: make(map[string][]*ast.File), promised: make(map[string]bool)}
	for _, page := range pages(t, both.released.source) {
		m.add(both.released.source, page)
	}
	imports := m.importer(both.tree.source)
	broken := make(map[string]error)
	for _, name := range slices.Sorted(maps.Keys(m.packages)) {
		config := types.Config{Importer: imports, Error: func(err error) {
			e, _ := errors.AsType[types.Error](err)
			at := m.positions.Position(e.Pos)
			unknown := strings.HasPrefix(e.Msg, "could not import") && strings.Contains(e.Msg, errUnknown.Error())
			if line := fmt.Sprint(at.Filename, ":", at.Line); m.promised[line] && !unknown {
				broken[line] = err
			}
		}}
		_, _ = config.Check(name, m.positions, m.packages[name], nil) // Error has got each error
	}
	for _, line := range withoutChanges(t, slices.Sorted(maps.Keys(broken))) {
		t.Errorf("the manual of %s no longer compiles: %v", both.released.name, broken[line])
	}
	t.Logf("checked %d lines in %d packages", len(m.promised), len(m.packages))
	if len(m.promised) == 0 {
		t.Error("the manual has no Go")
	}
}

// manualCode holds a manual's programs, and the packages that it quotes.
type manualCode struct {
	t         *testing.T
	positions *token.FileSet
	packages  map[string][]*ast.File
	promised  map[string]bool // by FILE:LINE
}

// add adds the Go of one page.
func (m *manualCode) add(source, page string) {
	text := read(m.t, page)
	quoted := make(map[string]bool)
	for i, block := range goBlock.FindAllStringSubmatch(text, -1) {
		code := fmt.Sprintf(cmp.Or(frames[filepath.Base(page)], "%s"), block[1])
		if strings.HasPrefix(code, "package main\n") {
			name := fmt.Sprint(strings.TrimPrefix(page, source+"/"), "#", i+1)
			m.packages[name] = []*ast.File{m.parse(name, code)}
			m.promise(name, code, func(string) bool { return true })
			continue
		}
		for line := range strings.Lines(block[1]) {
			quoted[oneLine(line)] = true
		}
	}
	if len(quoted) == 0 {
		return
	}
	patterns := unnamedSources[filepath.Base(page)]
	if from := goFrom.FindStringSubmatch(text); from != nil {
		patterns = from[1]
	}
	if patterns == "" {
		m.t.Errorf("%s does not name the files that it quotes: add it to unnamedSources or frames", page)
	}
	for pattern := range strings.FieldsSeq(patterns) {
		for _, file := range glob(m.t, filepath.Join(source, pattern)) {
			m.promise(strings.TrimPrefix(file, source+"/"), read(m.t, file), func(line string) bool { return quoted[oneLine(line)] })
			m.addPackage(source, file)
		}
	}
}

// promise records the lines of a file that the manual shows.
func (m *manualCode) promise(name, code string, shown func(line string) bool) {
	for i, line := range strings.Split(code, "\n") {
		if oneLine(line) != "" && shown(line) {
			m.promised[fmt.Sprint(name, ":", i+1)] = true
		}
	}
}

// addPackage adds the package that a file belongs to, with its tests.
func (m *manualCode) addPackage(source, file string) {
	clause := m.parse(file, read(m.t, file)).Name.Name
	name := filepath.Dir(file) + " " + clause
	if m.packages[name] != nil {
		return
	}
	for _, sibling := range glob(m.t, filepath.Join(filepath.Dir(file), "*.go")) {
		if f := m.parse(strings.TrimPrefix(sibling, source+"/"), read(m.t, sibling)); f.Name.Name == clause {
			m.packages[name] = append(m.packages[name], f)
		}
	}
}

func (m *manualCode) parse(name, code string) *ast.File {
	f, err := parser.ParseFile(m.positions, name, code, parser.SkipObjectResolution)
	must(m.t, err)
	return f
}

var errUnknown = errors.New("not a package of the main module or its libraries")

// importer compiles the imported packages in the working tree, and returns an importer for them.
func (m *manualCode) importer(tree string) types.Importer {
	paths := make(map[string]bool)
	for _, files := range m.packages {
		for _, f := range files {
			for _, spec := range f.Imports {
				paths[strings.Trim(spec.Path.Value, `"`)] = true
			}
		}
	}
	list := append([]string{"list", "-e", "-export", "-f={{.ImportPath}} {{.Export}}"}, slices.Sorted(maps.Keys(paths))...)
	exports := make(map[string]string)
	for line := range strings.Lines(call{dir: tree, env: os.Environ()}.ok(m.t, "go", list...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	for path := range paths {
		if strings.HasPrefix(path, module) && !private.MatchString(path) && exports[path] == "" {
			m.t.Errorf("the package %s is gone, or does not compile", path)
		}
	}
	return importer.ForCompiler(m.positions, "gc", func(path string) (io.ReadCloser, error) {
		if exports[path] == "" {
			return nil, errUnknown
		}
		return os.Open(exports[path])
	})
}

var (
	codeSpan = regexp.MustCompile("`[^`\n]+`")
	// goName matches Name, pkg.Name, Type.Member and longer chains.
	goName = regexp.MustCompile(`\w+(\.\w+)*`)
)

// testNames checks that the working tree still declares each exported name that a sentence of the release's manual has.
func testNames(t *testing.T, both versions) {
	mentioned := make(map[string]bool)
	for _, page := range pages(t, both.released.source) {
		spans := strings.Join(codeSpan.FindAllString(read(t, page), -1), " ")
		for _, name := range goName.FindAllString(spans, -1) {
			parts := strings.Split(name, ".")
			for i, part := range parts {
				mentioned[part] = true
				mentioned[strings.Join(parts[max(0, i-1):i+1], ".")] = true
			}
		}
	}
	both.compare(t, func(v version) facts {
		found := facts{}
		for _, name := range exported(t, v.source) {
			if mentioned[name] {
				found[name] = "is declared"
			}
		}
		if len(found) == 0 {
			t.Errorf("%s declares no name of the manual", v.name)
		}
		return found
	})
}

// exported returns the exported names of the public packages, each alone and after its package or type.
func exported(t *testing.T, source string) (names []string) {
	t.Helper()
	add := func(owner string, idents ...*ast.Ident) {
		for _, id := range idents {
			if id.IsExported() {
				names = append(names, id.Name, owner+"."+id.Name)
			}
		}
	}
	for _, path := range filesBelow(t, source, ".go") {
		if private.MatchString(strings.TrimPrefix(path, source)) || strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		must(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				owner := file.Name.Name
				if n.Recv != nil {
					owner = goName.FindString(types.ExprString(n.Recv.List[0].Type))
				}
				add(owner, n.Name)
			case *ast.ValueSpec:
				add(file.Name.Name, n.Names...)
			case *ast.TypeSpec:
				add(file.Name.Name, n.Name)
				for _, member := range members(n) {
					add(n.Name.Name, member.Names...)
				}
			default:
				return true
			}
			return false
		})
	}
	return names
}

// members returns the fields or methods of an exported struct or interface.
func members(spec *ast.TypeSpec) []*ast.Field {
	if spec.Name.IsExported() {
		switch t := spec.Type.(type) {
		case *ast.StructType:
			return t.Fields.List
		case *ast.InterfaceType:
			return t.Methods.List
		}
	}
	return nil
}

func oneLine(code string) string { return strings.Join(strings.Fields(code), " ") }

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// glob returns the files that match. There must be one.
func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s (error: %v)", pattern, err)
	}
	return files
}
