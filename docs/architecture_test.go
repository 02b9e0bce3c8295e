package docs_test

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each file in the tables of architecture.md exists, and declares the names in its row.
func TestArchitectureTables(t *testing.T) {
	page, err := os.ReadFile("architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, tables, _ := strings.Cut(string(page), "## Where to change what")
	rows := regexp.MustCompile(`(?m)^\|.*\|.*\[(.*)\]\((.*)\) \|(.*)\|$`).FindAllStringSubmatch(tables, -1)
	if n := strings.Count(tables, "\n| ") - strings.Count(tables, "\n| change |"); n == 0 || len(rows) != n {
		t.Fatalf("%d of %d rows link to a file, want all", len(rows), n)
	}
	for _, row := range rows {
		label, files := row[1], []string{row[2]}
		if rest, ok := strings.CutPrefix(label, "ENGINE/"); ok {
			for _, engine := range []string{"mysql", "sqlserver", "oracle", "sqlite"} {
				files = append(files, path.Join("..", engine, rest))
			}
		}
		if !strings.HasSuffix(row[2], strings.TrimPrefix(label, "ENGINE")) {
			t.Errorf("the link %s leads to %s, want the file that its text names", label, row[2])
		}
		for _, file := range files {
			if _, err := os.Stat(file); err != nil {
				t.Error(err)
			}
			text, _ := os.ReadFile(file) // reading a folder fails, and a folder declares no names
			for _, name := range regexp.MustCompile(`\w+`).FindAllString(row[3], -1) {
				if !regexp.MustCompile(`(?m)^(func (\(.*?\) )?|type |var )` + name + `\b`).Match(text) {
					t.Errorf("%s does not declare %s", file, name)
				}
			}
		}
	}
}

// The list of packages names every folder of Go code at the top level.
func TestArchitectureListsPackages(t *testing.T) {
	page, err := os.ReadFile("architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	list, _, _ := strings.Cut(string(page), "## Tables and states")
	files, _ := filepath.Glob("../*/*.go") // the pattern is valid
	for _, file := range files {
		if folder := filepath.ToSlash(filepath.Dir(file)); folder != "../docs" && !strings.Contains(list, "]("+folder+")") {
			t.Fatalf("the list of packages lacks %s", folder)
		}
	}
}
