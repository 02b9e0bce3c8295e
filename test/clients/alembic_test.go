//go:build unix

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

// alembicEnv is an env.py. It takes the code that calls context.configure.
const alembicEnv = `import sqlalchemy
from alembic import context

target_metadata = sqlalchemy.MetaData()
connection = sqlalchemy.create_engine(context.config.attributes["url"]).connect()
%s
with context.begin_transaction():
    context.run_migrations()
connection.close()
`

// TestAlembic has Alembic install the outbox, and leave it alone with the manual's setting.
func TestAlembic(t *testing.T) {
	migrate := python(t, "migrate.py")
	check(t, buildCommand())
	dbtest.Each(t, func(t *testing.T, db dbtest.Database) {
		command := commandOn(db.DSN)
		url := dsns.Parse(db.DSN)
		url.Scheme = "postgresql+psycopg2"
		if db.IsMySQL() {
			url.Scheme, url.RawQuery = "mysql+pymysql", ""
		}
		folder := alembicFolder(t, command, "--partition-done=day", "--routines")
		migrate.run(t, url.String(), folder)
		checkInstalled(t, command, db)

		db.Do(t, "CREATE TABLE outboxes (id int)")
		if _, err := migrate.try(t, url.String(), folder); err == nil || !strings.Contains(err.Error(), "Table('outboxes'") {
			t.Errorf("autogenerate should still see the user's tables: %v", err)
		}
	})
	t.Run("sqlite", func(t *testing.T) {
		url := "sqlite:///" + filepath.Join(t.TempDir(), "shop.db")
		command := commandOn(url)
		const odd = `--prefix=outbox_ :a\b""c`
		migrate.run(t, url, alembicFolder(t, command, odd))
		command.run(t, "status", odd)
	})
}

// alembicFolder returns a folder with the manual's env.py, and a revision for each flag of outbox schema.
func alembicFolder(t *testing.T, command program, flags ...string) string {
	folder := t.TempDir()
	_, setting, _ := strings.Cut(cmdtest.ReadFile(t, "../../docs/produce/migrations.md"), "```python\n")
	setting, _, _ = strings.Cut(setting, "```")
	cmdtest.WriteFile(t, filepath.Join(folder, "env.py"), fmt.Sprintf(alembicEnv, setting))
	check(t, os.Mkdir(filepath.Join(folder, "versions"), 0o700))
	previous := "None"
	for i, flag := range flags {
		revision := fmt.Sprintf("'r%d'", i)
		head := fmt.Sprintf("from alembic import op\nrevision = %s\ndown_revision = %s\n", revision, previous)
		upgrade := command.run(t, "schema", "--tool", "alembic", flag)
		cmdtest.WriteFile(t, filepath.Join(folder, "versions", fmt.Sprint(i, ".py")), head+upgrade)
		previous = revision
	}
	return folder
}
