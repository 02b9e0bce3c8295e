package integration_test

import (
	"database/sql"
	"net/url"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// TestRotation changes a password while a pool opens a connection for each use.
func TestRotation(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t).DSN())
	u := dsns.Parse(f.DSN)
	u.User = url.User("rotated")
	open := func(file string) *sql.DB { return f.open(with(u.String(), "PASSWORD_FILE", file)) }
	f.CheckRotation("password_file", open, func(secret string) { standIn(t).Admit("ROTATED", secret) }, "1017")
}
