package database

import (
	"os"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/platform"
)

func TestShown(t *testing.T) {
	platform.NeedsUnix(t, "the paths begin with a slash")
	t.Chdir(string(os.PathSeparator))
	for dsn, want := range map[string]string{
		"sqlite:o.db": "sqlite:/o.db",
		"sqlite:a/../o.db?_pragma=busy_timeout(5)":   "sqlite:/o.db?_pragma=busy_timeout(5)",
		"file:what%3F.db":                            "file:/what%3F.db",
		"sqlite:o.db?_pragma=key(secret)":            "",
		"postgres://jo@db/shop?sslmode=disable":      "postgres://jo@db/shop?sslmode=disable",
		"postgres://jo@db/shop?password_file=pw":     "postgres://jo@db/shop?password_file=%2F%2Fpw",
		"postgres://jo:secret@db/shop":               "",
		"postgres://jo@db/shop?sslmode=a&password=b": "",
		"host=db user=jo password=secret":            "",
		"server=db;uid=jo;pwd=secret":                "",
		"jo:secret@tcp(db)/shop":                     "",
	} {
		e, err := EngineOf(dsn)
		if err != nil {
			t.Fatal(err)
		}
		if got, ok := e.Shown(dsn); ok != (want != "") || got != want {
			t.Errorf("Shown(%q) = %q, %t; want %q", dsn, got, ok, want)
		}
		target := Target{DSN: dsn, dsnByFlag: true}
		if flags := e.PageFlags(target.Place(e)); strings.Contains(flags, "jo") {
			t.Errorf("the page shows %s", flags)
		}
	}
}
