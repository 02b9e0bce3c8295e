package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// as creates users with only the privileges of schema/grants.sql.
func as(t *testing.T, server *containers.Server) storetest.As {
	t.Helper()
	return storetest.Users{
		Create: []string{`CREATE USER {user} IDENTIFIED BY {password}`, `GRANT CREATE SESSION TO {user}`},
		Drop:   []string{`DROP USER {user} CASCADE`},
		Quote:  quote,
		DSN:    func(user, password string, _ dialect.Tables) string { return withUser(server.DSN, user, password) },
	}.As(t, engine, server.DSN)
}

func TestGrants(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) { f.CheckRoles(as(t, &containers.Server{DSN: f.DSN})) })
}
