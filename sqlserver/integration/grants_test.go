package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// as creates users with only the privileges of schema/grants.sql.
func as(t *testing.T, d database) storetest.As {
	t.Helper()
	return storetest.Users{
		Create: []string{`CREATE LOGIN {user} WITH PASSWORD = '{password}'`, `CREATE USER {user} FOR LOGIN {user} WITH DEFAULT_SCHEMA = dbo`},
		Drop:   []string{`DROP USER {user}`, `DROP LOGIN {user}`},
	}.As(t, engine, d.dsn)
}

func TestGrants(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) { f.CheckRoles(as(t, f.database)) })
}
