package main

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/platform"
)

func TestDSNFormsNameOneFile(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(order, "enqueue")
	path := fileOf(s)
	s.Env["OUTBOX_PREFIX"], s.Env["OUTBOX_LANES"], s.Env["OUTBOX_PUBLISH"] = "outbox\r", "4\n", "discard:\r\n"
	for _, form := range []string{"sqlite:%s\n", "\ufeff sqlite://%s \r\n", "sqlite:%s?_pragma=foreign_keys(1)", "sqlite:file:%s?mode=rw", "file:%s?_txlock=immediate"} {
		dsn := fmt.Sprintf(form, filepath.ToSlash(path))
		s.Env["OUTBOX_DSN"] = dsn
		if out := s.OK("", "migrate", "--dsn", dsn); !strings.Contains(out, "up to date") || s.Status("ready") != 1 {
			t.Errorf("the DSN %q did not open the existing database with its ready message: %s", dsn, out)
		}
	}
	s.Says(cli.ExitOK, "relay --until-empty", "published=1")
	s.Says(cli.ExitUsage, "status --dsn file:x?mode=memory", "name a file")
	s.Fails(cli.ExitUsage, "", []string{"migrate", "--dsn", "sqlite:" + path + "2?nonsense=1"}, "_pragma")
	if files, err := os.ReadDir(filepath.Dir(path)); err != nil || len(files) != 1 {
		t.Errorf("the folder holds %v (error %v), want only one database file", files, err)
	}
}

// A stored outbox may have a DSN's trailing line break in its file's name. Such a file must stay in use.
func TestFileNamedWithLineEndStaysInUse(t *testing.T) {
	platform.NeedsFileName(t, "o.db\n")
	s := cmdtest.Migrated(t)
	s.OK(order, "enqueue")
	path := fileOf(s)
	if err := os.Rename(path, path+"\n"); err != nil {
		t.Fatal(err)
	}
	s.Env["OUTBOX_DSN"] += "\n"
	s.OK("", "migrate", "--dsn", s.Env["OUTBOX_DSN"])
	if s.Status("ready") != 1 {
		t.Error("status does not count 1 ready message, want the message in the existing file")
	}
}

func TestTornDSNIsRefused(t *testing.T) {
	address := hangsUp(t)
	for _, scheme := range []string{"postgres", "mysql", "mariadb", "sqlserver", "oracle"} {
		for _, char := range "/?#" {
			dsn := fmt.Sprintf("%s://app:x@%[2]s%c%s@%[2]s/shop", scheme, address, char, marker)
			s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn})
			if text := s.Says(cli.ExitUsage, "health", "percent-encode"); strings.Contains(text, marker) || strings.Contains(text, "127.0.0.1") {
				t.Errorf("%s: the error shows part of the password: %s", dsn, text)
			}
		}
	}
}

func TestMySQLDriverForm(t *testing.T) {
	for dsn, want := range map[string]string{
		"App:pw@tcp(db:3306)/shop": "mysql", "postgres:pw@tcp(db)/shop": "mysql", "app@unix(/run/my.sock)/shop": "mysql",
		"sqlite:a@tcp(b)/c.db": "sqlite", "postgres://a@tcp(b)/c": "postgres",
	} {
		if e, err := database.EngineOf(dsn); e.Name != want {
			t.Errorf("%s: engine %q, %v; want %s", dsn, e.Name, err, want)
		}
	}
	for _, engine := range []string{"mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				s, u := onServer(t, server), serverURL(t, server)
				password, _ := u.User.Password()
				s.Env["OUTBOX_DSN"] = fmt.Sprintf("%s:%s@tcp(%s)%s?%s", u.User.Username(), password, u.Host, u.Path, u.RawQuery)
				s.Says(cli.ExitOK, "health")
			}
		})
	}
}

func TestRefusedLoginNamesTheCause(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		u := serverURL(t, server)
		u.User, u.RawQuery = url.UserPassword("nobody", marker), "sslmode=prefer"
		s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": u.String()})
		if before, _, _ := strings.Cut(s.Says(cli.ExitFailed, "status", `"nobody"`), `"nobody"`); strings.Contains(before, "tls error") {
			t.Errorf("the error begins with %s, want the refused login before any TLS error", before)
		}
	}
}

func TestPoolFitsTheWork(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		s := onServer(t, server)
		for workers, want := range map[string]string{"2": "20", "32": "76"} {
			base, _, stop := serving(t, s, "--http", "127.0.0.1:0", "--workers", workers)
			if _, metrics := get(t, base+"/metrics"); !strings.Contains(metrics, `go_sql_max_open_connections{db_name="outbox"} `+want+"\n") {
				t.Errorf("the pool of %s workers is not bounded at %s", workers, want)
			}
			stop()
		}
		db, err := targetOf(t, server.DSN).Open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if n := db.Stats().MaxOpenConnections; n != 0 {
			t.Errorf("the pool for bench is limited to %d connections, want no limit", n)
		}
		_ = db.Close()
	}
}
