package integration_test

import (
	"context"
	"database/sql"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/postgres/tail"
)

func TestMain(m *testing.M) { os.Exit(enginetest.Main(m, pgtest.Engine)) }

// fixture is one test's outbox and publication.
type fixture struct {
	*testing.T
	server *containers.Server
	db     *sql.DB
	box    *outbox.Outbox
	tables dialect.Tables
}

// onEach runs test on every server with a new outbox whose names need quoting.
func onEach(t *testing.T, test func(f *fixture)) {
	t.Helper()
	enginetest.EachServer(t, "postgres", func(t *testing.T, server *containers.Server) { test(newFixture(t, server)) })
}

func newFixture(t *testing.T, server *containers.Server) *fixture {
	t.Helper()
	f := &fixture{T: t, server: server}
	f.db = f.open(server.DSN)
	var err error
	f.box, err = outbox.New(f.db, postgres.New(), outbox.Config{Schema: `Tail's "x" ` + storetest.Random(), Prefix: `out'"box`, Lanes: 4})
	f.ok(err)
	f.tables = f.box.Tables()
	_, err = f.box.Migrate(t.Context())
	f.ok(err)
	f.ok(tail.Publish(t.Context(), f.db, f.tables))
	t.Cleanup(func() {
		for _, statement := range []string{"DROP PUBLICATION IF EXISTS " + f.publication(), "DROP SCHEMA {schema} CASCADE"} {
			if _, err := f.db.ExecContext(context.Background(), f.sql(statement)); err != nil {
				t.Errorf("%s: %v", statement, err)
			}
		}
	})
	return f
}

var quote = pgtest.Engine.Quote

// publication returns the quoted name of the publication.
func (f *fixture) publication() string {
	return quote(f.tables.Schema + "." + f.tables.Prefix + "_tail")
}

// sql fills the table names into text.
func (f *fixture) sql(text string) string { return dialect.Expand(text, f.tables, quote) }

func (f *fixture) open(dsn string) *sql.DB {
	f.Helper()
	db, err := postgres.Open(dsn)
	f.ok(err)
	f.Cleanup(func() { _ = db.Close() })
	return db
}

func (f *fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) exec(text string, args ...any) {
	f.Helper()
	if _, err := f.db.ExecContext(f.Context(), f.sql(text), args...); err != nil {
		f.Fatalf("%s: %v", text, err)
	}
}

// holds runs a query that returns one boolean.
func (f *fixture) holds(text string, args ...any) bool {
	f.Helper()
	var is bool
	if err := f.db.QueryRowContext(f.Context(), f.sql(text), args...).Scan(&is); err != nil {
		f.Fatalf("%s: %v", text, err)
	}
	return is
}

// enqueue enqueues messages without waking a relay.
func (f *fixture) enqueue(messages ...outbox.Message) {
	f.Helper()
	tx, err := f.db.BeginTx(f.Context(), nil)
	f.ok(err)
	defer func() { _ = tx.Rollback() }()
	_, err = f.box.Enqueue(f.Context(), tx, messages...)
	f.ok(err)
	f.ok(tx.Commit())
}

func message(key string) outbox.Message {
	return outbox.Message{Topic: "orders", Key: key, Type: "made", Payload: []byte(`{}`)}
}

// running is a started tail.
type running struct {
	f    *fixture
	stop func()

	mu     sync.Mutex
	wakes  int
	events []tail.Event
}

// start runs a tail until it is stopped or the test ends. It calls wake at every wake-up. If wake is nil, the extra
// wake-up after a commit is turned off, so that each commit counts once.
func (f *fixture) start(db *sql.DB, cfg tail.Config, wake func()) *running {
	f.Helper()
	r := &running{f: f}
	cfg.Observe = func(e tail.Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = append(r.events, e)
	}
	t, err := tail.New(db, f.tables, func() {
		r.mu.Lock()
		r.wakes++
		r.mu.Unlock()
		if wake != nil {
			wake()
		}
	}, cfg)
	f.ok(err)
	if wake == nil {
		*peek.Field[time.Duration](t, "again") = time.Hour // so that wake-ups can be counted
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.Run(ctx)
	}()
	r.stop = func() {
		cancel()
		<-done
	}
	f.Cleanup(r.stop)
	return r
}

// woken counts the wake-ups.
func (r *running) woken() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wakes
}

// seen returns the events of one type, in order.
func seen[E tail.Event](r *running) (all []E) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.events {
		if e, ok := e.(E); ok {
			all = append(all, e)
		}
	}
	return all
}

// streaming waits for the nth stream and its first wake-up, and returns its slot.
func (r *running) streaming(n int) string {
	r.f.Helper()
	await.True(r.f, "a stream", func() bool { return len(seen[tail.Streaming](r)) >= n && r.woken() >= n })
	return seen[tail.Streaming](r)[n-1].Slot
}

// latest waits for a stream, and returns the number and slot of the newest. With a short
// Config.Every, a stall on the machine can replace a stream at any time.
func (r *running) latest() (n int, slot string) {
	r.f.Helper()
	n = max(1, len(seen[tail.Streaming](r)))
	return n, r.streaming(n)
}

// gone waits until the server has dropped the slot.
func (f *fixture) gone(slot string) {
	f.Helper()
	await.True(f, "the end of slot "+slot, func() bool {
		return f.holds("SELECT NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1)", slot)
	})
}

// lost waits until a stream fails with an error that contains the text.
func (r *running) lost(why string) {
	r.f.Helper()
	await.True(r.f, "the stream to fail with "+why, func() bool { return r.hasLost(why) })
}

func (r *running) hasLost(why string) bool {
	return slices.ContainsFunc(seen[tail.Lost](r), func(l tail.Lost) bool { return strings.Contains(l.Err.Error(), why) })
}

// proxied returns a proxy to the server, and a pool that connects through it.
func (f *fixture) proxied() (*proxy.Proxy, *sql.DB) {
	f.Helper()
	p, err := proxy.Listen(f.Context(), dsns.Parse(f.server.DSN).Host)
	f.ok(err)
	f.Cleanup(p.Close)
	return p, f.open(dsns.WithHost(f.server.DSN, p.Addr()))
}

// openWriter starts a transaction that makes the creation of a slot wait.
func (f *fixture) openWriter() *sql.Tx {
	f.Helper()
	tx, err := f.db.BeginTx(f.Context(), nil)
	f.ok(err)
	_, err = tx.ExecContext(f.Context(), `SELECT txid_current()`)
	f.ok(err)
	return tx
}

// wakesAgain enqueues a message and waits for its wake-up.
func (r *running) wakesAgain() {
	r.f.Helper()
	before := r.woken()
	r.f.enqueue(message("a"))
	await.True(r.f, "a wake-up by the new stream", func() bool { return r.woken() > before })
}
