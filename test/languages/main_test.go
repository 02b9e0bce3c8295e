//go:build unix

// Package languages runs the programs of examples/python and examples/node with the built outbox command.
// The tests need OUTBOX_LONG=1, Python 3.15 with pip, and what the README of examples/node names. They download
// Python's packages into the user's cache.
package languages

import (
	"context"
	"database/sql"
	"log"
	"os"
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "outbox")
	if err == nil && !level.Everyday() {
		err = cmdtest.Build(dir)
	}
	if err != nil {
		log.Fatal(err)
	}
	status := optin.Main(m)
	_ = os.RemoveAll(dir) // it is temporary
	os.Exit(status)
}

// A database is empty at first, and is dropped when the test ends.
type database struct {
	*sql.DB
	t   *testing.T
	dsn string
	// engine is as in the examples' file names, so MariaDB's is mysql.
	engine string
}

// everywhere runs test for each language on each server.
func everywhere(t *testing.T, test func(*testing.T, *language, database)) {
	level.Long(t, "runs the examples' programs")
	t.Parallel()
	for _, l := range []*language{python, node} {
		for _, engine := range []string{"postgres", "mysql", "mariadb"} {
			t.Run(l.name+"/"+engine, func(t *testing.T) {
				t.Parallel()
				l.require(t)
				for _, server := range optin.Servers(t, engine) {
					t.Run(server.Version, func(t *testing.T) { test(t, l, newDatabase(t, engine, server.DSN)) })
				}
			})
		}
	}
}

func newDatabase(t *testing.T, engine, server string) database {
	db := dbtest.New(t, engine, server)
	return database{db.DB, t, db.DSN, db.Dialect.Name()}
}

func (db database) exec(statement string) {
	db.t.Helper()
	_, err := db.ExecContext(context.Background(), statement)
	check(db.t, err)
}

// column returns the results of a query that has one column.
func (db database) column(query string) (all []string) {
	db.t.Helper()
	rows, err := db.QueryContext(db.t.Context(), query)
	check(db.t, err)
	defer rows.Close()
	for rows.Next() {
		var s string
		check(db.t, rows.Scan(&s))
		all = append(all, s)
	}
	check(db.t, rows.Err())
	return all
}

// testdata returns a file's absolute path, because programs run in their language's folder.
func testdata(t *testing.T, name string) string {
	path, err := filepath.Abs(filepath.Join("testdata", name))
	check(t, err)
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
