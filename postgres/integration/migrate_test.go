package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

const toVersion3 = `DROP TABLE {relay}, {receiver}, {control}; ALTER TABLE {meta} DROP step, DROP outbox_id`

func TestMigrateWithoutRights(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g, name := f.as("producer")
		g.Migrate() // has nothing to do
		f.Exec(toVersion3)
		for _, tables := range []dialect.Tables{f.Tables, {Schema: f.Tables.Schema, Prefix: "new", Lanes: 1}, {Schema: name, Prefix: "new", Lanes: 1}} {
			g.Tables = tables
			g.Bind()
			g.MigrateFails("role "+quote(name), "CREATE ON SCHEMA "+quote(tables.Schema))
		}
	})
}

func TestMigrateOnStandby(t *testing.T) {
	f := &fixture{storetest.Fixture{TB: t, Engine: engine, Tables: dialect.Tables{Prefix: "outbox", Lanes: 1}}}
	f.Bind()
	_, err := f.Store.Migrate(t.Context(), f.Open(pgcluster.Standby(t)))
	f.Says(err, `role "postgres"`, "standby", "primary")
	f.HasClass(err, dialect.ReadOnly)
}
