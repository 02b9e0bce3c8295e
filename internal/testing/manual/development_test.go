package manual_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/redis"
)

const developmentPage = "start/development.md"

func newTestOutbox(t *testing.T, db *sql.DB, d dialect.Dialect) *outbox.Outbox {
	t.Helper()
	box, err := outbox.New(db, d, outbox.Config{Prefix: "test_" + strings.ToLower(rand.Text()[:10])})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := box.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return box
}

func TestPrefixesKeepTestsApart(t *testing.T) {
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		mine, other := newTestOutbox(t, db, d), newTestOutbox(t, db, d)
		enqueueNote(t, mine, uuid.New(), "mine")
		if got := outboxtest.Published(t, other); len(got) != 0 {
			t.Errorf("the other outbox published %v, want nothing", got)
		}
		if got := outboxtest.Published(t, mine); len(got) != 1 {
			t.Errorf("published %v, want one message", got)
		}
	})
}

// After the reset, nothing old arrives, and a message may reuse an old id and revision.
func TestResetRecipe(t *testing.T) {
	inDocs(t)
	recipe := section(t, document(t, developmentPage), "Resetting a development setup")
	command := regexp.MustCompile("`redis-cli (\\w+) (\\w+)`").FindStringSubmatch(recipe)
	if command == nil {
		t.Fatal("the recipe has no command for Redis")
	}
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		broker := developmentBroker(t)
		box := migrated(t, db, d, outbox.Config{Revisions: true})
		id := uuid.New()
		enqueueNote(t, box, id, "handled")
		publishTo(t, box, broker)
		expectNote(t, box, broker, "handled")
		enqueueNote(t, box, uuid.New(), "left at the broker")
		publishTo(t, box, broker)
		enqueueNote(t, box, uuid.New(), "left in the outbox")
		operator, err := box.As("ada", "a forgotten pause")
		succeed(t, err)
		succeed(t, operator.Pause(t.Context(), outbox.Scope{}, time.Hour))

		for _, script := range blocks(recipe, "sql") {
			executeLines(t, db, script)
		}
		succeed(t, broker.Do(t.Context(), command[1], command[2]).Err())

		enqueueNote(t, box, id, "new")
		publishTo(t, box, broker)
		expectNote(t, box, broker, "new")
		if n := countOf(t, db, "billing_parked"); n != 0 {
			t.Errorf("the consumer has %d losses or failed messages, want none", n)
		}
	})
}

func TestRemovalLeavesNothing(t *testing.T) {
	inDocs(t)
	scripts := blocks(section(t, document(t, developmentPage), "Removing the outbox"), "sql")
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		migrated(t, db, d, outbox.Config{})
		executeLines(t, db, scripts[0])
		catalogs := []string{"sqlite_schema WHERE name NOT LIKE 'sqlite%'"}
		switch d.Name() {
		case "postgres":
			execute(t, db, scripts[1])
			catalogs = []string{"pg_depend WHERE refobjid = current_schema()::regnamespace"}
		case "mysql":
			executeLines(t, db, scripts[2])
			catalogs = []string{
				"information_schema.tables WHERE table_schema = DATABASE()",
				"information_schema.routines WHERE routine_schema = DATABASE()",
			}
		}
		for _, catalog := range catalogs {
			if n := countOf(t, db, catalog); n != 0 {
				t.Errorf("%d objects are left in %s", n, catalog)
			}
		}
	})
}

var orderNoted = outbox.Event[string]{Topic: "orders", Type: "order.noted"}

func enqueueNote(t *testing.T, box *outbox.Outbox, id uuid.UUID, note string) {
	t.Helper()
	m, err := orderNoted.Message("order-1", note)
	succeed(t, err)
	m.ID = id
	enqueueOne(t, box, m)
}

func enqueueOne(t *testing.T, box *outbox.Outbox, m outbox.Message) {
	t.Helper()
	succeed(t, box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, m)
		return err
	}))
}

func expectNote(t *testing.T, box *outbox.Outbox, broker *goredis.Client, want string) {
	t.Helper()
	if got := handleNotes(t, box, broker, 1); !slices.Equal(got, []string{want}) {
		t.Fatalf("handled %q, want %q", got, want)
	}
}

// handleNotes runs the consumer billing, in the database of box, until it has finished or parked n messages.
// It returns the handled notes, sorted.
func handleNotes(t *testing.T, box *outbox.Outbox, broker *goredis.Client, n int) (got []string) {
	t.Helper()
	source, err := redis.NewSource(&goredis.Options{Addr: broker.Options().Addr}, redis.SourceConfig{Streams: []string{"orders"}})
	succeed(t, err)
	billing := outboxtest.NewConsumer(t, box, consumer.Config{
		Name: "billing", Source: source, Revisions: true,
	})
	var mu sync.Mutex
	consumer.Handle(billing, orderNoted, func(_ context.Context, _ *sql.Tx, note string) error {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, note)
		return nil
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- billing.Run(ctx) }()
	await.True(t, "finished messages", func() bool {
		return countOf(t, box.DB(), folded(box.Dialect(), "billing_done"))+countOf(t, box.DB(), folded(box.Dialect(), "billing_parked")) >= n
	})
	stop()
	succeed(t, <-stopped)
	slices.Sort(got)
	return got
}

// developmentBroker starts an empty Redis that ends with the test.
func developmentBroker(t *testing.T) *goredis.Client {
	t.Helper()
	port := strconv.Itoa(freeport.For(t))
	cmd := exec.CommandContext(t.Context(), need.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", port, "--dir", t.TempDir(), "--save", "", "--appendonly", "yes")
	server, err := child.Start("Redis", cmd)
	succeed(t, err)
	t.Cleanup(server.Kill)
	client := goredis.NewClient(&goredis.Options{Addr: "127.0.0.1:" + port, MaxRetries: -1, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = client.Close() })
	await.NoError(t, "Redis", func(ctx context.Context) error { return client.Ping(ctx).Err() })
	return client
}

// executeLines runs a script that has one statement on each line.
func executeLines(t *testing.T, db *sql.DB, script string) {
	t.Helper()
	for line := range strings.Lines(script) {
		statement, _, _ := strings.Cut(line, ";")
		execute(t, db, statement)
	}
}

func countOf(t *testing.T, db *sql.DB, from string) (n int) {
	t.Helper()
	succeed(t, db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM "+from).Scan(&n))
	return n
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
