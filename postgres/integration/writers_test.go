package integration_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

const enqueueByHand = `INSERT INTO {ready} (lane, id, topic, type) VALUES (1, {uuid}, 't', 'y')`

// floorsRise reports whether a horizon is reached by one of the next few.
func (f *fixture) floorsRise() bool {
	first := enginetest.Horizon(&f.Fixture, dialect.Floors{})
	for range 12 {
		if enginetest.Horizon(&f.Fixture, dialect.Floors{}).Running >= first.Begun {
			return true
		}
	}
	return false
}

// elsewhere returns a fixture without tables in a new database of the same server.
func (f *fixture) elsewhere() *fixture {
	u := dsns.Parse(f.DSN)
	name := "other_" + storetest.Random()
	f.Exec(`CREATE DATABASE ` + name)
	f.Cleanup(func() { f.OK(run(context.Background(), f.DSN, `DROP DATABASE `+name)) })
	u.Path = "/" + name
	return unmigrated(f.TB, u.String())
}

func TestOnlyProducersHoldFloors(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(_ *testing.T, f *fixture) {
		relay, _ := f.as("relay")
		tx := f.Lock(`CREATE TABLE {thing} AS TABLE {ready}`)
		for _, step := range []struct {
			statement string
			rise      bool
		}{
			{`SAVEPOINT a`, true},
			{enqueueByHand, false},
			{`ROLLBACK TO a`, true},
			{enqueueByHand, false},
			{`RELEASE a`, false},
			{`SAVEPOINT b; ` + enqueueByHand + `; ROLLBACK TO b`, false},
		} {
			f.ExecIn(tx, step.statement)
			f.Is("floors rise after "+step.statement, relay.floorsRise(), step.rise)
		}
		f.OK(tx.Commit())
		f.Is("floors rise after the commit", relay.floorsRise(), true)
	})
}

func TestWriterInAnotherDatabase(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		g := f.elsewhere()
		g.Migrate()
		relay, _ := g.as("relay")
		f.Lock(enqueueByHand)
		f.Is("floors rise", relay.floorsRise(), true)
		g.Exec(`REVOKE SELECT ON pg_locks FROM PUBLIC`)
		f.Is("floors rise without access to the locks", relay.floorsRise(), false)
		g.Exec(`GRANT SELECT ON pg_locks TO PUBLIC`)
		f.Is("floors rise with access again", relay.floorsRise(), true)
	})
}

func TestPreparedTransactions(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		if f.Count(`SELECT current_setting('max_prepared_transactions')::int`) == 0 {
			t.Skip("the server allows no prepared transactions")
		}
		locksTell := f.Count(`SELECT current_setting('server_version_num')::int`) >= 150000
		for statement, rise := range map[string]bool{`CREATE TABLE {thing} ()`: locksTell, enqueueByHand: false} {
			name := "'" + storetest.Random() + "'"
			f.Exec(`BEGIN; ` + statement + `; PREPARE TRANSACTION ` + name)
			got := f.floorsRise()
			f.Exec(`COMMIT PREPARED ` + name)
			f.Is("floors rise beside "+statement, got, rise)
			f.Is("floors rise after its commit", f.floorsRise(), true)
		}
	})
}

// With a cache, a session may hold a low seq for a transaction that has not begun.
func TestCachedSequenceGivesNoFloor(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(_ *testing.T, f *fixture) {
		f.Exec(`ALTER TABLE {ready} ALTER seq SET CACHE 10`)
		f.Exec(enqueueByHand)
		f.Is("newest", enginetest.Horizon(&f.Fixture, dialect.Floors{}).Newest, int64(0))
	})
}

func TestFloorsEndWithARestartedCounter(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(_ *testing.T, f *fixture) {
		f.Exec(enqueueByHand)
		for _, restart := range []string{`TRUNCATE {ready} RESTART IDENTITY`, `DELETE FROM {ready}; ALTER TABLE {ready} ALTER seq RESTART`} {
			h := enginetest.Horizon(&f.Fixture, dialect.Floors{})
			f.Exec(restart)
			f.Exec(enqueueByHand)
			f.Is("rows after "+restart, len(f.Ready(1, h.Newest, dialect.Limit{Rows: 10, Server: h.Server})), 1)
		}
	})
}

func TestInspectNamesOldProducer(t *testing.T) {
	level.Long(t, "waits for a transaction to grow old")
	onEach(t, func(_ *testing.T, f *fixture) {
		operator, _ := f.as("operator") // it cannot see when other roles' transactions began
		producer, _ := f.as("producer")
		f.Lock(`CREATE TABLE {thing} ()`)
		tx, pid := f.begin()
		f.ExecIn(tx, enqueueByHand)
		f.Insert(storetest.Message("later", ""))
		f.Settle(f.Claim(1, "me"), dialect.Settlement{Archive: true, Published: f.Refs("later")})
		f.Is("warnings of a young transaction", len(operator.Inspect().Warnings), 0)

		for _, user := range []*fixture{f, operator} {
			f.Await("a warning", func() bool { return len(user.Inspect().Warnings) > 0 })
			f.Is("warnings", len(user.Inspect().Warnings), 1)
			f.Says(user.Inspect().Warnings[0], fmt.Sprintf("pg_terminate_backend(%d)", pid))
		}
		f.Is("warnings for a role that cannot tell the age", len(producer.Inspect().Warnings), 0)
		f.OK(tx.Commit())
		f.Is("warnings after the commit", len(f.Inspect().Warnings), 0)
	})
}
