package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// as creates users with only the privileges of schema/grants.sql. It grants them directly,
// because MariaDB activates only one role at login.
func as(t *testing.T, server *containers.Server, options func(dsn string) string) func(context.Context, dialect.Tables, ...conformance.Role) (*sql.DB, error) {
	t.Helper()
	u, err := url.Parse(server.DSN)
	if err != nil {
		t.Fatal("the server's DSN is not a URL") // the DSN may hold a password
	}
	password := storetest.Random()
	var one sync.Mutex
	users := make(map[string]bool)
	t.Cleanup(func() {
		for user := range users {
			if err := run(context.WithoutCancel(t.Context()), server.DSN, "DROP USER "+user); err != nil {
				t.Error(err)
			}
		}
	})
	return func(ctx context.Context, tables dialect.Tables, roles ...conformance.Role) (*sql.DB, error) {
		one.Lock()
		defer one.Unlock()
		// A name has at most 32 characters.
		user := "o_" + password
		for _, role := range roles {
			user += "_" + string(role[:3])
		}
		if !users[user] {
			if err := run(ctx, server.DSN, "CREATE USER "+user+" IDENTIFIED BY '"+password+"'"); err != nil {
				return nil, err
			}
			users[user] = true
		}
		if err := grant(ctx, server.DSN, tables, user, roles); err != nil {
			return nil, err
		}
		own := *u
		own.User = url.UserPassword(user, password)
		if tables.Schema != "" {
			own.Path = "/" + tables.Schema
		}
		return mysql.Open(options(own.String()))
	}
}

// grant gives a user the privileges of roles.
func grant(ctx context.Context, dsn string, tables dialect.Tables, user string, roles []conformance.Role) (err error) {
	db, err := mysql.Open(dsn)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	store, err := mysql.New().Bind(tables)
	if err != nil {
		return err
	}
	for statement := range strings.SplitSeq(store.(dialect.Granter).Grants(), ";\n") { //nolint:forcetypeassert // the engine has users
		for _, role := range roles {
			if text, ok := strings.CutSuffix(statement, " TO outbox_"+string(role)); ok {
				if _, err := db.ExecContext(ctx, text+" TO "+user); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// TestGrants checks that each role can inspect the schema, and that the relay can find a
// floor.
func TestGrants(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		open := as(t, server, func(dsn string) string { return dsn })
		for _, role := range []conformance.Role{conformance.Producer, conformance.Relay, conformance.Operator, conformance.Consumer} {
			db, err := open(t.Context(), f.Tables, role)
			f.OK(err)
			defer func() { _ = db.Close() }()
			if role == conformance.Relay {
				_, err := f.Store.(dialect.Sweeper).Horizon(t.Context(), db, dialect.Floors{})
				f.OK(err)
			}
			if role == conformance.Consumer {
				continue // has nothing but the inbox
			}
			found, err := f.Store.Inspect(t.Context(), db)
			f.OK(err)
			f.Is(string(role), fmt.Sprint(found.Version, found.Lanes, found.Problems), "5 4 []")
		}
	})
}

// TestRolesMayNothingElse tries every kind of statement on every table as each role. Only
// those the role needs may succeed.
func TestRolesMayNothingElse(t *testing.T) {
	want := map[conformance.Role]string{
		conformance.Producer: "lane SELECT, meta SELECT, parked INSERT, ready INSERT, revision SELECT INSERT UPDATE",
		conformance.Relay: "done SELECT INSERT DELETE, lane SELECT UPDATE, meta SELECT UPDATE(purge_at), " +
			"parked SELECT INSERT UPDATE DELETE, ready SELECT INSERT DELETE, relay SELECT INSERT UPDATE DELETE",
		conformance.Operator: "audit SELECT INSERT, done SELECT INSERT UPDATE(headers payload reason) DELETE, lane SELECT UPDATE(owner), meta SELECT, " +
			"parked SELECT UPDATE DELETE, ready SELECT INSERT, relay SELECT",
		conformance.Consumer: "inbox SELECT INSERT DELETE, progress SELECT INSERT UPDATE",
	}
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		open := as(t, server, func(dsn string) string { return dsn })
		tables := f.List(`SELECT table_name FROM information_schema.tables WHERE table_schema = ? ORDER BY 1`, f.Tables.Schema)
		for role := range want {
			db, err := open(t.Context(), f.Tables, role)
			f.OK(err)
			defer db.Close()
			if role == conformance.Producer {
				if _, err := f.Store.Purge(t.Context(), db, time.Hour, 1); err == nil || !strings.Contains(err.Error(), "`outbox schema --grants`") {
					t.Errorf("a purge as %s: %v", role, err)
				}
			}
			// DDL commits, so it must be refused.
			may := func(statement string) bool {
				tx, err := db.BeginTx(t.Context(), nil)
				f.OK(err)
				defer tx.Rollback()
				_, err = tx.ExecContext(t.Context(), statement)
				// Denied on the table, on a column, or for a trigger when the binlog is on.
				var denied *driver.MySQLError
				return !errors.As(err, &denied) || !slices.Contains([]uint16{1142, 1143, 1419}, denied.Number)
			}
			var got []string
			for _, name := range tables {
				table := quote(f.Tables.Schema) + "." + quote(name)
				var kinds []string
				for _, s := range [][2]string{
					{"SELECT", "SELECT 1 FROM " + table + " WHERE 1 = 0"},
					{"INSERT", "INSERT INTO " + table + " () VALUES ()"},
					{"UPDATE", ""},
					{"DELETE", "DELETE FROM " + table + " WHERE 1 = 0"},
					{"TRUNCATE", "TRUNCATE " + table},
					{"ALTER", "ALTER TABLE " + table + " ADD extra integer"},
					{"DROP", "DROP TABLE " + table},
					{"INDEX", "CREATE INDEX extra ON " + table + " (lane)"},
					{"TRIGGER", "CREATE TRIGGER " + quote(f.Tables.Schema) + ".extra BEFORE INSERT ON " + table + " FOR EACH ROW SET @x = 1"},
				} {
					if s[0] != "UPDATE" {
						if may(s[1]) {
							kinds = append(kinds, s[0])
						}
						continue
					}
					columns := f.List(`SELECT column_name FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND extra NOT LIKE '%GENERATED'`, f.Tables.Schema, name)
					var some []string
					for _, column := range columns {
						if may("UPDATE " + table + " SET " + quote(column) + " = DEFAULT WHERE 1 = 0") {
							some = append(some, column)
						}
					}
					switch slices.Sort(some); {
					case len(some) == len(columns):
						kinds = append(kinds, "UPDATE")
					case len(some) > 0:
						kinds = append(kinds, "UPDATE("+strings.Join(some, " ")+")")
					}
				}
				if kinds != nil {
					name = strings.TrimPrefix(strings.TrimPrefix(name, f.Tables.Prefix), "_")
					if name == "" {
						name = "ready"
					}
					got = append(got, name+" "+strings.Join(kinds, " "))
				}
			}
			if may("CREATE TABLE " + quote(f.Tables.Schema) + ".extra (x integer)") {
				got = append(got, "CREATE")
			}
			slices.Sort(got)
			f.Is(string(role), strings.Join(got, ", "), want[role])
		}
	})
}
