// Package api holds the test that programs written for a release still compile and mean the same.
//
// It does not use apidiff, which reports a change when a type moves to another package and leaves an alias behind.
package api

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/outbox-suite/outbox/internal/testing/releases"
)

const module, root = "github.com/outbox-suite/outbox", "../../.."

// exception is the one promise that a release has broken. Keeping it now would remove the fields that broke it.
const exception = module + "/shop.Status" + comparison

func TestReleasedNamesStay(t *testing.T) {
	others := compiled(t)
	now := describe(t, os.DirFS(root), others)
	for _, release := range releases.All() {
		t.Run(release.Commit[:7], func(t *testing.T) {
			old := describe(t, released(t, release.Commit), others)
			delete(old.promises, exception)
			for _, broken := range old.brokenBy(now) {
				t.Error(broken)
			}
		})
	}
}

func TestFindsBreaks(t *testing.T) {
	const sealed = "type I interface{ is() }; type T int; "
	for _, c := range []struct{ name, old, now, want string }{
		{"new field", "type T struct{ A int }", "type T struct{ B, A int }", ""},
		{"becomes comparable", "type T struct{ a []int }", "type T struct{}", ""},
		{"renamed parameter", "func F(a int)", "func F(b int)", ""},
		{"alias stays behind", "type T int; func F(T)", "type U int; type T = U; func F(U)", ""},
		{"embeds itself", "type T struct{ *T }", "type T struct{ *T }", ""},
		{"omitted if empty", "type T struct{ A int }", "type T struct{ A int `json:\",omitempty\"` }", ""},

		{"removed", "func F(); func G()", "func G()", "F is gone"},
		{"variadic", "func F()", "func F(...int)", "F is"},
		{"slice field", "type T struct{}", "type T struct{ A []int }", "T" + comparison},
		{"hidden func field", "type T struct{}", "type T struct{ f func() }", "T" + comparison},
		{"nested map", "type T [1]u; type u struct{}", "type T [1]u; type u struct{ m map[int]int }", "T" + comparison},
		{"generic", "type T[P any] struct{ p P }", "type T[P any] struct{ p []P }", "T" + comparison},
		{"constant", "const ( A = iota; B )", "const ( A = iota; C; B )", "B (value)"},
		{"JSON name", "type T struct{ A int }", "type T struct{ A int `json:\"a\"` }", "T.A (JSON name)"},
		{"field moves down", "type T struct{ A int }", "type T struct{ U }; type U struct{ A int }", "T.A (key in a literal)"},
		{"field behind a pointer", "type T struct{ *u }; type u struct{ A int }", "type T struct{ *u }; type u struct{}", "T.A is gone"},
		{"ambiguous field", "type T struct{ u }; type u struct{ A int }", "type T struct{ u; v }; type u struct{ A int }; type v u", "T.A is gone"},
		{"pointer receiver", "type T int; func (T) M()", "type T int; func (*T) M()", "T.M is gone"},
		{"larger interface", "type I interface{ M() }", "type I interface{ M(); n() }", "I (methods)"},
		{"leaves an interface", sealed + "func (T) is()", sealed + "func (*T) is()", "T (as I)"},
		{"narrower constraint", "type T[P any] int", "type T[P comparable] int", "T is"},
		{"narrower union", "type I interface{ int | uint }", "type I interface{ int }", "I (underlying type)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			parse := func(source string) *surface {
				return describe(t, fstest.MapFS{"p.go": {Data: []byte("package p; " + source)}}, nil)
			}
			got := strings.Join(parse(c.old).brokenBy(parse(c.now)), "\n")
			if c.want == "" && got != "" || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
