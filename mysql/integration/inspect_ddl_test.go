package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// MariaDB's catalog may leave out a table that DDL has locked. A program that starts then must find no damage.
func TestInspectDuringDDL(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		waiting := func() int64 {
			return f.Count(`SELECT count(*) FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock' AND INSTR(info, ?) > 0`, f.Tables.Schema)
		}
		// Stop the inspection between its reads of the tables and of their indexes.
		gate := f.Begin()
		f.ExecIn(gate, "LOCK TABLES {lane} WRITE")
		var found dialect.Inspection
		inspected := storetest.Go(func() (err error) {
			found, err = f.Store.Inspect(t.Context(), f.DB)
			return err
		})
		f.Await("the inspection to wait", func() bool { return waiting() == 1 })
		// The server locks tables in the order of their names, so the DDL holds the inbox while it waits for the other.
		f.Exec("CREATE TABLE {thing} (n INT PRIMARY KEY)")
		holder := f.Lock("INSERT INTO {thing} VALUES (1)")
		renamed := storetest.Go(func() error {
			_, err := f.DB.ExecContext(t.Context(), f.SQL("RENAME TABLE {inbox} TO {schema}.x, {schema}.x TO {inbox}, {thing} TO {schema}.y"))
			return err
		})
		f.Await("the DDL to wait", func() bool { return waiting() == 2 })
		f.ExecIn(gate, "UNLOCK TABLES")
		err := <-inspected
		f.OK(holder.Rollback())
		f.OK(<-renamed)
		f.OK(err)
		f.Is("problems", found.Problems, "[]")
	})
}
