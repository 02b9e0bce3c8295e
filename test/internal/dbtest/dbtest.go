// Package dbtest gives a test an empty database, for programs that use the default names.
package dbtest

import (
	"context"
	"crypto/rand"
	"database/sql"
	"net/url"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
)

// A Database is empty at first, and is dropped when the test ends.
type Database struct {
	*sql.DB
	DSN     string
	Dialect dialect.Dialect
}

// New creates a database on a server of the engine postgres, mysql or mariadb.
func New(t *testing.T, engine, server string) Database {
	t.Helper()
	open, d, options := postgres.Open, dialect.Dialect(postgres.New()), ""
	if engine != "postgres" {
		open, d, options = mysql.Open, mysql.New(), " CHARACTER SET utf8mb4"
	}
	connect := func(dsn string) Database {
		db, err := open(dsn)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		return Database{db, dsn, d}
	}
	name := "test_" + strings.ToLower(rand.Text()[:8])
	admin := connect(server)
	admin.Do(t, "CREATE DATABASE "+name+options)
	t.Cleanup(func() { admin.Do(t, "DROP DATABASE "+name) })
	return connect(dsns.WithDatabase(server, name))
}

// Each runs test in a new database on each PostgreSQL and MySQL server.
func Each(t *testing.T, test func(*testing.T, Database)) {
	for _, engine := range []string{"postgres", "mysql"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				t.Run(server.Version, func(t *testing.T) { test(t, New(t, engine, server.DSN)) })
			}
		})
	}
}

// Do runs a statement that must succeed.
func (db Database) Do(t *testing.T, statement string, args ...any) {
	t.Helper()
	if _, err := db.ExecContext(context.Background(), statement, args...); err != nil {
		t.Fatalf("%v\n%s", err, statement)
	}
}

// IsMySQL reports whether the server is MySQL or MariaDB.
func (db Database) IsMySQL() bool { return db.Dialect.Name() == "mysql" }

// JDBC returns the database's URL for Java, with the user and the password.
func (db Database) JDBC() string {
	u := dsns.Parse(db.DSN)
	password, _ := u.User.Password()
	scheme, options := "postgresql", url.Values{"user": {u.User.Username()}, "password": {password}}
	if db.IsMySQL() {
		scheme = "mysql"
		options.Set("allowPublicKeyRetrieval", "true")                   // the server may lack TLS
		options.Set("sessionVariables", "innodb_lock_wait_timeout=3600") // the machine may freeze
	}
	return "jdbc:" + scheme + "://" + u.Host + u.Path + "?" + options.Encode()
}
