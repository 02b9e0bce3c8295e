// Package api holds the test that programs written for a release still compile.
//
// It does not use apidiff, which reports a change when a type moves to another package and leaves an alias behind.
package api

import (
	"archive/zip"
	"bytes"
	"fmt"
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
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/releases"
)

const module, root = "github.com/outbox-suite/outbox", "../../.."

var (
	private   = regexp.MustCompile(`(^|/)(internal|testdata|examples|cmd|peers|\.\w+)$`)
	qualified = regexp.MustCompile(regexp.QuoteMeta(module) + `[\w/]*\.\w+`)
)

func TestReleasedNamesStay(t *testing.T) {
	others := compiled(t)
	now := &tree{os.DirFS(root), others, map[string]*types.Package{}}
	for _, release := range releases.All() {
		t.Run(release.Commit[:7], func(t *testing.T) {
			old := &tree{released(t, release.Commit), others, map[string]*types.Package{}}
			want, got := map[string]string{}, map[string]string{}
			oldAliases, aliases := map[string]string{}, map[string]string{}
			err := fs.WalkDir(old.files, ".", func(dir string, entry fs.DirEntry, err error) error {
				if err != nil || !entry.IsDir() {
					return err
				}
				if private.MatchString(dir) {
					return fs.SkipDir
				}
				old.describe(t, dir, want, oldAliases)
				now.describe(t, dir, got, aliases)
				return nil
			})
			if err != nil || len(want) == 0 {
				t.Fatalf("found %d exported names in the release (error %v), want at least one", len(want), err)
			}
			// Users can name an internal type only by its alias, so the type may move.
			for name, target := range oldAliases {
				if strings.HasPrefix(target, module+"/internal/") {
					aliases[target] = aliases[name]
				}
			}
			resolve := func(text string) string {
				return qualified.ReplaceAllStringFunc(text, func(name string) string {
					if target, ok := aliases[name]; ok {
						return target
					}
					return name
				})
			}
			for name, was := range want {
				if is, ok := got[name]; !ok {
					t.Errorf("%s is gone, want %s", name, was)
				} else if resolve(is) != resolve(was) {
					t.Errorf("%s is %s, want %s", name, is, was)
				}
			}
		})
	}
}

// released returns the files of a commit.
func released(t *testing.T, commit string) fs.FS {
	t.Helper()
	archive, err := exec.CommandContext(t.Context(), "git", "-C", root, "archive", "--format=zip", "-0", commit).Output()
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
		if ok, _ := platform.MatchFile(path.Split(name)); !ok || strings.HasSuffix(name, "_test.go") {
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

// describe adds a package's exported names, fields and methods to api, each with its type. It
// also notes what each type name stands for.
func (tr *tree) describe(t *testing.T, dir string, api, aliases map[string]string) {
	t.Helper()
	p, err := tr.Import(path.Join(module, dir))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.DeleteFunc(p.Scope().Names(), func(name string) bool { return !token.IsExported(name) }) {
		object, name := p.Scope().Lookup(name), p.Path()+"."+name
		typ := types.Unalias(object.Type())
		api[name] = fmt.Sprintf("%T %v", object, typ)
		if _, ok := object.(*types.TypeName); !ok {
			continue
		}
		aliases[name] = typ.String()
		for prefix, receiver := range map[string]types.Type{"": typ, "*": types.NewPointer(typ)} {
			for m := range types.NewMethodSet(receiver).Methods() {
				if m.Obj().Exported() {
					api[prefix+name+"."+m.Obj().Name()] = m.Type().String()
				}
			}
		}
		switch under := typ.Underlying().(type) {
		case *types.Struct:
			addFields(api, name, under)
		case *types.Interface: // a new method would break its implementations
			api[name] += fmt.Sprintf(" with %d methods", under.NumMethods())
		default:
			api[name] += " of " + under.String()
		}
	}
}

// addFields adds a struct's exported fields to api, including those of embedded structs.
func addFields(api map[string]string, name string, s *types.Struct) {
	for f := range s.Fields() {
		if inner, ok := f.Type().Underlying().(*types.Struct); ok && f.Embedded() {
			addFields(api, name, inner)
		}
		if f.Exported() {
			api[name+"."+f.Name()] = f.Type().String()
		}
	}
}
