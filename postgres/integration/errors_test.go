package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestClassify provokes each kind of error on a server.
func TestClassify(t *testing.T) {
	level.Gate(t, "every retry depends on it")
	runs, locked := storetest.Runs, storetest.Locked
	const session, kill = `SELECT pg_backend_pid()`, `SELECT pg_terminate_backend(%s)`
	onEach(t, func(_ *testing.T, f *fixture) {
		f.CheckClasses(storetest.Causes{
			dialect.Other: {
				"Raised": runs(`DO $$ BEGIN RAISE 'no' USING ERRCODE = 'check_violation'; END $$`),
				"NUL":    func(f *storetest.Fixture) error { return f.TryInsert(storetest.Message("a\x00b", "")) },
				"Argument": func(f *storetest.Fixture) error {
					_, err := f.DB.ExecContext(f.Context(), `SELECT $1::int`, "x")
					return err
				},
				"NoDatabase": func(f *storetest.Fixture) error {
					return f.Open(dsns.WithDatabase(f.DSN, "absent")).PingContext(f.Context())
				},
			},
			dialect.Missing:  {"NoSchema": runs(`CREATE TABLE absent.thing ()`)},
			dialect.ReadOnly: {"ReadOnly": runs(storetest.LockThing, "default_transaction_read_only", "on")},
			dialect.Conflict: {
				"LockTimeout": locked(runs(storetest.LockThing, "lock_timeout", "20ms")),
				"Serialization": func(f *storetest.Fixture) error {
					tx := f.Lock(`SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT FROM {thing}`)
					f.Exec(storetest.LockThing)
					_, err := tx.ExecContext(f.Context(), f.SQL(storetest.LockThing))
					return err
				},
				"CommitAfterError": func(f *storetest.Fixture) error {
					tx := f.Begin()
					_, _ = tx.ExecContext(f.Context(), `SELEC`)
					return tx.Commit()
				},
			},
			dialect.Transient: {
				"StatementTimeout": runs(`SELECT pg_sleep(600)`, "statement_timeout", "20ms"),
				"ConnectDeadline":  storetest.ConnectDeadline,
			},
			dialect.OutcomeUnknown: {"Killed": storetest.Killed(session, kill, false), "KilledInStatement": storetest.Killed(session, kill, true)},
		})
	})
}
