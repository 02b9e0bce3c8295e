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
	"github.com/outbox-suite/outbox/consumer"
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
			line = addedNothing.ReplaceAllString(line, "$1")
			all = append(all, line)
		}
		if err := errors.Join(rows.Err(), rows.Close()); err != nil { //nolint:sqlclosecheck // in a loop
			t.Fatal(err)
		}
	}
	return all
}

// addedNothing matches MySQL's default for a time, which releases up to 0.8.0 wrote without ADDTIME.
var addedNothing = regexp.MustCompile(`addtime\((utc_timestamp\(6\)),0\)`)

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
			for _, server := range optin.Servers(t, e.name) {
				t.Run(server.Version, func(t *testing.T) { test(t, e, server.DSN) })
			}
		})
	}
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

// fromEachSchema runs test on each engine, for each version but the newest.
func fromEachSchema(t *testing.T, test func(t *testing.T, e engine, server string, version int)) {
	t.Helper()
	onEach(t, func(t *testing.T, e engine, server string) {
		newest := len(e.steps(t))
		for version := 1; version < newest; version++ {
			t.Run(fmt.Sprint("from ", version), func(t *testing.T) {
				if 1 < version && version < newest-1 {
					level.Long(t, "repeats steps of the upgrade from version 1")
				}
				test(t, e, server, version)
			})
		}
	})
}

// TestUpgradeUnderLoad brings each version to the newest while producers work. A relay and a consumer refuse to start
// before that. Afterwards no message is lost, duplicated or out of order, and the tables equal those of a new schema.
func TestUpgradeUnderLoad(t *testing.T) {
	level.Gate(t, "upgrades a schema on each engine")
	fromEachSchema(t, func(t *testing.T, e engine, server string, version int) {
		ctx := t.Context()
		db, _ := e.database(t, server)
		e.apply(t, db, e.frozen(t, version))
		o, err := outbox.New(db, e.dialect, outbox.Config{Lanes: e.lanes()})
		must(t, err)
		if in, err := o.Inspect(ctx); err != nil || in.Version != version || len(in.Problems) > 0 {
			t.Fatalf("Inspect returned %+v, %v, want version %d without problems", in, err, version)
		}

		producers := startProducers(t, o)
		producers.await(5)
		refusesToStart(t, o)
		applied, err := o.Migrate(ctx)
		if err != nil || len(applied) != len(o.Schema())-version {
			t.Errorf("Migrate applied %v, %v, want every step after %d", applied, err, version)
		}
		producers.await(5)
		producers.stop()

		var broker outboxtest.Publisher
		r, err := relay.New(o, &broker, untilEmpty)
		must(t, err)
		must(t, r.Run(ctx))
		for i := range producers.written {
			var got, want []string
			for _, m := range broker.ByKey(fmt.Sprint("key ", i)) {
				got = append(got, string(m.Payload))
			}
			for n := range producers.written[i].Load() {
				want = append(want, fmt.Sprint(n))
			}
			if !slices.Equal(got, want) {
				t.Errorf("key %d: published %v, want 0 to %d", i, got, len(want)-1)
			}
		}
		must(t, o.Check(ctx))
		e.hasSchema(t, db, e.newSchema(t, server))
		callRoutines(t, o)
	})
}

// untilEmpty configures a relay that ends by itself, and that no stall makes publish twice.
var untilEmpty = relay.Config{UntilEmpty: true, Lease: time.Hour, PublishTimeout: time.Hour}

// refusesToStart checks that a relay and a consumer ask for a migration, and touch no message.
func refusesToStart(t *testing.T, o *outbox.Outbox) {
	t.Helper()
	var broker outboxtest.Publisher
	r, err := relay.New(o, &broker, untilEmpty)
	must(t, err)
	c, err := consumer.New(o, consumer.Config{Name: "billing-" + strings.ToLower(rand.Text()), Relay: relay.Config{UntilEmpty: true}})
	must(t, err)
	consumer.Handle(c, outbox.Event[int]{Type: "y"}, func(context.Context, *sql.Tx, int) error {
		t.Error("the consumer handled a message")
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	for name, run := range map[string]func(context.Context) error{"relay": r.Run, "consumer": c.Run} {
		if err := run(ctx); !errors.Is(err, outbox.ErrNotReady) || !strings.Contains(err.Error(), "outbox migrate") {
			t.Fatalf("the %s returned %v, want ErrNotReady and the remedy", name, err)
		}
	}
	if n := len(broker.Messages()); n > 0 {
		t.Errorf("the relay published %d messages", n)
	}
}

// producers enqueue numbered messages, each on a key of its own.
type producers struct {
	t       *testing.T
	written [3]atomic.Int64
	ended   atomic.Bool
	writing sync.WaitGroup
}

func startProducers(t *testing.T, o *outbox.Outbox) *producers {
	p := &producers{t: t}
	t.Cleanup(p.stop)
	for i := range p.written {
		p.writing.Go(func() {
			for ; !p.ended.Load(); time.Sleep(20 * time.Millisecond) { // leave the processor to the migration
				m := outbox.Message{Topic: "t", Type: "y", Key: fmt.Sprint("key ", i), Payload: strconv.AppendInt(nil, p.written[i].Load(), 10)}
				err := o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := o.Enqueue(ctx, tx, m)
					return err
				})
				if err != nil {
					t.Errorf("producer %d: %v", i, err)
					return
				}
				p.written[i].Add(1)
			}
		})
	}
	return p
}

// await waits until each producer has enqueued n further messages.
func (p *producers) await(n int64) {
	p.t.Helper()
	for i := range p.written {
		want := p.written[i].Load() + n
		await.True(p.t, "further messages", func() bool { return p.t.Failed() || p.written[i].Load() >= want })
	}
}

func (p *producers) stop() {
	p.ended.Store(true)
	p.writing.Wait()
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
