package api

import (
	"archive/zip"
	"bytes"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// released returns the Go files of a commit, without its tests.
func released(t *testing.T, commit string) fs.FS {
	t.Helper()
	archive, err := exec.CommandContext(t.Context(), "git", "-C", root, "archive", "--format=zip", "-0", commit, "*.go", ":!*_test.go").Output()
	if err != nil {
		end := t.Skipf
		if strings.Contains(os.Getenv("OUTBOX_REQUIRE"), "history") {
			end = t.Fatalf
		}
		end("the commit is missing (%v): use a full clone, or run `git fetch --unshallow`", err)
	}
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// compiled returns an importer for the packages of other modules, in today's versions.
func compiled(t *testing.T) types.Importer {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-f={{.ImportPath}} {{.Export}}", module+"/...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[name] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(name string) (io.ReadCloser, error) { return os.Open(files[name]) })
}

// A tree imports the module's packages from one version of its source.
type tree struct {
	files  fs.FS
	others types.Importer
	loaded map[string]*types.Package
}

func (tr *tree) Import(name string) (*types.Package, error) {
	dir, ours := strings.CutPrefix(name, module)
	if !ours {
		return tr.others.Import(name)
	}
	if p := tr.loaded[name]; p != nil {
		return p, nil
	}
	platform, positions := build.Default, token.NewFileSet()
	platform.JoinPath, platform.OpenFile = path.Join, func(name string) (io.ReadCloser, error) { return tr.files.Open(name) }
	names, _ := fs.Glob(tr.files, path.Join(".", dir, "*.go")) // the pattern is valid
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		if ok, _ := platform.MatchFile(path.Split(name)); !ok {
			continue
		}
		text, err := fs.ReadFile(tr.files, name)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(positions, name, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, dropParameterNames)
		files = append(files, file)
	}
	// A release may import packages that no longer exist. If that matters, the test reports a changed type.
	checker := types.Config{Importer: tr, IgnoreFuncBodies: true, Error: func(error) {}}
	tr.loaded[name], _ = checker.Check(name, positions, files, nil)
	return tr.loaded[name], nil
}

func dropParameterNames(n ast.Node) bool {
	if _, isBody := n.(*ast.BlockStmt); isBody {
		return false
	}
	if f, ok := n.(*ast.FuncType); ok {
		for _, list := range []*ast.FieldList{f.Params, f.Results} {
			if list == nil {
				continue
			}
			var bare []*ast.Field
			for _, field := range list.List {
				bare = append(bare, slices.Repeat([]*ast.Field{{Type: field.Type}}, max(1, len(field.Names)))...)
			}
			list.List = bare
		}
	}
	return true
}
