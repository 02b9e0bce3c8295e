// Package peek lets tests outside an engine's package reach the unexported parts of its store.
package peek

import (
	"reflect"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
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

// Statement returns a statement of a store by its name in the golden file. Every store keeps its
// statements in a struct named sql.
func Statement(s dialect.Store, name string) string { return *Field[string](s, "sql."+name) }

// Step returns the statements of one step of the schema, counted from 1.
func Step(s dialect.Store, version int) []string {
	return sqlstore.Statements(s.Steps()[version-1].SQL, func(text string) string { return text })
}
