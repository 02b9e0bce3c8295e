package conformance

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// Each scenario is defined in promise_PROMISE_AREA.go, and no other file has such a name. PROMISE is
// part of a row's title in the table of scenarios.md, without spaces. A topic may follow AREA.
func TestFilesAreNamedAfterPromises(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/scenarios.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\|?([^|\n]+)\|(.*)`).FindAllStringSubmatch(string(page), -1)
	unused, _ := filepath.Glob("promise_*.go")
	for _, s := range Scenarios() {
		code := reflect.ValueOf(s.run).Pointer()
		path, _ := runtime.FuncForPC(code).FileLine(code)
		file := filepath.Base(path)
		unused = slices.DeleteFunc(unused, func(name string) bool { return name == file })

		var titles []string
		for _, row := range rows {
			if strings.Contains(row[2], "`"+s.Name+"`") {
				titles = append(titles, strings.ToLower(strings.ReplaceAll(row[1], " ", "")))
			}
		}
		area, _, _ := strings.Cut(strings.ToLower(s.Name), "/")
		parts := regexp.MustCompile(`^promise_([a-z]+)`).FindStringSubmatch(file)
		if parts == nil || !strings.Contains(strings.Join(titles, " "), parts[1]) || !strings.Contains(file, "_"+area) {
			t.Errorf("%s is in %s, want promise_PROMISE_%s.go with PROMISE from %q", s.Name, file, area, titles)
		}
	}
	if len(unused) > 0 {
		t.Errorf("the files %q define no scenario that Scenarios returns", unused)
	}
}
