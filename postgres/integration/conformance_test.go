package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/costtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/movetest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

func TestConformance(t *testing.T) {
	level.Gate(t, "runs the conformance suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		enginetest.Conformance(t, target(t, server))
	})
}

// TestConformanceOddNames runs the suite where every name must be quoted, as users
// who have the privileges of schema/grants.sql and no others.
func TestConformanceOddNames(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	server := optin.Servers(t, "postgres")[0]
	odd := target(t, server)
	odd.As = as(t, server)
	odd.Place = func(ctx context.Context, own *conformance.Target, suffix string) (func(context.Context) error, error) {
		own.Schema, own.Prefix = `Odd "x" `+suffix, "order"
		return func(ctx context.Context) error { return run(ctx, server.DSN, "DROP SCHEMA "+quote(own.Schema)) },
			run(ctx, server.DSN, "CREATE SCHEMA "+quote(own.Schema))
	}
	enginetest.OtherNames(t, odd)
}

// TestWatermarkReaderIsFound checks that the late-commit scenario fails a store that resumes
// after the last row it read. It needs an engine with concurrent writers.
func TestWatermarkReaderIsFound(t *testing.T) {
	level.Long(t, "runs a scenario on a broken store")
	found := target(t, optin.Servers(t, "postgres")[0])
	found.Dialect = &watermark{Dialect: postgres.New(), seen: make(map[string]int64)}
	found.Patience = 5 * time.Second
	found.Known = nil
	report, err := conformance.Check(t.Context(), found, conformance.Options{Match: regexp.MustCompile("^Enqueue/LateCommitIsDelivered$")})
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Failed()) != 1 {
		t.Errorf("the scenario passes on a store that skips late commits: %+v", report.Results)
	}
}

// watermark is a faulty dialect whose stores resume reading after the last row that they read.
type watermark struct {
	dialect.Dialect
	mu   sync.Mutex
	seen map[string]int64
}

// Bind implements [dialect.Dialect].
func (w *watermark) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := w.Dialect.Bind(tables)
	return &watermarkStore{store, w, tables.Prefix}, err
}

type watermarkStore struct {
	dialect.Store
	of     *watermark
	prefix string
}

// Ready implements [dialect.Turn].
func (s *watermarkStore) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	key := fmt.Sprint(s.prefix, lane)
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	rows, err := s.Store.Ready(ctx, db, lane, max(after, s.of.seen[key]), limit)
	if len(rows) > 0 {
		s.of.seen[key] = rows[len(rows)-1].Seq
	}
	return rows, err
}

// TestWaitingSettleIsFound checks that a scenario fails a store that waits for open producers, and names the call.
func TestWaitingSettleIsFound(t *testing.T) {
	level.Long(t, "runs a scenario on a broken store")
	found := target(t, optin.Servers(t, "postgres")[0])
	found.Dialect = waiting{postgres.New()}
	found.Patience = 5 * time.Second
	report, err := conformance.Check(t.Context(), found, conformance.Options{Match: regexp.MustCompile("^Settle/WaitsForNoProducer$")})
	if err != nil {
		t.Fatal(err)
	}
	const want = "a settle of a held message beside a producer's open transaction"
	if failed := report.Failed(); len(failed) != 1 || !strings.Contains(failed[0].Got, want) {
		t.Errorf("got %+v, want a failure that names %s", report.Results, want)
	}
}

// waiting is a faulty dialect whose stores wait for all open producers before they hold a message.
type waiting struct{ dialect.Dialect }

// Bind implements [dialect.Dialect].
func (w waiting) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := w.Dialect.Bind(tables)
	return waitingStore{store, dialect.Expand("DO $$ BEGIN LOCK TABLE {ready} IN SHARE MODE; END $$", tables, quote)}, err
}

type waitingStore struct {
	dialect.Store
	lock string
}

// Settle implements [dialect.Turn].
func (s waitingStore) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, outcome dialect.Settlement) (bool, error) {
	if len(outcome.Hold) > 0 {
		if _, err := db.ExecContext(ctx, s.lock); err != nil {
			return false, err
		}
	}
	return s.Store.Settle(ctx, db, lease, ttl, outcome)
}

// TestLooseFenceIsFound checks that the fence scenario fails a store that reads the lease
// without locking it.
func TestLooseFenceIsFound(t *testing.T) {
	level.Long(t, "runs a scenario on a broken store")
	found := target(t, optin.Servers(t, "postgres")[0])
	found.Dialect = loose{postgres.New()}
	report, err := conformance.Check(t.Context(), found, conformance.Options{Match: regexp.MustCompile("^Settle/FenceHoldsTheLane$")})
	if err != nil {
		t.Fatal(err)
	}
	if failed := report.Failed(); len(failed) != 1 || !strings.Contains(failed[0].Got, "the fence does not hold") {
		t.Errorf("the scenario passes on a store whose fence does not lock: %+v", report.Results)
	}
}

// loose is a faulty dialect whose stores check the lease without a lock, then settle under whichever lease is current.
type loose struct{ dialect.Dialect }

// Bind implements [dialect.Dialect].
func (l loose) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := l.Dialect.Bind(tables)
	return &looseStore{store, dialect.Expand("{lane}", tables, quote)}, err
}

type looseStore struct {
	dialect.Store
	lane string
}

// Settle implements [dialect.Turn].
func (s *looseStore) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, what dialect.Settlement) (bool, error) {
	there := lease
	look := func() error {
		return db.QueryRowContext(ctx, "SELECT owner, epoch FROM "+s.lane+" WHERE lane = $1", lease.Lane).Scan(&there.Owner, &there.Epoch)
	}
	if err := look(); err != nil || there != lease {
		return false, err
	}
	if err := look(); err != nil {
		return false, err
	}
	return s.Store.Settle(ctx, db, there, ttl, what)
}

// TestWasteIsFound checks that the cost scenarios fail on a store that reads too many rows.
func TestWasteIsFound(t *testing.T) {
	level.Long(t, "runs scenarios on broken stores")
	costtest.Run(t, target(t, optin.Servers(t, "postgres")[0]), quote)
}

// dumps reports whether a pg_dump at least as new as the server is installed.
func dumps(t *testing.T, server *containers.Server) bool {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "pg_dump", "--version").Output()
	if err != nil {
		t.Logf("no dump and restore: pg_dump: %v", err)
		return false
	}
	have := regexp.MustCompile(`\d+`).Find(out)
	want, _, _ := strings.Cut(server.Version, ".")
	own, _ := strconv.Atoi(string(have))
	its, _ := strconv.Atoi(want)
	if own < its {
		t.Logf("no dump and restore: pg_dump is version %d and the server %d", own, its)
	}
	return own >= its
}

// restore copies the outbox to a new database on the other server with pg_dump and psql.
func restore(from, to string) func(context.Context, dialect.Tables) (*conformance.Copy, error) {
	return func(ctx context.Context, tables dialect.Tables) (*conformance.Copy, error) {
		what := []string{"--no-owner", "--no-privileges", "--table=" + quote(tables.Prefix) + "*"}
		if tables.Schema != "" {
			what = []string{"--no-owner", "--no-privileges", "--schema=" + quote(tables.Schema)}
		}
		script, err := client(ctx, from, nil, "pg_dump", what...)
		if err != nil {
			return nil, err
		}
		name := "copy_" + storetest.Random()
		if err := run(ctx, to, "CREATE DATABASE "+quote(name)); err != nil {
			return nil, err
		}
		copied := &conformance.Copy{Remove: func(ctx context.Context) error {
			return run(ctx, to, "DROP DATABASE "+quote(name))
		}}
		dsn := dsns.WithDatabase(to, name)
		copied.Open = enginetest.Opener(engine, dsn)
		if _, err := client(ctx, dsn, script, "psql", "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1"); err != nil {
			return nil, errors.Join(err, copied.Remove(ctx))
		}
		return copied, nil
	}
}

// client runs a PostgreSQL client program and returns its output.
func client(ctx context.Context, dsn string, stdin []byte, name string, args ...string) ([]byte, error) {
	u := dsns.Parse(dsn)
	// Pass the password in the environment to keep it out of process lists.
	password, _ := u.User.Password()
	u.User = url.User(u.User.Username())
	cmd := exec.CommandContext(ctx, name, append(args, "--dbname="+u.String())...)
	cmd.Env = append(os.Environ(), "PGPASSWORD="+password)
	var problems bytes.Buffer
	cmd.Stdin, cmd.Stderr = bytes.NewReader(stdin), &problems
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", name, err, problems.String())
	}
	return out, nil
}

func target(t *testing.T, server *containers.Server) conformance.Target {
	t.Helper()
	target := pgtest.Target(server, server.DSN)
	if dumps(t, server) {
		servers := optin.Servers(t, "postgres")
		target.Restore = restore(server.DSN, servers[len(servers)-1].DSN) // another server, if any
	}
	return target
}

// TestMove adds this engine's other versions, roles and odd names to the tests of package move.
func TestMove(t *testing.T) {
	level.Long(t, "moves whole outboxes")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		odd := target(t, server)
		odd.As, odd.Prefix = as(t, server), `O'd "x"`
		movetest.Run(t, odd, "Carries|Refuses")
	})
}
