package integration_test

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

// as creates users with only the privileges of schema/grants.sql, one for each set of roles
// that a scenario needs.
func as(t *testing.T, server *containers.Server) func(context.Context, dialect.Tables, ...conformance.Role) (*sql.DB, error) {
	t.Helper()
	password := "p" + storetest.Random()
	var one sync.Mutex
	users := make(map[string]bool)
	t.Cleanup(func() {
		db, err := open(server.DSN)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = db.Close() }()
		for user := range users {
			if err := dropUser(context.Background(), db, quote(user)); err != nil {
				t.Error(err)
			}
		}
	})
	return func(ctx context.Context, tables dialect.Tables, roles ...conformance.Role) (*sql.DB, error) {
		one.Lock()
		defer one.Unlock()
		admin, err := open(server.DSN)
		if err != nil {
			return nil, err
		}
		defer admin.Close()
		user := "T" + password
		for _, role := range roles {
			user += string(role)[:1]
		}
		if !users[user] {
			if _, err := admin.ExecContext(ctx, "CREATE USER "+quote(user)+" IDENTIFIED BY "+password); err != nil {
				return nil, err
			}
			users[user] = true
			if _, err := admin.ExecContext(ctx, "GRANT CREATE SESSION TO "+quote(user)); err != nil {
				return nil, err
			}
		}
		for grant := range strings.SplitSeq(grantsOf(tables), ";\n") {
			grant = grant[max(0, strings.Index(grant, "GRANT ")):]
			for _, role := range roles {
				if before, found := strings.CutSuffix(grant, " TO outbox_"+string(role)); found {
					if _, err := admin.ExecContext(ctx, before+" TO "+quote(user)); err != nil {
						return nil, err
					}
				}
			}
		}
		return open(withUser(server.DSN, user, password))
	}
}

func grantsOf(tables dialect.Tables) string {
	store, err := oracle.New().Bind(tables)
	if err != nil {
		panic(err) // the suite has bound them
	}
	return store.(dialect.Granter).Grants() //nolint:forcetypeassert // the engine has users
}
