package integration_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func (f *fixture) reseed(table string, to int64) {
	f.Helper()
	f.Exec(`DBCC CHECKIDENT (@p1, RESEED, @p2) WITH NO_INFOMSGS`, f.SQL(table), to)
}

// migrateBlocked starts Migrate and returns once it waits for a lock.
func (f *fixture) migrateBlocked() <-chan error {
	done := f.GoMigrate()
	f.blocked(1)
	return done
}

func TestCounters(t *testing.T) { onEach(t, func(_ *testing.T, f *fixture) { f.counters() }) }

// counters sets each counter just below a number in use. Migrate must raise it again.
func (f *fixture) counters() {
	f.Insert(storetest.Message("done", ""), storetest.Message("dead", ""), storetest.Message("ready", ""))
	lease := f.Claim(1, "me")
	f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("done")})
	f.Park(lease, true, "dead")
	f.Audit()
	repair := func(table string) {
		f.Says(f.Findings(table == "{done}"), "counter of "+table+" is behind")
		// Migrate waits for any session that holds locks in the table.
		writer := f.Lock(`SELECT TOP (1) 1 FROM ` + table + ` WITH (UPDLOCK, HOLDLOCK)`)
		done := f.migrateBlocked()
		f.OK(writer.Rollback())
		f.OK(<-done)
		f.Is("findings", f.Findings(true), "[]")
	}
	for table, column := range map[string]string{"{ready}": "seq", "{parked}": "pos", "{done}": "pos", "{audit}": "pos"} {
		f.reseed(table, f.Count(`SELECT MAX(`+column+`) FROM `+table)-1)
		repair(table)
	}
	// TRUNCATE resets the counter, while a parked row keeps its place in the order.
	f.Exec(`TRUNCATE TABLE {ready}`)
	repair("{ready}")
	f.Insert(storetest.Message("new", ""))
	f.Is("overtaken", f.Count(`SELECT COUNT(*) FROM {parked} WHERE seq >= @p1`, f.Seq("new")), 0)
}

// TestRaiseBesideProducer checks that Migrate does not lower a counter that a producer advances meanwhile.
func TestRaiseBesideProducer(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Fill(2, 3)
		f.reseed("{ready}", 0)
		tx := f.Begin()
		produce := func() { f.OK(f.Store.Insert(t.Context(), tx, []dialect.Message{storetest.Message("m", "")})) }
		produce()
		done := f.migrateBlocked()
		for range 9 {
			produce()
		}
		f.OK(tx.Commit())
		f.OK(<-done)
		f.Is("problems", f.Inspect().Problems, "[]")
	})
}

// TestOlderAndNewerSchema works on schema 3, with its grants, and on a later schema that
// still serves this program.
func TestOlderAndNewerSchema(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		f := unmigrated(t, d)
		f.Exec(`CREATE SCHEMA {schema}`)
		f.migrateTo(3)
		has := func(db *sql.DB, version int) {
			t.Helper()
			in, err := f.Store.Inspect(t.Context(), db)
			f.OK(err)
			f.Is("inspection", []any{in.Version, in.Serves, in.Schema, in.Problems, in.Warnings}, []any{version, 3, f.Tables.Schema, "[]", "[]"})
		}
		has(f.DB, 3)

		// The producer's grants are the same in both schemas.
		producer, err := as(t, d)(t.Context(), f.Tables, conformance.Producer)
		f.OK(err)
		defer producer.Close()
		has(producer, 3)
		_, err = f.Store.Migrate(t.Context(), producer)
		f.Says(err, "_pro] may not migrate schema {schema}")

		f.Is("migrate", fmt.Sprint(f.Store.Migrate(t.Context(), f.DB)), "[4 5 6 7] <nil>")
		has(producer, 7)
		f.Exec(`UPDATE {meta} SET step = 9`)
		has(producer, 9)
		f.Is("migrate", fmt.Sprint(f.Store.Migrate(t.Context(), producer)), "[] <nil>")
	})
}

// TestOtherUniqueKey checks that another unique key is not mistaken for a duplicate id.
func TestOtherUniqueKey(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		refused := func(topic string) {
			err := f.TryInsert(storetest.Message(topic, ""))
			f.Says(err, "other than the id's")
			f.HasClass(err, dialect.Other)
		}
		f.Insert(storetest.Message("first", ""))
		f.reseed("{ready}", 0)
		refused("second")
		f.Exec(`CREATE UNIQUE INDEX {name:id_topic} ON {ready} (topic)`)
		refused("first")
	})
}

func TestForeignKey(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.{name:event} (id binary(16) NOT NULL CONSTRAINT [mine] REFERENCES {ready} (id))`)
		defer f.Exec(`DROP TABLE {schema}.{name:event}`)
		f.CheckForeignKey("foreign key [mine] references {ready}")
	})
}

func TestRowSecurity(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		if f.standIn != nil {
			f.OK(f.standIn.Exec(t.Context(), `CREATE POLICY tenants ON `+f.Tables.Schema+`.outbox USING (lane < 0)`))
		} else {
			f.Exec(`CREATE FUNCTION {schema}.[admit] (@lane int) RETURNS TABLE WITH SCHEMABINDING AS RETURN SELECT 1 AS ok WHERE @lane < 0`)
			f.Exec(`CREATE SECURITY POLICY {schema}.[tenants] ADD FILTER PREDICATE {schema}.[admit](lane) ON {ready}`)
			defer f.Exec(`DROP SECURITY POLICY {schema}.[tenants]; DROP FUNCTION {schema}.[admit]`)
		}
		f.Says(f.Inspect().Warnings, "policy [tenants] filters {ready}")
		filters, err := f.Resolved().Filters(t.Context(), f.DB, "{done}", "{ready}")
		f.OK(err)
		f.Is("filters", len(filters), 1)
	})
}
