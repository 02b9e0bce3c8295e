package incidents

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/postgres"
)

// The users besides those of the services, which have the services' names.
const (
	owner    = "owner" // of all databases and tables
	operator = "on_call"
	nobody   = "nobody" // gets the roles that no user needs
)

// A database is one service's database. The test runs its own statements there as the user "owner".
type database struct {
	s    *site
	name string
	pool *sql.DB
}

// user returns a user's name on the server, which other tests share. It creates the user at the first call.
func (s *site) user(name string) string {
	s.t.Helper()
	full := s.id + "_" + name
	if !s.users[name] {
		s.users[name] = true
		s.asSuperuser(fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'", full, s.password))
	}
	return full
}

func (s *site) asSuperuser(statement string) {
	s.t.Helper()
	if _, err := s.superuser.ExecContext(context.Background(), statement); err != nil {
		s.t.Fatalf("%v\n%s", err, statement)
	}
}

// newDatabase creates an empty database.
func (s *site) newDatabase(name string) *database {
	s.t.Helper()
	db := &database{s: s, name: s.id + "_" + name}
	s.databases = append(s.databases, db)
	db.empty()
	return db
}

// empty replaces the database with an empty one.
func (db *database) empty() {
	db.s.t.Helper()
	db.drop()
	db.s.asSuperuser("CREATE DATABASE " + db.name + " OWNER " + db.s.user(owner))
	db.pool = db.open(owner)
}

func (db *database) drop() {
	db.s.t.Helper()
	if db.pool != nil {
		must(db.s.t, db.pool.Close())
	}
	db.s.asSuperuser("DROP DATABASE IF EXISTS " + db.name + " WITH (FORCE)")
}

// dsn returns the DSN of a user: owner, operator or a service's name.
func (db *database) dsn(user string) string {
	return dsns.WithUser(dsns.WithDatabase(db.s.server, db.name), db.s.user(user), db.s.password)
}

// open returns a small pool, since many sites share the server. The caller closes it.
func (db *database) open(user string) *sql.DB {
	db.s.t.Helper()
	pool, err := postgres.Open(db.dsn(user))
	must(db.s.t, err)
	pool.SetMaxOpenConns(6)
	return pool
}

// exec runs statements as the owner.
func (db *database) exec(statement string, args ...any) {
	db.s.t.Helper()
	if _, err := db.pool.ExecContext(db.s.t.Context(), statement, args...); err != nil {
		db.s.t.Fatalf("%v\n%s", err, statement)
	}
}

// column returns a query's only column, as the owner.
func column[T any](db *database, query string, args ...any) []T {
	db.s.t.Helper()
	tx, err := db.pool.BeginTx(db.s.t.Context(), nil)
	must(db.s.t, err)
	defer tx.Rollback()
	values, err := sqlstore.Query(db.s.t.Context(), tx, sqlstore.One[T], query, args...)
	must(db.s.t, err)
	return values
}

// createTable creates a service's own table, such as "invoices (id text)", and lets its user work with it.
func (db *database) createTable(user, definition string) {
	db.s.t.Helper()
	name, _, _ := strings.Cut(definition, " ")
	db.exec(fmt.Sprintf("CREATE TABLE %s; GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %s", definition, name, db.s.user(user)))
}

// outbox runs the command as a user. It must succeed.
func (db *database) outbox(user, args string) string {
	db.s.t.Helper()
	return db.s.sh("outbox "+args, "OUTBOX_DSN="+db.dsn(user))
}

// migrate creates an outbox, and gives a service's user some roles in it. The operator gets that role.
func (db *database) migrate(prefix, user string, roles ...string) {
	db.s.t.Helper()
	db.outbox(owner, "migrate --prefix "+prefix)
	db.applyGrants(prefix, "--operator-role "+db.s.user(operator)+db.roleFlags(user, roles))
}

// grant gives a user some of the roles of docs/operate/security.md, such as "reader".
func (db *database) grant(prefix, user string, roles ...string) {
	db.s.t.Helper()
	db.applyGrants(prefix, db.roleFlags(user, roles))
}

func (db *database) roleFlags(user string, roles []string) (flags string) {
	for _, role := range roles {
		flags += " --" + role + "-role " + db.s.user(user)
	}
	return flags
}

func (db *database) applyGrants(prefix, flags string) {
	db.s.t.Helper()
	db.exec(db.outbox(owner, "schema --grants --plain --prefix "+prefix+" --role "+db.s.user(nobody)+" "+flags))
}
