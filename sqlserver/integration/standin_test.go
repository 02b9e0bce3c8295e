package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/standin/tds"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// starter returns a function that starts one stand-in on the first PostgreSQL server named, if there is one.
func starter(options tds.Options) func() (*tds.Server, error) {
	return sync.OnceValues(func() (*tds.Server, error) {
		dsns := strings.Fields(os.Getenv("OUTBOX_TEST_POSTGRES_DSN"))
		if len(dsns) == 0 {
			return nil, nil
		}
		s, err := tds.StartWith(context.Background(), dsns[0], options)
		if err == nil {
			madeMu.Lock()
			defer madeMu.Unlock()
			drops = append(drops, func() error { return s.Close(context.Background()) })
		}
		return s, err
	})
}

// starters has a stand-in for each value of the two snapshot settings.
var starters = map[string]func() (*tds.Server, error){
	"ON":  starter(tds.Options{ReadCommittedSnapshot: true, AllowSnapshotIsolation: true}),
	"OFF": starter(tds.Options{}),
}

// standIn returns the database of the stand-in that has snapshots.
func standIn(t *testing.T) database {
	t.Helper()
	return standInWith(t, "ON")
}

// standInWith returns a stand-in's database. Without one it skips the test, or fails it if
// OUTBOX_REQUIRE names sqlserver-standin.
func standInWith(t *testing.T, snapshots string) database {
	t.Helper()
	level.Server(t, "the stand-in")
	s, err := starters[snapshots]()
	if err != nil {
		t.Fatal(err)
	}
	if s == nil {
		need.Missing(t, "sqlserver-standin", "name a PostgreSQL server in OUTBOX_TEST_POSTGRES_DSN")
	}
	return database{dsn: s.DSN(), rcsi: snapshots, standIn: s}
}

// needsServer skips a test on the stand-in, which lacks the feature.
func (d database) needsServer(t *testing.T, feature string) {
	t.Helper()
	if d.standIn != nil {
		t.Skip("the stand-in has no " + feature)
	}
}

// watch returns a function that lists the batches that the stand-in has executed since watch was called.
func (f *fixture) watch() (executed func() []string) {
	executed, stop := f.standIn.Record()
	f.Cleanup(stop)
	return executed
}

// TestEveryStatementRuns fails if a statement of the dialect is never executed. The
// helpers it calls check what each statement does.
func TestEveryStatementRuns(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	executed := f.watch()
	f.Migrate()
	emptied := func() { f.CheckEmptied("TRUNCATE TABLE") }
	for _, part := range []func(){f.everything, f.CheckLongExcept, f.CheckRequeue, f.CheckRevisions, f.CheckViews, f.CheckRoster, f.counters, emptied, f.CheckLostID} {
		part()
		f.Clear()
	}
	f.CheckNeighbors()
	unqualified := f.in(t) // Inspect checks where its names lead
	unqualified.Tables.Schema, unqualified.Tables.Prefix = "", "p"+storetest.Random()
	unqualified.Bind()
	unqualified.Migrate()
	unqualified.Inspect()
	locking := unmigrated(t, standInWith(t, "OFF"))
	locking.Tables = f.Tables
	locking.Bind()
	locking.Migrate()
	executedLocking := locking.watch()
	locking.readBesideProducer()
	all := slices.Concat(executed(), executedLocking())
	for field, statement := range reflect.ValueOf(f.Store).Elem().FieldByName("sql").Fields() {
		if !slices.ContainsFunc(all, func(text string) bool {
			if statement.Kind() == reflect.String {
				return text == statement.String()
			}
			// A filter's conditions are inserted between the statement's two parts.
			return strings.HasPrefix(text, statement.Field(0).String()) && strings.HasSuffix(text, statement.Field(1).String())
		}) {
			t.Errorf("statement %s was not executed", field.Name)
		}
	}
}

// TestStandInRefuses checks that the stand-in refuses what SQL Server refuses, even where
// PostgreSQL would accept it.
func TestStandInRefuses(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	for _, c := range []struct {
		text string
		arg  any
		want int32
	}{
		{`SELECT @p1`, sql.NullInt64{}, 0},
		{`SELECT @p1`, []byte(nil), 0},
		{`SELECT @p1`, sql.Null[int64]{}, 8009},
		{`SELECT @p1`, nil, 8009},
		{`SELECT @p1`, time.Unix(0, 0), 8009},
		{`SELECT @p2`, 1, 137},
		{`SELECT @p1 LIMIT 1`, 1, 102},
		{`SELECT @p1::int`, 1, 102},
		{`SELECT @p1 = 1`, 1, 102},
		{`SELECT LENGTH(@p1)`, "x", 102},
		{`SELECT 1 FROM {ready} WHERE topic = @p1`, "text", 102},
		{`SELECT @p1 FROM {ready} WITH (FORCESEK)`, 1, 102},
		{`SELECT @p1 FROM {ready} WITH (READPAST)`, 1, 102},
		{`SELECT @p1 FROM {ready} WITH (INDEX ({name:done_id}))`, 1, 308},
		{`UPDATE {lane} SET served_at = DATEADD(microsecond, @p1, served_at)`, int64(1 << 31), 8115},
		{`UPDATE {lane} SET owner = @p1`, make([]byte, 256), 2628},
	} {
		_, err := f.DB.ExecContext(t.Context(), f.SQL(c.text), c.arg)
		if got, _ := errors.AsType[mssql.Error](err); got.Number != c.want || (err == nil) != (c.want == 0) {
			t.Errorf("%s with a %T: %v, want error %d", c.text, c.arg, err, c.want)
		}
	}
}

func TestReadsRefuseSecondary(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	f.CheckReadsRefuse(f.Open(with(f.DSN, "ApplicationIntent", "ReadOnly")), "without ApplicationIntent=ReadOnly")
}

// TestMigrateOnSecondary uses the stand-in, because a real secondary needs a cluster.
func TestMigrateOnSecondary(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	_, err := f.Store.Migrate(t.Context(), f.Open(with(f.DSN, "ApplicationIntent", "ReadOnly")))
	f.Says(err, "migrate on the primary")
	f.HasClass(err, dialect.ReadOnly)
}

func TestKeyStatements(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	t.Chdir("..") // the grammar check reads the engine's testdata
	storetest.Golden(t, "key.sql", f.KeyStatements())
}

// TestBuiltStatements records the statements that are built as they are needed, for the grammar check.
func TestBuiltStatements(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	for file, record := range map[string]func(*fixture, func() []string) string{
		"move.sql":   (*fixture).MoveStatements,
		"probe.sql":  (*fixture).ProbeStatements,
		"repair.sql": (*fixture).RepairStatements,
		"call.sql":   (*fixture).CallStatements,
	} {
		t.Run(file, func(t *testing.T) {
			f := unmigrated(t, standIn(t))
			f.Migrate()
			executed := f.watch()
			t.Chdir("..") // the grammar check reads the engine's testdata
			storetest.Golden(t, file, record(f, executed))
		})
	}
}
