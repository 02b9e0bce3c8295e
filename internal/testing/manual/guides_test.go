package manual_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each file that a package's guide names exists, in the package's folder or from the top of the repository.
// A name may have a *, and that of a folder ends in a slash. ENGINE stands for the folder of each engine.
func TestGuidesNameFiles(t *testing.T) {
	inDocs(t)
	isName := regexp.MustCompile(`^[a-z][\w/*-]*(\.go|\.sql|\.yml|/)$`).MatchString
	names := 0
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil, path == "..":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || d.Name() == "testdata" || d.Name() == "node_modules"):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		for word := range strings.FieldsSeq(guideOf(t, path)) {
			name := strings.Trim(word, "(),.:;")
			if file, ok := strings.CutPrefix(name, "ENGINE/"); ok {
				for _, engine := range []string{"postgres", "mysql", "sqlserver", "oracle", "sqlite"} {
					if !hasFile("../"+engine, file) {
						t.Errorf("%s names %s, which %s lacks", path, name, engine)
					}
				}
			}
			if !isName(name) {
				continue
			}
			names++
			if strings.HasPrefix(name, "schema/") && strings.Contains(path, "sqlstore") { // it is in an engine's folder
				name = "*/" + name
			}
			if !hasFile(filepath.Dir(path), name) && !hasFile("..", name) {
				t.Errorf("%s names %s, which does not exist", path, name)
			}
		}
		return nil
	})
	if err != nil || names == 0 {
		t.Fatalf("the guides have %d names, error %v; want some", names, err)
	}
}

// guideOf returns the comments before the first declaration of a doc.go, or of a file with a package comment.
func guideOf(t *testing.T, path string) string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly|parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	if file.Doc == nil && filepath.Base(path) != "doc.go" {
		return ""
	}
	var guide strings.Builder
	for _, comment := range file.Comments {
		if len(file.Decls) == 0 || comment.Pos() < file.Decls[0].Pos() {
			guide.WriteString(comment.Text())
		}
	}
	return guide.String()
}

func hasFile(folder, pattern string) bool {
	found, _ := filepath.Glob(filepath.Join(folder, pattern)) // the pattern is valid
	return len(found) > 0
}
