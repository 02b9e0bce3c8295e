package api

import (
	"cmp"
	"fmt"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	private   = regexp.MustCompile(`(^|/)(internal|testdata|examples|cmd|peers|\.\w+)$`)
	qualified = regexp.MustCompile(regexp.QuoteMeta(module) + `[\w/]*\.\w+`)
)

// comparison follows a type's name in the promise that it works with == and as a map's key.
const comparison = " (comparison)"

// A surface is what programs can rely on in one version of the module.
type surface struct {
	promises map[string]string // a later version may only add entries
	targets  map[string]string // what each type name stands for
}

// brokenBy lists the promises that a later version does not keep.
func (s *surface) brokenBy(now *surface) (broken []string) {
	// Users can name an internal type only by its alias, so the type may move.
	moved := map[string]string{}
	for name, target := range s.targets {
		if strings.HasPrefix(target, module+"/internal/") {
			moved[target] = now.targets[name]
		}
	}
	resolve := func(text string) string {
		return qualified.ReplaceAllStringFunc(text, func(name string) string {
			return cmp.Or(moved[name], now.targets[name], name)
		})
	}
	for name, was := range s.promises {
		is, ok := now.promises[name]
		if !ok {
			broken = append(broken, fmt.Sprintf("%s is gone, want %s", name, was))
		} else if is != was && resolve(is) != resolve(was) {
			broken = append(broken, fmt.Sprintf("%s is %s, want %s", name, is, was))
		}
	}
	slices.Sort(broken)
	return broken
}

// describe returns the surface of the public packages in files.
func describe(t *testing.T, files fs.FS, others types.Importer) *surface {
	t.Helper()
	source := &tree{files, others, map[string]*types.Package{}}
	s := &surface{map[string]string{}, map[string]string{}}
	err := fs.WalkDir(files, ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if private.MatchString(dir) {
			return fs.SkipDir
		}
		p, err := source.Import(path.Join(module, dir))
		if err != nil {
			return err
		}
		s.addPackage(p)
		return nil
	})
	if err != nil || len(s.promises) == 0 {
		t.Fatalf("found %d exported names (error %v), want at least one", len(s.promises), err)
	}
	return s
}

func exported(p *types.Package) (objects []types.Object) {
	for _, name := range p.Scope().Names() {
		if token.IsExported(name) {
			objects = append(objects, p.Scope().Lookup(name))
		}
	}
	return objects
}

func (s *surface) addPackage(p *types.Package) {
	for _, object := range exported(p) {
		name := p.Path() + "." + object.Name()
		typ := types.Unalias(object.Type())
		s.promises[name] = fmt.Sprintf("%T %v", object, typ)
		switch object := object.(type) {
		case *types.Const:
			s.promises[name+" (value)"] = object.Val().ExactString()
		case *types.TypeName:
			s.addType(name, typ)
			s.addMethods(p, name, typ)
			s.addMethods(p, "*"+name, types.NewPointer(typ))
		}
	}
}

func (s *surface) addType(name string, typ types.Type) {
	s.targets[name] = typ.String()
	if types.Comparable(instance(typ)) {
		s.promises[name+comparison] = "a comparable type"
	}
	switch under := typ.Underlying().(type) {
	case *types.Struct:
		s.addFields(name, typ, under)
	case *types.Interface: // a new method would break its implementations
		s.promises[name+" (methods)"] = fmt.Sprint(under.NumMethods())
		if !under.IsMethodSet() {
			s.promises[name+" (underlying type)"] = under.String()
		}
	default:
		s.promises[name+" (underlying type)"] = under.String()
	}
}

// instance gives a generic type comparable arguments. It returns any other type as it is.
func instance(typ types.Type) types.Type {
	named, ok := typ.(*types.Named)
	if !ok || named.TypeParams().Len() == named.TypeArgs().Len() {
		return typ
	}
	arguments := slices.Repeat([]types.Type{types.Typ[types.Int]}, named.TypeParams().Len())
	typ, _ = types.Instantiate(nil, named, arguments, false) // only validation can fail
	return typ
}

// addMethods adds a type's exported methods. The others matter if they make it implement an interface of p.
func (s *surface) addMethods(p *types.Package, name string, typ types.Type) {
	for m := range types.NewMethodSet(typ).Methods() {
		if m.Obj().Exported() {
			s.promises[name+"."+m.Obj().Name()] = m.Type().String()
		}
	}
	for _, object := range exported(p) {
		_, isType := object.(*types.TypeName)
		wanted, isInterface := object.Type().Underlying().(*types.Interface)
		if isType && isInterface && types.Implements(typ, wanted) {
			s.promises[name+" (as "+object.Name()+")"] = "an implementation"
		}
	}
}

// addFields adds the exported fields that a selector reaches from outer. Inner is outer's struct, or one that it embeds.
func (s *surface) addFields(name string, outer types.Type, inner *types.Struct, above ...*types.Struct) {
	if slices.Contains(above, inner) {
		return
	}
	for i := range inner.NumFields() {
		f := inner.Field(i)
		if embedded, ok := structOf(f.Type()); ok && f.Embedded() {
			s.addFields(name, outer, embedded, append(above, inner)...)
		}
		selected, _, _ := types.LookupFieldOrMethod(outer, true, nil, f.Name())
		if selected != f { // it is unexported, hidden or ambiguous
			continue
		}
		field := name + "." + f.Name()
		s.promises[field] = f.Type().String()
		tagged, _, _ := strings.Cut(reflect.StructTag(inner.Tag(i)).Get("json"), ",")
		s.promises[field+" (JSON name)"] = cmp.Or(tagged, f.Name())
		if len(above) == 0 {
			s.promises[field+" (key in a literal)"] = "a field of the struct itself"
		}
	}
}

// structOf returns the struct that typ is or points to.
func structOf(typ types.Type) (*types.Struct, bool) {
	if pointer, ok := typ.Underlying().(*types.Pointer); ok {
		typ = pointer.Elem()
	}
	under, ok := typ.Underlying().(*types.Struct)
	return under, ok
}
