package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestClassify provokes each kind of error on a server.
func TestClassify(t *testing.T) {
	level.Gate(t, "every retry depends on it")
	runs, locked, killed := storetest.Runs, storetest.Locked, storetest.Killed
	const session = `SELECT CONNECTION_ID()`
	onEach(t, func(_ *testing.T, f *fixture) {
		f.CheckClasses(storetest.Causes{
			dialect.Other: {
				"NoSchema": runs(`CREATE TABLE absent.thing (id INT)`),
				"TooLarge": runs(`SELECT '`+strings.Repeat("x", 2000)+`'`, "maxAllowedPacket", "1024"),
			},
			dialect.Missing: {"NoIndex": runs(`SELECT 1 FROM {thing} FORCE INDEX (absent)`)},
			dialect.ReadOnly: {"ReadOnly": func(f *storetest.Fixture) error {
				tx, err := f.DB.BeginTx(f.Context(), &sql.TxOptions{ReadOnly: true})
				f.OK(err)
				defer tx.Rollback()
				_, err = tx.ExecContext(f.Context(), f.SQL(storetest.LockThing))
				return err
			}},
			dialect.Conflict: {
				"LockTimeout": locked(runs(storetest.LockThing, "innodb_lock_wait_timeout", "1")),
				"NoWait":      locked(runs(`SELECT id FROM {thing} WHERE id = 1 FOR UPDATE NOWAIT`)),
			},
			dialect.Transient: {
				"Interrupted": killed(session, "KILL QUERY %s", true),
				"StatementTimeout": func(f *storetest.Fixture) error {
					limit := []string{"max_execution_time", "50"}
					if (&fixture{*f}).isMariaDB() {
						limit = []string{"max_statement_time", "0.05"}
					}
					const slow = `SELECT COUNT(*) FROM information_schema.columns AS a, information_schema.columns AS b, information_schema.columns AS c`
					return f.Open(with(f.DSN, limit...)).QueryRowContext(f.Context(), slow).Scan(new(int))
				},
			},
			dialect.OutcomeUnknown: {
				"Killed":            killed(session, "KILL %s", false),
				"KilledInStatement": killed(session, "KILL %s", true),
				"ReadTimeout": func(f *storetest.Fixture) error {
					db := f.Open(with(f.DSN, "readTimeout", "50ms"))
					var conn *sql.Conn
					f.Await("a login within the timeout", func() bool {
						conn, _ = db.Conn(f.Context())
						return conn != nil
					})
					defer conn.Close()
					_, err := conn.ExecContext(f.Context(), `DO SLEEP(60)`)
					return err
				},
			},
		})
	})
}

// TestDeadlockVictim makes a settle lose a deadlock halfway. The server rolls it back, so any
// later statement would run in a new transaction.
func TestDeadlockVictim(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(0), 30)
		lease := f.Claim(1, "me")
		s := dialect.Settlement{
			Archive: true, Published: f.Refs(storetest.Key(0) + ".2"),
			Failed: []dialect.Failure{{Ref: f.Ref(storetest.Key(0) + ".1"), Attempts: 1, Blocking: true}},
		}
		before := f.State()
		// Change more rows than the settle: the server aborts the smaller transaction.
		other := f.Lock(`UPDATE {ready} SET replay = 9`)
		done := storetest.Go(func() error {
			ok, err := f.Store.Settle(context.WithoutCancel(t.Context()), f.DB, lease, time.Hour, s)
			if ok {
				err = errors.New("settled")
			}
			return err
		})
		f.blocked(1)
		f.ExecIn(other, `UPDATE {lane} SET served_at = UTC_TIMESTAMP(6) WHERE lane = 1`)
		f.HasClass(<-done, dialect.Conflict)
		f.OK(other.Rollback())
		f.Is("state", f.State(), before)
		f.Settle(lease, s)
	})
}

func TestCancelledChangesNothingLater(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) { f.CheckCancelled(`SELECT COUNT(*) FROM information_schema.innodb_trx`) })
}
