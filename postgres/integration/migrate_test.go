package integration_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

const toVersion3 = `DROP TABLE {relay}, {receiver}, {control}; ALTER TABLE {meta} DROP step, DROP outbox_id`

func TestOlderAndNewerSchemas(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		versions := func(want string) {
			t.Helper()
			found := f.Inspect()
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			f.OK(err)
			f.Is("version, serves, problems, applied", fmt.Sprint(found.Version, found.Serves, found.Problems, applied), want)
		}
		f.Exec(toVersion3)
		err := f.Store.(dialect.Roster).Announce(t.Context(), f.DB, "me", time.Hour)
		f.Is("the roster on version 3", postgres.New().Classify(err), dialect.Missing)
		versions("3 3 [] [4 5 6 7]")
		versions("7 3 [] []")
		f.Exec(`UPDATE {meta} SET version = 4, step = 9`)
		versions("9 4 [] []")
		versions("9 4 [] []")
	})
}

func TestMigrateRestores(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, n := range []int{1, 12, 16} {
			f.Tables.Prefix, f.Tables.Lanes = fmt.Sprint("lanes", n), n
			f.Bind()
			f.Migrate()
			if n == 12 {
				f.Exec(toVersion3)
			}
			old := f.Claim(0, "me")
			f.Exec(`TRUNCATE {ready}, {parked}, {done}, {lane}, {meta} RESTART IDENTITY`)

			wrong := *f
			wrong.Tables.Lanes = 8
			wrong.Bind()
			f.Is("lanes", wrong.Inspect().Lanes, n)
			if _, err := wrong.Store.Migrate(t.Context(), f.DB); !errors.As(err, new(*dialect.LanesError)) {
				t.Fatalf("Migrate with the wrong number of lanes: got %v, want a LanesError", err)
			}

			f.Says(f.Inspect().Problems, "is empty", "have no row", "outbox migrate")
			f.Migrate()
			found := f.Inspect()
			f.Is("restored", fmt.Sprint(found.Version, found.Serves, found.Problems), "7 3 []")
			f.Is("the epoch has risen", f.Claim(0, "me").Epoch > old.Epoch, true)
		}
	})
}

func TestMigrateWithoutRights(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g, name := f.as("producer")
		g.Migrate() // has nothing to do
		f.Exec(toVersion3)
		for _, tables := range []dialect.Tables{f.Tables, {Schema: f.Tables.Schema, Prefix: "new", Lanes: 1}, {Schema: name, Prefix: "new", Lanes: 1}} {
			g.Tables = tables
			g.Bind()
			_, err := g.Store.Migrate(t.Context(), g.DB)
			f.Says(err, "role "+quote(name), "CREATE ON SCHEMA "+quote(tables.Schema))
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
