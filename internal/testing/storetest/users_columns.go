package storetest

import (
	"go/scanner"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// testUsersColumns is the quick form of [RunWithUsersColumns]. It also moves and partitions.
func testUsersColumns(f *Fixture) {
	f.Migrate()
	f.AddUsersColumns()
	quick := strings.Fields("Everything ReadyPaths ReadRound SettleRound SettleExpired SurfaceTwins Unshelve NextDue Cancel SwapAll FindKey Erase")
	for _, test := range tests {
		if slices.Contains(quick, test.name) {
			f.subtest(test.name, func(f *Fixture) { test.run(f.reuse(f.TB)) })
		}
	}
	f.reuse(f.TB).MoveStatements(func() []string { return nil })
	if p := f.Resolved().Partitioner; p != nil {
		_, err := p.PartitionDone(f.Context(), f.DB)
		f.OK(err)
		_, err = p.KeepPartitions(f.Context(), f.DB, time.Hour)
		f.OK(err)
	}
}

// AddUsersColumns gives each table a nullable column for every name in the engine's SQL. If such a column can
// take the place of an alias or a variable, the statement fails or reads NULL.
func (f *Fixture) AddUsersColumns() {
	f.Helper()
	own := path.Base(reflect.TypeOf(f.Engine.Dialect).PkgPath())
	design, texts := sqlstore.ReadDesign(f.sources(own+"/schema/0*.sql")), f.sources(own+"/schema/*.sql")
	for _, folder := range []string{own, sharedSQL, sharedSQL + "/*"} {
		texts = append(texts, sqlLiterals(f.sources(folder+"/*.go"))...)
	}
	names := namesIn(texts)
	for table, t := range design {
		var changes []string
		for _, name := range names {
			if !slices.ContainsFunc(t.Columns, func(c sqlstore.Column) bool { return sqlName.FindString(strings.ToLower(c.Name)) == name }) {
				changes = append(changes, "ADD "+f.Engine.Quote(name)+" int")
			}
		}
		if f.Engine.ListsChanges {
			changes = []string{strings.Join(changes, ", ")}
		}
		for _, change := range changes {
			f.Exec("ALTER TABLE " + table + " " + change)
		}
	}
}

// sharedSQL is the folder of the SQL that engines share.
const sharedSQL = "internal/engines/sqlstore"

// sources returns the files that match a pattern below the repository's root, without tests.
func (f *Fixture) sources(pattern string) []string {
	f.Helper()
	root, err := os.Getwd()
	f.OK(err)
	for ; root != filepath.Dir(root); root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, sharedSQL)); err == nil {
			break
		}
	}
	texts := Losses{Source: root}.read(f, pattern)
	if len(texts) == 0 {
		f.Fatalf("no file matches %s", pattern)
	}
	return texts
}

var (
	// Our SQL has its keywords in upper case, and its names in lower case.
	sqlKeyword = regexp.MustCompile(`\b(SELECT|FROM|WHERE|AS|AND|OR|BY|JOIN|SET|CASE|INTO|VALUES|RETURNING)\b`)
	sqlName    = regexp.MustCompile(`\b[a-z][a-z0-9_]*\b`)
	// noName matches comments, texts, placeholders, calls, qualifiers, and variables with a sigil.
	noName = regexp.MustCompile(`--.*|/\*(?s:.*?)\*/|'[^']*'|\{[^}]*\}|\w+[(.]|[@:%]\w+`)
	// reserved holds the names that engines keep for themselves.
	reserved = []string{"ctid", "tableoid", "xmin", "xmax", "rowid", "true", "false"}
)

// sqlLiterals returns the literals of Go files that look like SQL.
func sqlLiterals(files []string) (texts []string) {
	for _, source := range files {
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if kind == token.STRING && sqlKeyword.MatchString(text) {
				texts = append(texts, text)
			}
		}
	}
	return texts
}

// namesIn returns each name that the pieces of SQL use.
func namesIn(texts []string) (names []string) {
	for _, text := range texts {
		names = append(names, sqlName.FindAllString(noName.ReplaceAllString(text, " "), -1)...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(reserved, name) })
}
