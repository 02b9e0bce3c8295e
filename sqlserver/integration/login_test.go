package integration_test

import (
	"bytes"
	"database/sql"
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
)

// TestRotation changes a password and a token while a pool opens a connection for each use.
func TestRotation(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	d := standIn(t)
	t.Setenv("GODEBUG", "x509negativeserial=1")
	u, err := url.Parse(d.dsn)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		user string
		dsn  func(file string) string
	}{
		"URL": {"rotated", func(file string) string {
			return with("sqlserver://rotated@"+u.Host, "encrypt", "disable", "password_file", file)
		}},
		"Pairs": {"rotated", func(file string) string {
			return "server=" + u.Hostname() + "," + u.Port() + ";uid=rotated;encrypt=disable;Password_File=" + file
		}},
		"Token": {"", func(file string) string { return encrypted(with("sqlserver://"+u.Host, "token_file", file)) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := unmigrated(t, d)
			open := func(file string) *sql.DB { return f.Open(c.dsn(file)) }
			f.CheckRotation("_file", open, func(secret string) { d.standIn.Admit(c.user, secret) }, "login failed")
		})
	}
}

func encrypted(dsn string) string {
	return with(dsn, "encrypt", "true", "trustservercertificate", "true")
}

// TestNegativeSerial checks that the error for a certificate with a negative serial number names a
// remedy that works.
func TestNegativeSerial(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	t.Setenv("GODEBUG", "x509negativeserial=0")
	db := f.Open(encrypted(f.DSN))
	f.Says(db.PingContext(t.Context()), "GODEBUG=x509negativeserial=1", "//go:debug")
	t.Setenv("GODEBUG", "x509negativeserial=1")
	_, err := f.Store.Migrate(t.Context(), db)
	f.OK(err)
}

func TestCommandTakesNegativeSerial(t *testing.T) {
	level.Long(t, "builds the command")
	f := unmigrated(t, standIn(t))
	program := filepath.Join(t.TempDir(), "outbox.exe")
	t.Setenv("GODEBUG", "")
	for _, args := range [][]string{
		{"go", "build", "-buildvcs=false", "-ldflags=-s", "-o", program, "../../cmd/outbox"},
		{program, "migrate", "--dsn", encrypted(f.DSN), "--schema", f.Tables.Schema, "--lanes", fmt.Sprint(lanes)},
	} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", args[1], err, bytes.TrimSpace(out))
		}
	}
	f.Is("version", f.Inspect().Version, len(f.Store.Steps()))
}
