package integration_test

import (
	"context"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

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
				var current, login string
				f.OK(f.Open(dsn).QueryRowContext(f.Context(), `SELECT DATABASE(), USER()`).Scan(&current, &login))
				f.Is("database", current, f.Tables.Schema)
				if !strings.HasPrefix(login, user+"@") {
					t.Errorf("the user is %s, want %s", login, user)
				}
			})
		}
	})
}

// TestOpenSettings checks that Open sets only options that the DSN omits.
func TestOpenSettings(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		for option, preset := range map[string]int{"innodb_lock_wait_timeout": 10, "lock_wait_timeout": 29, "wait_timeout": 30} {
			for dsn, want := range map[string]int{f.DSN: preset, with(f.DSN, option, "33"): 33} {
				var seconds int
				f.OK(f.Open(dsn).QueryRowContext(f.Context(), `SELECT @@`+option).Scan(&seconds))
				f.Is(option, seconds, want)
			}
		}
	})
}

func TestTableWaitFollowsTheReadTimeout(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		for options, want := range map[string]int64{
			"readTimeout=10m": 599,
			"readTimeout=0":   f.Count(`SELECT @@GLOBAL.lock_wait_timeout`),
			// Open does not know this spelling, so it stands for a server's own value.
			"LOCK_WAIT_TIMEOUT=5": 5,
		} {
			var seconds int64
			f.OK(f.Open(without(f.DSN)+"?"+options).QueryRowContext(f.Context(), `SELECT @@lock_wait_timeout`).Scan(&seconds))
			f.Is("lock_wait_timeout with "+options, seconds, want)
		}
	})
}

// TestSilentSessionIsEnded locks a row from a session that then goes silent.
func TestSilentSessionIsEnded(t *testing.T) {
	level.Gate(t, "tests kills")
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
