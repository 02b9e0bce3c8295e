// Package peek lets tests list a store's statements, and reach unexported fields from outside
// their package.
package peek

import (
	"database/sql"
	"fmt"
	"reflect"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Field returns a pointer to a field of the struct that p points to. A path such as "a.b" names
// a nested field. Field panics if there is no such field of type T.
func Field[T any](p any, path string) *T {
	v := reflect.ValueOf(p).Elem()
	for name := range strings.SplitSeq(path, ".") {
		v = v.FieldByName(name)
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface().(*T)
}

// Load returns the value behind an atomic.Pointer, which is a field of the struct that p points to.
func Load(p any, field string) reflect.Value {
	v := reflect.ValueOf(p).Elem().FieldByName(field)
	load := reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).MethodByName("Load")
	return load.Call(nil)[0].Elem()
}

// Statement returns a statement of a store by its name in the golden file. Every store keeps its
// statements in a struct named sql.
func Statement(s dialect.Store, name string) string { return *Field[string](s, "sql."+name) }

// Step returns the statements of one step of the schema, counted from 1.
func Step(s dialect.Store, version int) []string {
	return sqlstore.Statements(s.Steps()[version-1].SQL, func(text string) string { return text })
}

// A Listing builds the text of a golden file.
type Listing struct{ strings.Builder }

// List returns a listing that begins with the steps of a store's schema.
func List(s dialect.Store) *Listing {
	l := new(Listing)
	for _, step := range s.Steps() {
		l.Add(fmt.Sprintf("step %d: %s", step.Version, step.Name), step.SQL)
	}
	return l
}

// Add adds a statement under its name.
func (l *Listing) Add(name, text string) {
	_, _ = fmt.Fprintf(l, "-- %s --\n%s\n\n", name, strings.TrimSpace(text))
}

// EveryCondition returns a filter that has every condition, with the given number of ids.
func EveryCondition(ids int) dialect.Filter {
	return dialect.Filter{
		IDs: make([][16]byte, ids), Key: sql.Null[string]{V: "k", Valid: true}, Topic: "t", Type: "t", States: []string{dialect.Dead}, Outcome: dialect.Published,
	}
}
