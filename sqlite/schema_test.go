package sqlite_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// newFixture returns a fixture without tables. Only its store's pool waits for the disk.
func newFixture(tb testing.TB) *storetest.Fixture {
	tb.Helper()
	f := unmigrated(tb, storetest.Lanes)
	f.DB, f.Plain = f.Open(f.DSN), f.DB
	return &f.Fixture
}

func TestSchema(t *testing.T) {
	level.Long(t, "migrates, damages and restores many schemas")
	storetest.Schema{
		Unmigrated: func(t *testing.T) *storetest.Fixture { return newFixture(t) },
		Catalog: func(f *storetest.Fixture) []string {
			return f.List(`SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY name`)
		},
		Everything: func(f *storetest.Fixture) {
			f.Everything()
			f.Is("the server is SQLite 3", strings.HasPrefix(f.Inspect().Server, "SQLite 3."), true)
		},
		Truncate: "DELETE FROM",
		Skip:     map[string]string{"NoLaneCheck": "the check has no name to drop it by", "NoLaneCheckInUse": "the check has no name to drop it by"},
		Losses:   losses,
		Taken:    map[string]string{"{name:audit_id}": `CREATE TABLE {schema}.orders (id int); CREATE INDEX {name:audit_id} ON {schema}.orders (id)`},
		Plain: storetest.PlainSQL{
			Text: "'%s'", Bytes: "x'%x'",
			Refuses: map[string]string{
				"ShortID":     `{ready} (lane, id, topic, type) VALUES (0, randomblob(15), {x}, {x})`,
				"TextID":      `{ready} (lane, id, topic, type) VALUES (0, '0123456789abcdef', {x}, {x})`,
				"TextPayload": `{ready} (lane, id, topic, type, payload) VALUES (0, {id}, {x}, {x}, 'text')`,
			},
			Accepts: []string{"LongTopic", "OwnSeq", "HeldWithoutKey"},
		},
	}.Run(t)
}

// TestMigrate checks the lanes' rows, and that Inspect looks for exactly the objects that Migrate
// creates.
func TestMigrate(t *testing.T) {
	for _, lanes := range []int{1, 2, 16, 1000, 1024} {
		f := fresh(t, lanes)
		f.Is("lanes", f.one(`SELECT count(*), min(lane), max(lane), sum(epoch) FROM {lane}`), fmt.Sprint(lanes, 0, lanes-1, 0))
		applied, err := f.Store.Migrate(f.Context(), f.DB)
		f.OK(err)
		in := f.inspect()
		f.Is("applied again, version, lanes, problems", fmt.Sprint(applied, in.Version, in.Lanes, in.Problems), fmt.Sprintf("[] 7 %d []", lanes))
		made := f.List(`SELECT name FROM sqlite_schema WHERE name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY name`)
		f.Is("objects", made, slices.Sorted(slices.Values(sqlite.Objects(f.Store))))
	}
}

// TestMigrateRaced runs migrations concurrently, also on pools that do not come from Open.
func TestMigrateRaced(t *testing.T) {
	const racers, rounds = 8, 6
	for round := range rounds {
		path := filepath.Join(t.TempDir(), fmt.Sprint(round, ".db"))
		type result struct {
			applied []int
			err     error
		}
		results := make(chan result)
		start := make(chan struct{})
		for range racers {
			db := open(t, path+"?"+patient)
			if round%2 == 0 { // not even in WAL mode, and with deferred transactions
				db = openDSN(t, path+"?"+patient)
			}
			store := bind(t, dialect.Tables{Prefix: odd, Lanes: 16})
			go func() {
				<-start
				applied, err := store.Migrate(t.Context(), db)
				results <- result{applied, err}
			}()
		}
		close(start)
		applied := 0
		for range racers {
			r := <-results
			if r.err != nil {
				t.Errorf("round %d: %v", round, r.err)
			}
			applied += len(r.applied)
		}
		if applied != 7 {
			t.Errorf("round %d: %d versions were applied in all, want 7", round, applied)
		}
	}
}

// TestMigrateKeepsNoLock checks that Migrate takes no lock if the schema is current. The test creates a table with the
// lock table's name, so any attempt to lock fails.
func TestMigrateKeepsNoLock(t *testing.T) {
	f := fresh(t, 2)
	f.Exec(`CREATE TABLE {name:migration} (x)`)
	if applied, err := f.Store.Migrate(f.Context(), f.DB); err != nil || len(applied) > 0 {
		t.Errorf("Migrate returned %v, %v, want no versions and no error", applied, err)
	}
}

func TestInspectFindsProblems(t *testing.T) {
	f := fresh(t, 4)
	f.DB.SetMaxOpenConns(1)
	inspect := func(store dialect.Store, db dialect.DB, problems ...string) {
		t.Helper()
		in, err := store.Inspect(f.Context(), db)
		f.OK(err)
		f.findings(in.Problems, problems...)
	}
	inspect(f.Store, open(t, f.DSN))
	inspect(f.Store, openDSN(t, f.DSN), "busy_timeout is 0")
	inspect(f.Store, openDSN(t, f.DSN+"?_busy_timeout=1000&_query_only=1"), "read-only")
	inspect(f.Store, openDSN(t, "file:"+strings.ReplaceAll(f.DSN, " ", "%20")+"?_busy_timeout=1000&mode=ro"), "read-only")

	writer, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	inspect(f.Store, openDSN(t, f.DSN+"?_busy_timeout=1")) // a concurrent writer is fine
	f.OK(writer.Rollback())

	journal := fresh(t, 4)
	journal.Exec(`PRAGMA journal_mode = DELETE`)
	name := journal.DSN + "?_busy_timeout=1000"
	inspect(journal.Store, openDSN(t, name), "journal_mode is delete")
}

func TestInspectWithoutFolder(t *testing.T) {
	f := fresh(t, 4)
	_, err := f.Store.Inspect(f.Context(), openDSN(t, filepath.Join(t.TempDir(), "no", "such.db")))
	if err == nil || !strings.Contains(err.Error(), "but not its folder") || sqlite.New().Classify(err) != dialect.Transient {
		t.Errorf("Inspect returned %v, want a transient error about the folder", err)
	}
}
