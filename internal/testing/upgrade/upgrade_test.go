package upgrade

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/releases"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

var update = flag.Bool("update", false, "write the DDL that testdata lacks")

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

// engine describes an engine that tests can run.
type engine struct {
	name, ddl string // ddl is the folder of testdata
	dialect   dialect.Dialect
	open      func(dsn string) (*sql.DB, error)
	drop      string // drops a database; empty for files
	// cut splits DDL into pieces that the driver can run.
	cut func(ddl string) []string
	// catalog holds the queries that describe a schema.
	catalog []string
}

func whole(ddl string) []string      { return []string{ddl} }
func statements(ddl string) []string { return strings.Split(strings.TrimSpace(ddl), ";\n") }

var inMySQL = []string{
	`SELECT CONCAT_WS(' ', table_name, column_name, column_type, is_nullable, column_default, extra, collation_name)
		FROM information_schema.columns WHERE table_schema = DATABASE() ORDER BY table_name, column_name`,
	`SELECT CONCAT_WS(' ', table_name, index_name, non_unique, seq_in_index, column_name)
		FROM information_schema.statistics WHERE table_schema = DATABASE() ORDER BY table_name, index_name, seq_in_index`,
	`SELECT CONCAT_WS(' ', constraint_name, check_clause)
		FROM information_schema.check_constraints WHERE constraint_schema = DATABASE() ORDER BY constraint_name`,
}

var engines = []engine{
	{
		"postgres", "postgres", postgres.New(), postgres.Open, "DROP DATABASE %s", whole,
		[]string{
			`SELECT concat_ws(' ', table_name, column_name, data_type, is_nullable, column_default, is_identity, collation_name)
				FROM information_schema.columns WHERE table_schema = 'public' ORDER BY table_name, column_name`,
			`SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname`,
			`SELECT concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid))
				FROM pg_constraint WHERE connamespace = 'public'::regnamespace ORDER BY conrelid, conname`,
		},
	},
	{"mysql", "mysql", mysql.New(), mysql.Open, "DROP DATABASE %s", statements, inMySQL},
	{"mariadb", "mysql", mysql.New(), mysql.Open, "DROP DATABASE %s", statements, inMySQL},
	{
		"sqlite", "sqlite", sqlite.New(), sqlite.Open, "", whole,
		[]string{`SELECT concat_ws(' ', name, sql) FROM sqlite_schema ORDER BY name`},
	},
}

// lanes returns the number of lanes in the frozen schemas.
func (e engine) lanes() int { return cmp.Or(e.dialect.Capabilities().Lanes, 16) }

// steps returns the steps of the newest schema, with the default names.
func (e engine) steps(t *testing.T) []dialect.Step {
	t.Helper()
	store, err := e.dialect.Bind(dialect.Tables{Prefix: "outbox", Lanes: e.lanes()})
	must(t, err)
	return store.Steps()
}

// fixture returns the path of a version's frozen DDL.
func (e engine) fixture(version int) string {
	return filepath.Join("testdata", e.ddl, fmt.Sprint(version)+".sql")
}

// database returns an empty database and its DSN for the command.
func (e engine) database(t *testing.T, dsn string) (*sql.DB, string) {
	t.Helper()
	open := func(dsn string) *sql.DB {
		db, err := e.open(dsn)
		must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	if e.drop == "" {
		path := filepath.Join(t.TempDir(), "outbox.db")
		return open(path + "?_busy_timeout=300000"), "sqlite:" + path
	}
	server := open(dsn)
	name := "upgrade_" + strings.ToLower(rand.Text()[:10])
	if _, err := server.ExecContext(t.Context(), "CREATE DATABASE "+name); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := server.ExecContext(context.Background(), strings.Replace(e.drop, "%s", name, 1)); err != nil {
			t.Error(err)
		}
	})
	dsn = dsns.WithDatabase(dsn, name)
	return open(dsn), dsn
}

// cataloged lists the objects of a database's schema.
func (e engine) cataloged(t *testing.T, db *sql.DB) (all []string) {
	t.Helper()
	for _, query := range e.catalog {
		rows, err := db.QueryContext(t.Context(), query)
		must(t, err)
		for rows.Next() {
			var line string
			must(t, rows.Scan(&line))
			if e.name == "sqlite" {
				line = sameSpelling(line)
			}
			all = append(all, line)
		}
		if err := errors.Join(rows.Err(), rows.Close()); err != nil { //nolint:sqlclosecheck // in a loop
			t.Fatal(err)
		}
	}
	return all
}

// spelling matches comments and white space. SQLite stores both.
var spelling = regexp.MustCompile(`(\s|--.*|/\* now \*/)+`)

// sameSpelling removes the differences between the text that SQLite has stored for releases up to 0.7.0 and for later ones.
func sameSpelling(definition string) string {
	return strings.ReplaceAll(spelling.ReplaceAllString(definition, " "), " default (", " DEFAULT (")
}

// hasSchema checks that a database has exactly these objects.
func (e engine) hasSchema(t *testing.T, db *sql.DB, want []string) {
	t.Helper()
	if got := e.cataloged(t, db); !slices.Equal(got, want) || len(want) < 10 {
		t.Errorf("the schema is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// frozen returns the DDL of a version as it was released.
func (e engine) frozen(t *testing.T, version int) string {
	t.Helper()
	ddl, err := os.ReadFile(e.fixture(version))
	must(t, err)
	return string(ddl)
}

func (e engine) apply(t *testing.T, db *sql.DB, ddl string) {
	t.Helper()
	for _, statement := range e.cut(ddl) {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
}

// onEach runs test on every server of every engine. The engines run in parallel.
func onEach(t *testing.T, test func(t *testing.T, e engine, dsn string)) {
	t.Helper()
	for _, e := range engines {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			if e.drop == "" {
				test(t, e, "")
				return
			}
			for _, server := range containers.Servers(t, e.name) {
				t.Run(server.Version, func(t *testing.T) { test(t, e, server.DSN) })
			}
		})
	}
}

// These types simulate an older program, which accepts its own schema and lacks newer operations.
type (
	older      struct{ dialect.Dialect }
	olderStore struct{ dialect.Store }
)

func (o older) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := o.Dialect.Bind(tables)
	return olderStore{store}, err
}

func (s olderStore) Inspect(ctx context.Context, db dialect.DB) (dialect.Inspection, error) {
	in, err := s.Store.Inspect(ctx, db)
	in.Version = len(s.Steps())
	return in, err
}

// TestFixtures checks that testdata has the DDL of every version. The newest may change until it is released.
func TestFixtures(t *testing.T) {
	for _, e := range engines {
		steps := e.steps(t)
		var ddl strings.Builder
		for i, step := range steps {
			ddl.WriteString(step.SQL)
			path := e.fixture(i + 1)
			frozen, err := os.ReadFile(path)
			outdated := err != nil || i+1 == len(steps) && i+1 > releases.Last().Schema && string(frozen) != ddl.String()
			if outdated && *update {
				must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(ddl.String()), 0o644)))
			} else if outdated {
				t.Errorf("%s: testdata lacks the DDL of version %d: go test ./internal/testing/upgrade -run TestFixtures -update", e.name, i+1)
			}
		}
	}
}

// TestUpgradeUnderLoad brings each version to the newest while its producers and its
// relay work: no message is lost, duplicated or out of order, and the tables equal those of
// a new schema.
func TestUpgradeUnderLoad(t *testing.T) {
	onEach(t, func(t *testing.T, e engine, dsn string) {
		newest := len(e.steps(t))
		for version := 1; version < newest; version++ {
			t.Run(fmt.Sprint("from ", version), func(t *testing.T) {
				if 1 < version && version < newest-1 {
					level.Long(t, "repeats steps of the upgrade from version 1")
				}
				e.upgrade(t, dsn, version)
			})
		}
	})
}

func (e engine) upgrade(t *testing.T, dsn string, version int) {
	t.Helper()
	db, _ := e.database(t, dsn)
	e.apply(t, db, e.frozen(t, version))
	newest, err := outbox.New(db, e.dialect, outbox.Config{Lanes: e.lanes()})
	must(t, err)
	if in, err := newest.Inspect(t.Context()); err != nil || in.Version != version || len(in.Problems) > 0 {
		t.Fatalf("Inspect returned %+v, %v, want version %d without problems", in, err, version)
	}
	running, err := outbox.New(db, older{e.dialect}, outbox.Config{Lanes: e.lanes()})
	must(t, err)

	// Start a relay and producers that behave like those of the old version.
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var broker outboxtest.Publisher
	var enqueued, settled atomic.Int64
	r, err := relay.New(running, &broker, relay.Config{
		PollMin: time.Millisecond, PollMax: 10 * time.Millisecond,
		Lease: time.Hour, PublishTimeout: time.Hour, // otherwise a stall would cause duplicates
		Observer: relay.ObserverFunc(func(e relay.Event) {
			if e, ok := e.(relay.Settled); ok {
				settled.Add(int64(e.Published))
			}
		}),
	})
	must(t, err)
	relayed := make(chan error, 1)
	go func() { relayed <- r.Run(ctx) }()
	const producers = 3
	written := make([]int, producers)
	var ended atomic.Bool
	var writing sync.WaitGroup
	for i := range producers {
		writing.Go(func() {
			for ; !ended.Load(); time.Sleep(5 * time.Millisecond) { // leave the processor to the migration
				if enqueued.Load()-settled.Load() > 100 { // let the relay catch up
					continue
				}
				err := running.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := running.Enqueue(ctx, tx, outbox.Message{
						Topic: "t", Type: "y", Key: fmt.Sprint("key ", i), Payload: strconv.AppendInt(nil, int64(written[i]), 10),
					})
					return err
				})
				if err != nil {
					t.Errorf("producer %d: %v", i, err)
					return
				}
				written[i]++
				enqueued.Add(1)
			}
		})
	}
	stopWriting := func() {
		ended.Store(true)
		writing.Wait()
	}
	defer stopWriting()
	published := func(n int64) {
		t.Helper()
		await.True(t, fmt.Sprint(n, " published messages"), func() bool { return settled.Load() >= n })
	}

	published(50)
	applied, err := newest.Migrate(ctx)
	if err != nil || len(applied) != len(newest.Schema())-version {
		t.Errorf("Migrate applied %v, %v, want every step after %d", applied, err, version)
	}
	published(enqueued.Load() + 50)

	stopWriting()
	published(enqueued.Load())
	stop()
	if err := <-relayed; err != nil {
		t.Error(err)
	}
	for i, n := range written {
		var got []string
		for _, m := range broker.ByKey(fmt.Sprint("key ", i)) {
			got = append(got, string(m.Payload))
		}
		for k := range max(n, len(got)) {
			if k >= len(got) || k >= n || got[k] != fmt.Sprint(k) {
				t.Errorf("key %d: %d messages were written and %d published, but the order breaks at message %d", i, n, len(got), k)
				break
			}
		}
	}
	if err := newest.Check(t.Context()); err != nil {
		t.Error(err)
	}
	if s, err := newest.Stats(t.Context()); err != nil || s.Ready+s.Retry+s.Held+s.Dead != 0 {
		t.Errorf("Stats returned %+v, %v, want no waiting message", s, err)
	}
	e.hasSchema(t, db, e.newSchema(t, dsn))
	callRoutines(t, newest)
}

// newSchemas holds the results of newSchema by the server's DSN.
var newSchemas sync.Map

// newSchema lists the objects that Migrate creates in an empty database.
func (e engine) newSchema(t *testing.T, dsn string) []string {
	t.Helper()
	if objects, ok := newSchemas.Load(dsn); ok {
		return objects.([]string)
	}
	fresh, _ := e.database(t, dsn)
	made, err := outbox.New(fresh, e.dialect, outbox.Config{Lanes: e.lanes()})
	must(t, err)
	if _, err := made.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	objects := e.cataloged(t, fresh)
	newSchemas.Store(dsn, objects)
	return objects
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
