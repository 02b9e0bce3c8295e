package integration_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
)

var allTables = strings.Fields("{ready} {parked} {done} {lane} {inbox} {meta} {revision} {progress} {audit} {relay} {receiver} {control}")

func TestLostID(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.Exec(`UPDATE {meta} SET outbox_id = NULL`)
		f.Says(f.Findings(true), "has no id", "outbox migrate")
		f.Migrate()
		f.isPlain()
	})
}

// Without its row, meta must not get a version whose tables are incomplete.
func TestLostRowAndOptionalTable(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`DROP TABLE {relay}`)
		f.Exec(`DELETE FROM {meta}`)
		_, err := f.Store.Migrate(t.Context(), f.DB)
		f.Says(err, "{relay} missing")
	})
}

// TestNotOurs puts a user's table or view under each of the outbox's names.
func TestNotOurs(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		refuses := func(table string) {
			t.Helper()
			const tables = `SELECT table_name FROM information_schema.tables WHERE table_schema = ? ORDER BY 1`
			before := f.List(tables, f.Tables.Schema)
			_, err := f.Store.Migrate(t.Context(), f.DB)
			problems := f.Inspect().Problems
			f.Is("problems", len(problems), 1)
			for _, said := range []any{err, problems} {
				f.Says(said, f.SQL(table)+" exists but", "--prefix", "docs/adopting.md")
			}
			f.Is("tables", f.List(tables, f.Tables.Schema), before)
		}
		f.Exec(`CREATE DATABASE {schema}`)
		for _, table := range allTables {
			f.Exec(`CREATE TABLE ` + table + ` (id INT PRIMARY KEY, version INT, payload TEXT)`)
			refuses(table)
			f.Exec(`DROP TABLE ` + table)
		}
		f.Exec(`CREATE VIEW {ready} AS SELECT 1 AS id`)
		refuses("{ready}")
		f.recreate(2, 0)
		f.Exec(`CREATE TABLE {audit} (id INT PRIMARY KEY)`)
		refuses("{audit}")

		f.recreate(3, 0)
		f.Exec(`CREATE TABLE {relay} (id INT PRIMARY KEY) ENGINE = MyISAM`)
		f.Says(f.Findings(true), "not ours")
		_, err := f.Store.Migrate(t.Context(), f.DB)
		f.Says(err, "not ours")
	})
}

// TestOtherEngines converts the tables to each storage engine that accepts them, and applies the reported remedy.
func TestOtherEngines(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		tried := 0
		try := func(engine string, tables ...string) {
			t.Helper()
			for _, table := range tables {
				// Some engines refuse blobs or long keys.
				if _, err := f.Plain.ExecContext(t.Context(), f.SQL("ALTER TABLE "+table+" ENGINE = "+engine)); err != nil {
					continue
				}
				tried++
				remedy := f.SQL("ALTER TABLE " + table + " ENGINE=InnoDB")
				f.Says(f.Inspect().Problems, "uses "+engine, remedy)
				if engine == "BLACKHOLE" && table == "{meta}" {
					_, err := f.Store.Migrate(t.Context(), f.DB)
					f.Says(err, remedy)
				}
				f.Exec(strings.ReplaceAll(remedy, f.SQL(table), table))
				f.Migrate()
				f.Is("problems", f.Inspect().Problems, "[]")
			}
		}
		try("MyISAM", allTables...)
		have := f.List(`SELECT engine FROM information_schema.engines WHERE support = 'YES'`)
		for _, engine := range []string{"MEMORY", "Aria", "BLACKHOLE"} {
			if slices.Contains(have, engine) {
				try(engine, "{meta}", "{lane}", "{relay}")
			}
		}
		f.Is("enough tables were altered", tried >= 12, true)

		f.recreate(3, 1) // the table of a step that is not recorded yet
		f.Exec(`ALTER TABLE {relay} ENGINE = MEMORY`)
		f.Says(f.Inspect().Problems, "uses MEMORY")
	})
}
