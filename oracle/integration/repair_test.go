package integration_test

import (
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

// role is the fixture with the least privileges of a role.
func (f *fixture) role(t *testing.T, role conformance.Role) *fixture {
	t.Helper()
	g := f.in(t)
	db, err := as(t, &containers.Server{DSN: f.DSN})(t.Context(), f.Tables, role)
	g.OK(err)
	t.Cleanup(func() { _ = db.Close() })
	g.DB = db
	return g
}

// rewind sets a counter back, as a copy of the rows alone does.
func (f *fixture) rewind(table, column string) {
	f.Helper()
	f.Exec(`ALTER TABLE ` + table + ` MODIFY (` + column + ` GENERATED ALWAYS AS IDENTITY (START WITH 1 ORDER))`)
}

func TestCountersBehind(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Fill(1, 20)
		rows := f.Refs(f.ReadyTopics()...)
		// Only parked rows keep a seq.
		f.Settle(f.Claim(1, "me"), dialect.Settlement{Archive: true, Published: rows[:10], Failed: failures(rows[10:])})
		for i := range byte(10) {
			f.OK(f.Store.(dialect.Auditor).WriteAudit(t.Context(), f.DB, dialect.AuditEntry{ID: [16]byte{i}, Who: "me", Action: "a", Selection: "s"}))
		}
		for table, column := range map[string]string{"{ready}": "seq", "{parked}": "pos", "{done}": "pos", "{audit}": "pos"} {
			f.rewind(table, column)
			f.Says(f.Inspect().Problems, "counter of "+f.SQL(table), "outbox migrate")
			f.Migrate()
			f.Is("problems", f.Inspect().Problems, "[]")
		}
		f.Insert(storetest.Message("a", ""), storetest.Message("b", ""))
		f.Is("after the parked rows", f.Seq("a") > rows[19].Place, true)
		f.Is("step", f.Seq("b")-f.Seq("a"), 1)
	})
}

// TestCounterCollides checks that a reused number is not mistaken for a duplicate id, and that
// several migrations can raise the counter while producers run.
func TestCounterCollides(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Fill(1, 200)
		f.rewind("{ready}", "seq")
		err := f.TryInsert(storetest.Message("new", ""))
		f.Says(err, "outbox migrate")
		f.Is("class", oracle.New().Classify(err), dialect.Other)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				_, err := f.Store.Migrate(t.Context(), f.DB)
				for range 3 {
					err = errors.Join(err, f.TryInsert(storetest.Message("new", "")))
				}
				if found, inspecting := f.Store.Inspect(t.Context(), f.DB); err != nil || inspecting != nil || found.Problems != nil {
					t.Error(err, inspecting, found.Problems)
				}
			})
		}
		wg.Wait()
	})
}

func TestCounterUnordered(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`ALTER TABLE {ready} MODIFY (seq GENERATED ALWAYS AS IDENTITY (INCREMENT BY 1 NOORDER))`)
		warnings := f.role(t, conformance.Producer).Inspect().Warnings
		f.Says(warnings, "RAC")
		_, remedy, _ := strings.Cut(warnings[0], ": run ")
		f.Exec(remedy)
		f.Is("warnings", f.Inspect().Warnings, "[]")
	})
}

func (f *fixture) truncate(tables ...string) {
	f.Helper()
	for _, table := range tables {
		f.Exec("TRUNCATE TABLE " + table)
	}
}

func TestMigrateRestores(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		other := *f
		other.Tables.Lanes++
		other.Bind()
		for _, tables := range [][]string{{"{lane}"}, {"{meta}"}, {"{lane}", "{meta}"}} {
			stale := f.Claim(1, "me")
			f.truncate(tables...)
			f.Says(f.Inspect().Problems, "outbox migrate")
			_, err := other.Store.Migrate(t.Context(), f.DB)
			f.Says(err, "has 4 lanes")
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			f.OK(err)
			found := f.Inspect()
			f.Is("applied, version, serves, problems", []any{applied, found.Version, found.Serves, found.Problems}, "[[] 5 3 []]")
			f.Is("the epoch rose", f.Claim(1, "me").Epoch > stale.Epoch, true)
		}
	})
}

// TestOlderAndNewerSchema runs on version 3, on an interrupted step 4, and on a later step.
func TestOlderAndNewerSchema(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		check := func(want string) {
			t.Helper()
			found := f.Inspect()
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			f.OK(err)
			f.Is("version, serves, problems, applied", []any{found.Version, found.Serves, found.Problems, applied}, want)
			f.Is("schema", found.Schema, strings.ToUpper(f.Tables.Schema))
		}
		f.Exec(`DROP TABLE {relay}`)
		f.Exec(`ALTER TABLE {meta} DROP COLUMN step`)
		f.Exec(`ALTER TABLE {meta} DROP COLUMN outbox_id`)
		f.PrepareWrites()
		f.Is("roster", oracle.New().Classify(f.Store.(dialect.Roster).Announce(t.Context(), f.DB, "me", time.Hour)), dialect.Missing)
		check("[3 3 [] [4 5]]")
		f.Exec(`UPDATE {meta} SET step = NULL`)
		check("[3 3 [] [4 5]]")
		f.Exec(`UPDATE {meta} SET step = 4`)
		check("[4 3 [] [5]]")
		f.Exec(`UPDATE {meta} SET version = 4, step = 9`)
		check("[9 4 [] []]")
	})
}

func TestMigrateNamesTheUser(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f, user := unmigrated(t, server.DSN), "u"+storetest.Random()
		_, err := f.Store.Migrate(t.Context(), f.as(user).DB)
		f.Says(err, strings.ToUpper(user), "CREATE TABLE")
	})
}

func TestLeastPrivilegesInspect(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.PrepareWrites()
		for _, role := range []conformance.Role{conformance.Producer, conformance.Relay, conformance.Operator} {
			g := f.role(t, role)
			g.Migrate()
			found := g.Inspect()
			f.Is(string(role), []any{found.Version, found.Problems, found.Warnings}, "[5 [] []]")
		}
	})
}

func TestForeignKey(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Insert(storetest.Message("kept", ""), storetest.Message("free", ""))
		f.Exec(`CREATE TABLE {schema}.event (id RAW(16) CONSTRAINT "MINE" REFERENCES {ready} (id))`)
		f.Exec(`INSERT INTO {schema}.event (id) SELECT id FROM {ready} WHERE topic = ?`, "kept")
		f.Says(f.Inspect().Warnings, `foreign key "MINE"`)
		lease := f.Claim(1, "me")
		_, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, dialect.Settlement{Published: f.Refs("kept", "free")})
		f.Is("refused", []any{errors.Is(err, dialect.ErrConstraint), oracle.New().Classify(err)}, []any{true, dialect.Other})
		f.Settle(lease, dialect.Settlement{Published: f.Refs("free")})
	})
}

// TestSurroundings inspects what only the stand-in can set up in one statement.
func TestSurroundings(t *testing.T) {
	f := unmigrated(t, standInDSN(t))
	t.Run("Standby", func(t *testing.T) {
		f := f.in(t)
		f.DB = f.open(f.DSN, "READ_ONLY = TRUE")
		_, err := f.Store.Migrate(t.Context(), f.DB)
		f.Says(err, "STANDBY", "on the primary")
		f.Says(f.Inspect().Problems, "connect to the primary")
	})
	f.Migrate()
	t.Run("OtherPool", func(t *testing.T) {
		f := f.in(t)
		f.DB = sql.OpenDB(ora.Connector{DSN: f.DSN})
		defer f.DB.Close()
		f.DB.SetMaxOpenConns(1)
		f.Says(f.Inspect().Warnings, "oracle.Open")
		f.PrepareWrites()
	})
	t.Run("Policy", func(t *testing.T) {
		f := f.in(t)
		f.Exec(`CREATE POLICY tenants ON {ready} USING (lane = 0)`)
		f.Says(f.role(t, conformance.Relay).Inspect().Warnings, `policy "tenants"`)
		f.Is("warnings for an exempt user", f.Inspect().Warnings, "[]")
	})
}

func TestLostID(t *testing.T) { onEach(t, func(_ *testing.T, f *fixture) { f.lostID() }) }

func (f *fixture) lostID() {
	f.OK(f.Store.(sqlstore.Identifier).SetID(f.Context(), f.DB, [16]byte{15: 1}))
	f.Says(f.Inspect().Identity, "00000000000000000000000000000001", strings.ToUpper(f.Tables.Schema))
	f.Exec(`UPDATE {meta} SET outbox_id = NULL`)
	f.Says(f.Inspect().Warnings, "has no id")
	f.Migrate()
	f.Is("restored", f.Inspect().Identity != "", true)
}
