package integration_test

import (
	"errors"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestCounterBehind resets the counter while its numbers are in use in another table.
func TestCounterBehind(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, c := range []struct{ name, table, mode string }{
			{"Parked", "{parked}", "'STRICT_TRANS_TABLES'"},
			{"Done", "{done}", "'STRICT_TRANS_TABLES'"},
			{"ANSI", "{parked}", "'STRICT_TRANS_TABLES,ANSI'"},
		} {
			t.Run(c.name, func(t *testing.T) {
				f := f.in(t)
				f.DB = f.Open(with(f.DSN, "sql_mode", c.mode))
				f.Clear()
				f.InsertRun(storetest.Key(0), 3)
				refs := f.Refs(f.ReadyTopics()...)
				s := dialect.Settlement{Archive: true, Published: refs}
				if c.table == "{parked}" {
					s = dialect.Settlement{Failed: []dialect.Failure{{Ref: refs[0], Blocking: true}}, Hold: refs[1:]}
				}
				f.Settle(f.Claim(1, "me"), s)
				f.Is("problems before", f.Inspect().Problems, "[]")

				f.Exec(`TRUNCATE {ready}`)
				harmless := c.table == "{done}"
				f.Insert(storetest.Message("4", storetest.Key(0)))
				f.Says(f.Findings(harmless), "counter", "outbox migrate")
				producer := f.Begin()
				f.OK(f.Store.Insert(t.Context(), producer, []dialect.Message{storetest.Message("5", storetest.Key(0))}))
				migrated := f.GoMigrate()
				first := "4"  // the first message that must come after the older ones
				if harmless { // the repair neither waits nor renumbers
					f.OK(errors.Join(<-migrated, producer.Commit()))
					first = "6"
				} else {
					f.blocked(1)
					f.OK(errors.Join(producer.Commit(), <-migrated))
				}
				f.Is("findings after", f.Findings(true), "[]")
				f.Insert(storetest.Message("6", storetest.Key(0)))
				f.Is("ready", f.ReadyTopics(), "[4 5 6]")
				f.Is("overtaken", f.Count(`SELECT COUNT(*) FROM `+c.table+` WHERE seq >= ?`, f.Seq(first)), 0)
			})
		}
	})
}
