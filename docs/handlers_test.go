package docs_test

import (
	"regexp"
	"strings"
	"testing"
)

// Each piece of code on the page is a part of examples/handlers, which is compiled and tested.
func TestHandlersQuoteTheExample(t *testing.T) {
	flat := func(code string) string { return regexp.MustCompile(`\s+`).ReplaceAllString(code, " ") }
	read := func(file string) string { return document(t, "../examples/handlers/"+file) }
	example := flat(read("main.go") + read("handlers.go") + read("handlers_test.go"))
	all := blocks(document(t, "handlers.md"), "go")
	if len(all) == 0 {
		t.Fatal("the page has no code")
	}
	for _, block := range all {
		if !strings.Contains(example, strings.TrimSpace(flat(block))) {
			t.Errorf("examples/handlers lacks this code:\n%s", block)
		}
	}
}
