package endtoend

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

// engine is a database engine under test.
type engine struct {
	name    string
	dialect func() dialect.Dialect
	open    func(dsn string) (*sql.DB, error)
}

var engines = []engine{
	{"postgres", postgres.New, postgres.Open},
	{"mysql", mysql.New, mysql.Open},
	{"mariadb", mysql.New, mysql.Open},
	{"sqlite", func() dialect.Dialect { return sqlite.New() }, sqlite.Open},
}

func engineNamed(name string) engine {
	for _, e := range engines {
		if e.name == name {
			return e
		}
	}
	panic("there is no engine " + name)
}

// databases returns the DSNs of two empty databases, one for the shop and one for the consumer. It
// also returns their server, or nil if the server cannot be restarted.
func (e engine) databases(t *testing.T) (shop, billing string, server *containers.Server) {
	t.Helper()
	if e.name == "sqlite" {
		folder := t.TempDir()
		return filepath.Join(folder, "shop.db"), filepath.Join(folder, "billing.db"), nil
	}
	// Take the newest server that can be restarted, or else the newest.
	all := optin.Servers(t, e.name)
	chosen := all[len(all)-1]
	for _, s := range all {
		if s.CanRestart() {
			chosen = s
		}
	}
	t.Logf("on %v", chosen)
	shop, billing = dbtest.New(t, e.name, chosen.DSN).DSN, dbtest.New(t, e.name, chosen.DSN).DSN
	if !chosen.CanRestart() {
		return shop, billing, nil
	}
	return shop, billing, chosen
}
