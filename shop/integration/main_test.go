package integration_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

// site is a database with tenants. The shop's pool connects through the proxy wire, and admin connects directly.
type site struct {
	tb          testing.TB
	dialect     dialect.Dialect
	admin, pool *sql.DB
	open        func() *sql.DB // opens a pool that bypasses the wire
	dsn         string
	wire        wire
	stem        string // the start of each schema name; empty on SQLite
	broker      broker
}

func (s *site) must(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
}

func (s *site) keep(db *sql.DB, err error) *sql.DB {
	s.must(err)
	s.tb.Cleanup(func() { db.Close() })
	return db
}

// onServers runs a test or a benchmark on each server.
func onServers[T interface {
	testing.TB
	Run(string, func(T)) bool
}](t T, test func(T, *site)) {
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t T) {
			if t, ok := any(t).(*testing.T); ok {
				t.Parallel()
			}
			for _, server := range optin.Servers(t, engine) {
				t.Run(server.Version, func(t T) {
					s, open := &site{tb: t, dialect: mysql.New(), stem: "s" + strings.ToLower(rand.Text()[:8]) + "_"}, mysql.Open
					if engine == "postgres" {
						s.dialect, open = postgres.New(), postgres.Open
					}
					s.dsn = server.DSN
					s.open = func() *sql.DB { return s.keep(open(server.DSN)) }
					s.admin, s.pool = s.open(), s.keep(open(dsns.WithHost(server.DSN, s.wire.start(s, dsns.Parse(server.DSN).Host))))
					test(t, s)
				})
			}
		})
	}
}

func onFile(t *testing.T) *site {
	s, path := &site{tb: t, dialect: sqlite.New()}, filepath.Join(t.TempDir(), "shop.db")
	s.open = func() *sql.DB { return s.keep(sqlite.Open(path)) }
	s.admin, s.pool = s.open(), s.open()
	return s
}

func (s *site) isPostgres() bool { return s.dialect.Name() == "postgres" }

// entry describes a tenant or a pattern. On SQLite, tenants differ by prefix.
func (s *site) entry(name, tenant string) *shop.Entry {
	e := &shop.Entry{
		Name: name, DB: s.pool, Dialect: s.dialect, Schema: s.stem + tenant, Publisher: &s.broker,
		Relay: relay.Config{PollMax: 100 * time.Millisecond, PurgeEvery: time.Second, Lease: time.Hour, Owner: "test"},
	}
	if s.stem == "" {
		e.Schema, e.Prefix = "", tenant
	}
	return e
}

// tenant creates an outbox. The shop is not told its number of lanes, and must read it from the schema.
func (s *site) tenant(name string) *outbox.Outbox {
	e := s.entry(name, name)
	o, err := outbox.New(s.admin, s.dialect, outbox.Config{Schema: e.Schema, Prefix: e.Prefix, Lanes: 3, Notify: s.isPostgres()})
	s.must(err)
	if s.stem != "" {
		s.tb.Cleanup(func() { s.drop(name) })
	}
	_, err = o.Migrate(s.tb.Context())
	s.must(err)
	return o
}

func (s *site) drop(tenant string) {
	statement := "DROP SCHEMA IF EXISTS " + s.stem + tenant
	if s.isPostgres() {
		statement += " CASCADE"
	}
	s.exec(s.admin, statement)
}

// exec runs a statement, and retries it after a deadlock with a relay.
func (s *site) exec(db dialect.DB, statement string) {
	s.tb.Helper()
	for {
		if _, err := db.ExecContext(context.Background(), statement); s.dialect.Classify(err) != dialect.Conflict {
			s.must(err)
			return
		}
	}
}

// lock locks a table as a migration does: against writes, or also against reads.
func (s *site) lock(table string, reads bool) (unlock func()) {
	c, err := s.admin.Conn(context.Background())
	s.must(err)
	end := "UNLOCK TABLES"
	if s.isPostgres() {
		end = "ROLLBACK"
		s.exec(c, "BEGIN; LOCK "+s.stem+table+map[bool]string{false: " IN SHARE MODE"}[reads])
	} else {
		s.exec(c, "SET wait_timeout = 600")
		s.exec(c, "LOCK TABLES "+s.stem+table+map[bool]string{false: " READ", true: " WRITE"}[reads])
	}
	unlock = sync.OnceFunc(func() { s.exec(c, end); c.Close() })
	s.tb.Cleanup(unlock)
	return unlock
}

func (s *site) run(cfg shop.Config, entries ...*shop.Entry) (_ *shop.Shop, stop func()) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.NewTextHandler(s.tb.Output(), nil))
	}
	sh, err := shop.New(cfg, entries...)
	s.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- sh.Run(ctx) }()
	stop = sync.OnceFunc(func() { cancel(); s.must(<-done) })
	s.tb.Cleanup(stop)
	return sh, stop
}

// enqueue commits messages without a wake-up.
func enqueue(o *outbox.Outbox, messages ...outbox.Message) ([]uuid.UUID, error) {
	tx, err := o.DB().BeginTx(context.Background(), nil)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback()
	ids, err := o.Enqueue(context.Background(), tx, messages...)
	if err != nil {
		return nil, err
	}
	return ids, tx.Commit()
}

func (s *site) send(o *outbox.Outbox, delay time.Duration) uuid.UUID {
	s.tb.Helper()
	ids, err := enqueue(o, outbox.Message{Topic: "orders", Type: "placed", Delay: delay})
	s.must(err)
	return ids[0]
}

// arrival waits for a message and returns when it was published.
func (s *site) arrival(id uuid.UUID) time.Time {
	s.tb.Helper()
	var at any
	await.True(s.tb, "a message", func() (ok bool) { at, ok = s.broker.Load(id); return ok })
	return at.(time.Time)
}

// serves waits until the shop serves exactly these outboxes. Their names are given without site.stem.
func (s *site) serves(sh *shop.Shop, want ...string) {
	s.tb.Helper()
	await.True(s.tb, "the outboxes "+strings.Join(want, " "), func() bool {
		var names []string
		for _, status := range sh.Status() {
			if status.Err == nil {
				names = append(names, strings.Replace(status.Name, s.stem, "", 1))
			}
		}
		return slices.Equal(names, want)
	})
}

// broker records when each id first arrived. Messages of the topic "noise" are only counted.
type broker struct {
	sync.Map
	noise atomic.Int64
}

func (b *broker) Publish(_ context.Context, messages []relay.Message) []error {
	for _, m := range messages {
		if m.Topic == "noise" {
			b.noise.Add(1)
		} else {
			b.LoadOrStore(m.ID, time.Now())
		}
	}
	return nil
}

// wire is a TCP proxy that counts open connections and requests. Each statement is at least
// one request.
type wire struct {
	open, requests atomic.Int64
	down           atomic.Bool
}

func (w *wire) Write(p []byte) (int, error) {
	if w.requests.Add(1); w.down.Load() {
		return 0, net.ErrClosed
	}
	return len(p), nil
}

func (w *wire) start(s *site, target string) string {
	l, err := new(net.ListenConfig).Listen(s.tb.Context(), "tcp", "127.0.0.1:0")
	s.must(err)
	s.tb.Cleanup(func() { l.Close() })
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			w.open.Add(1)
			go w.forward(client, target)
		}
	}()
	return l.Addr().String()
}

func (w *wire) forward(client net.Conn, target string) {
	defer w.open.Add(-1)
	defer client.Close()
	server, err := new(net.Dialer).DialContext(context.Background(), "tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server)
		client.Close()
	}()
	_, _ = io.Copy(io.MultiWriter(w, server), client)
}
