package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// TestOpenErrors checks that no error about a DSN reveals part of the password.
func TestOpenErrors(t *testing.T) {
	for _, dsn := range []string{
		"mysql://me:s3cret@host:port/db",
		"mysql://me:s3cret%zz@host/db",
		"mysql://me:s3cret/more@host:x/db",
		"mysql://me:s3cret@host/db?tls=nowhere",
		"mysql://me:s3cret@host/db?loc=s3cret",
		"mysql://me:s3cret@host/db?parseTime=s3cret",
		"mysql://me:s3cret@host/db?timeout=s3cret;x=%zz",
		"mysql://me:x@127.0.0.1:1/s3cret@db:3306/shop",
		"mysql://me:x@127.0.0.1:1?s3cret@db:3306/shop",
		"mysql://me:x@127.0.0.1:1?a=s3cret@db",
		"mysql://me:1/s3cret@db/shop",
		"mysql:me:s3cret@host/db",
		"mariadb://me:s3cret@host/db#s3cret?x=y",
		"me:s3cret@tcp(host:3306/db",
		"me:s3cret@tcp(host:3306)db",
		"me:s3cret@/db?parseTime=s3cret",
		"me:s3cret@/db?collation=%zz",
		"s3cret",
	} {
		db, err := mysql.Open(dsn)
		if err == nil {
			_ = db.Close()
			t.Errorf("%q was opened", dsn)
			continue
		}
		for e := err; e != nil; e = errors.Unwrap(e) {
			if strings.Contains(fmt.Sprintf("%v %+v", e, e), "s3cret") {
				t.Errorf("the error for %q shows it: %+v", dsn, e)
			}
		}
	}
}

func TestParseURL(t *testing.T) {
	for dsn, want := range map[string]string{
		"mysql://me@tenant:p@ss@db.example/shop?tls=true": "me@tenant p@ss db.example:3306 db.example",
		"mysql://me:pass@[::1]:7/shop?tls=true":           "me pass [::1]:7 ::1",
	} {
		c, _, err := mysql.Parse(dsn)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join([]string{c.User, c.Passwd, c.Addr, c.TLS.ServerName}, " "); got != want {
			t.Errorf("user, password, address and TLS name are %q, want %q", got, want)
		}
	}
}

func TestOpenBoundsPool(t *testing.T) {
	f := &fixture{storetest.Fixture{TB: t, Engine: engine}}
	f.Is("connections", f.Open("mysql://me@db.example/shop").Stats().MaxOpenConnections, 20)
}

// TestOpenForms opens both DSN forms, with odd passwords and database names.
func TestOpenForms(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		user, host, password := "u"+storetest.Random(), "%", `p@:/?#[]%'"\ ä(`
		f.Exec("CREATE USER " + user + "@'" + host + `' IDENTIFIED BY '` + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(password) + "'")
		t.Cleanup(func() {
			_, _ = f.Plain.ExecContext(context.WithoutCancel(f.Context()), "DROP USER "+user+"@'"+host+"'")
		})
		f.Exec("GRANT ALL ON {schema}.* TO " + user + "@'" + host + "'")
		address := address(f.DSN)
		for name, dsn := range map[string]string{
			"URL":    withUser(f.DSN, user, password, f.Tables.Schema),
			"Native": user + ":" + password + "@tcp(" + address + ")/" + f.Tables.Schema + "?parseTime=true",
			"Spaces": "\ufeff " + withUser(f.DSN, user, password, f.Tables.Schema) + "\r\n",
			"Scheme": strings.Replace(withUser(f.DSN, user, password, f.Tables.Schema), "mysql://", "MariaDB://", 1),
		} {
			t.Run(name, func(t *testing.T) {
				f := f.in(t)
				var current, who string
				f.OK(f.Open(dsn).QueryRowContext(f.Context(), `SELECT DATABASE(), USER()`).Scan(&current, &who))
				f.Is("database", current, f.Tables.Schema)
				if !strings.HasPrefix(who, user+"@") {
					t.Errorf("user is %s", who)
				}
			})
		}
	})
}

// TestOpenSettings checks that Open sets only options that the DSN omits.
func TestOpenSettings(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		for option, preset := range map[string]int{"innodb_lock_wait_timeout": 10, "wait_timeout": 30} {
			for dsn, want := range map[string]int{f.DSN: preset, with(f.DSN, option, "33"): 33} {
				var seconds int
				f.OK(f.Open(dsn).QueryRowContext(f.Context(), `SELECT @@`+option).Scan(&seconds))
				f.Is(option, seconds, want)
			}
		}
	})
}

// TestSilentSessionIsEnded locks a row from a session that then goes silent.
func TestSilentSessionIsEnded(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		db := f.Open(with(f.DSN, "wait_timeout", "1"))
		f.Await("a lock before the session is ended", func() bool {
			tx, err := db.BeginTx(f.Context(), nil) // stays open until the test ends
			if err == nil {
				_, err = tx.ExecContext(f.Context(), f.SQL(`UPDATE {lane} SET epoch = 7`))
			}
			return err == nil
		})
		patient := with(with(f.DSN, "innodb_lock_wait_timeout", "60"), "readTimeout", "2m")
		_, err := f.Open(patient).ExecContext(f.Context(), f.SQL(`UPDATE {lane} SET epoch = epoch + 1`))
		f.OK(err)
		f.Is("what the silent session wrote", f.Count(`SELECT COUNT(*) FROM {lane} WHERE epoch > 6`), int64(0))
	})
}
