package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// source returns a Go file that has these strings, and imports the folders that begin with a slash.
func source(words ...string) file {
	var imports, literals string
	for _, word := range words {
		if strings.HasPrefix(word, "/") {
			imports += fmt.Sprintf("import _ %q\n", module+strings.TrimSuffix(word, "/"))
		} else {
			literals += fmt.Sprintf("const _ = %q\n", word)
		}
	}
	return file{text: []byte("package p\n" + imports + literals)}
}

// sample returns a repository in which the test of relay has the given words.
func sample(words ...string) tree {
	return tree{
		"go.mod": {}, "README.md": {}, "book/relay.md": {}, ".ci/long": {}, ".ci/tests.sh": {},
		"outbox.go": source("/dialect", "see book/relay.md"), "outbox_test.go": source("/kafka", "go"),
		"dialect/dialect.go": source(), "dialect/help/usage.md": {},
		"relay/relay.go": source("/"), "relay/relay_test.go": source(words...),
		"kafka/kafka.go": source("/"), "kafka/kafka_test.go": source(), "kafka/testdata/server.go": source(),
		"internal/testing/page/page.go": source("../book/relay.md"),
		"peers/go.mod":                  {}, "peers/loop/loop_test.go": source("/kafka"),
	}
}

func TestInputs(t *testing.T) {
	const (
		always  = ".ci/tests.sh go.mod kafka/testdata/server.go peers/go.mod outbox.go dialect/dialect.go dialect/help/usage.md "
		ofRelay = always + "relay/relay.go relay/relay_test.go "
	)
	everything := strings.Join(slices.Collect(maps.Keys(sample())), " ")
	for _, c := range []struct{ name, packages, words, want string }{
		{"a plain test", "./relay", "", ofRelay},
		{"a test's import", "./relay", "/kafka", ofRelay + "kafka/kafka.go"},
		{"a named page", "./relay", "../README.md", ofRelay + "README.md"},
		{"a helper's page", "./relay", "/internal/testing/page", ofRelay + "internal/testing/page/page.go book/relay.md"},
		{"a named test", "./relay", "../kafka/kafka_test.go", ofRelay + "kafka/kafka_test.go"},
		{"a named script", "./relay", "../.ci/", ofRelay + ".ci/long"},
		{"a build", "./relay", "go build", ofRelay + "kafka/kafka.go internal/testing/page/page.go"},
		{"a shell", "./relay", "bash", ofRelay + "kafka/kafka.go internal/testing/page/page.go"},
		{"a pattern of code", "./relay", "../*.go _test.go", ofRelay + "kafka/kafka.go internal/testing/page/page.go"},
		{"a search for code", "./relay", ".go", ofRelay + "kafka/kafka.go internal/testing/page/page.go kafka/kafka_test.go outbox_test.go peers/loop/loop_test.go"},
		{"a search for tests", "./relay", "_test.go", ofRelay + "kafka/kafka.go internal/testing/page/page.go kafka/kafka_test.go outbox_test.go peers/loop/loop_test.go"},
		{"a computed page", "./relay", "%s.md", ofRelay + "README.md book/relay.md"},
		{"a pattern of pages", "./relay", "book/*.md", ofRelay + "README.md book/relay.md"},
		{"a file of its own", "./relay", "report.md", ofRelay},
		{"another module", "./peers", "", always + "peers/loop/loop_test.go kafka/kafka.go"},
		{"several packages", "./relay ./kafka/...", "", ofRelay + "kafka/kafka.go kafka/kafka_test.go"},
		{"no package", "", "", everything},
	} {
		got, err := sample(strings.Fields(c.words)...).inputs(strings.Fields(c.packages))
		if want := slices.Sorted(strings.FieldsSeq(c.want)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v, want %q", c.name, got, err, want)
		}
	}
}

func TestUnknownInputsAreAnError(t *testing.T) {
	files := sample()
	if _, err := files.inputs([]string{"./realy"}); err == nil {
		t.Error("a misspelt package has inputs")
	}
	files["dialect/dialect.go"] = file{text: []byte("package p\nimport (")}
	if _, err := files.inputs([]string{"./relay"}); err == nil {
		t.Error("a package with unreadable imports has inputs")
	}
}
