package schemaglob

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
)

func TestNarrower(t *testing.T) {
	for _, c := range [][2]string{
		{"tenant_eu_*", "tenant_*"},
		{"tenant_?", "tenant_*"},
		{"tenant_*_eu", "*_eu"},
		{"t[1-3]", "t?"},
		{"t[2-3]*", "t[1-4]*"},
		{"t[^a-c]", "t[^b]"},
		{`t\*`, "t*"},
		{"ü?", "ü*"},
		{"a/b*", "a*"},
	} {
		if !Narrower(c[0], c[1]) || Narrower(c[1], c[0]) {
			t.Errorf("want %s to be narrower than %s, and not the reverse", c[0], c[1])
		}
	}
	for _, c := range [][2]string{{"tenant_*", "*_eu"}, {"a*", "b*"}, {"t*?", "t?*"}, {"t[1-3]", "t[2-4]"}} {
		if Narrower(c[0], c[1]) || Narrower(c[1], c[0]) {
			t.Errorf("Narrower is true for the patterns %v, want false in both directions", c)
		}
	}
	hard := "*a" + strings.Repeat("?", 30)
	if _, err := Example([]string{hard}, []string{"*" + hard}); !errors.Is(err, ErrTooComplex) {
		t.Errorf("Example returned %v for an exponential search, want ErrTooComplex", err)
	}
}

// Example must agree with trying all short names.
func TestExample(t *testing.T) {
	random := level.Rand(t)
	names := []string{"a", "b", "c"}
	for i := 0; len(names[i]) < 5; i++ {
		names = append(names, names[i]+"a", names[i]+"b", names[i]+"c")
	}
	tokens := []string{"a", "b", "*", "?", "[ab]", "[^a]"}
	for range 500 {
		var p [3]string
		for i := range p {
			for range 1 + random.IntN(3) {
				p[i] += tokens[random.IntN(len(tokens))]
			}
		}
		fits := func(name string) bool { return match(p[0], name) && match(p[1], name) && !match(p[2], name) }
		name, err := Example(p[:2], p[2:])
		if err != nil || name != "" && !fits(name) || name == "" && slices.ContainsFunc(names, fits) {
			t.Fatalf("Example for %q returned %q, %v, want a name that fits if there is one", p, name, err)
		}
	}
}
