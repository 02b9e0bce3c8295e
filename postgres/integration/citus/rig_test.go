package citus_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// A rig is a private cluster with a broker.
type rig struct {
	testing.TB
	*citus.Cluster
	db     *sql.DB // of the coordinator
	broker *broker
	url    brokerURL
}

func newRig(tb testing.TB, cluster *citus.Cluster) *rig {
	tb.Helper()
	r := &rig{TB: tb, Cluster: cluster, broker: new(broker)}
	r.db = r.open(r.Coordinator.DSN)
	r.db.SetMaxOpenConns(0) // producers may hang on a frozen worker
	server := httptest.NewServer(r.broker)
	tb.Cleanup(server.Close)
	r.url = brokerURL(server.URL)
	return r
}

func (r *rig) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) open(dsn string) *sql.DB {
	r.Helper()
	db, err := postgres.Open(dsn)
	r.ok(err)
	r.Cleanup(func() { db.Close() })
	return db
}

// openWith returns a pool of the coordinator, with further options in its DSN and a changed configuration.
func (r *rig) openWith(options string, change func(*pgx.ConnConfig)) *sql.DB {
	r.Helper()
	config, err := pgx.ParseConfig(r.Coordinator.DSN + options)
	r.ok(err)
	change(config)
	db := stdlib.OpenDB(*config)
	r.Cleanup(func() { db.Close() })
	return db
}

func (r *rig) exec(statement string, args ...any) {
	r.Helper()
	_, err := r.db.ExecContext(r.Context(), statement, args...)
	r.ok(err)
}

// number returns the result of a query. It retries, because a restart leaves dead connections behind.
func (r *rig) number(db *sql.DB, query string, args ...any) (n int) {
	r.Helper()
	await.NoError(r, query, func(ctx context.Context) error { return db.QueryRowContext(ctx, query, args...).Scan(&n) })
	return n
}

// recoverSoon makes Citus recover prepared transactions sooner. By default, that takes up to a minute.
func (r *rig) recoverSoon() {
	r.Helper()
	r.exec("ALTER SYSTEM SET citus.recover_2pc_interval = '1s'")
	r.exec("SELECT pg_reload_conf()")
}

// workerOf returns the worker that holds a distributed schema.
func (r *rig) workerOf(schema string) *citus.Node {
	r.Helper()
	port := r.number(r.db, `SELECT nodeport FROM pg_dist_shard JOIN pg_dist_shard_placement USING (shardid)
		WHERE logicalrelid = $1::text::regclass`, schema+".outbox")
	return r.Workers[slices.IndexFunc(r.Workers, func(n *citus.Node) bool { return n.Port == port })]
}

// createSchema creates a distributed schema.
func (r *rig) createSchema(schema string) {
	r.Helper()
	r.exec("CREATE SCHEMA " + schema)
	r.distribute(schema)
}

func (r *rig) distribute(schema string) {
	r.Helper()
	r.exec("SELECT citus_schema_distribute($1::text::regnamespace)", schema)
}

func (r *rig) migrate(schema string) *outbox.Outbox {
	r.Helper()
	box, err := outbox.New(r.db, postgres.New(), outbox.Config{Schema: schema})
	r.ok(err)
	_, err = box.Migrate(r.Context())
	r.ok(err)
	return box
}

// A tenant is a schema with an outbox and accounts. An account's row counts its committed messages.
type tenant struct {
	schema   string
	box      *outbox.Outbox
	accounts []string
}

// newTenants creates tenants, which Citus deals out to the workers in turn.
func (r *rig) newTenants(n int) (tenants []*tenant) {
	r.Helper()
	for i := range n {
		schema := fmt.Sprint("tenant_", i)
		r.createSchema(schema)
		tenants = append(tenants, r.furnish(schema))
	}
	return tenants
}

// furnish creates a tenant's tables.
func (r *rig) furnish(schema string) *tenant {
	r.Helper()
	t := &tenant{schema, r.migrate(schema), []string{schema + "-a", schema + "-b", schema + "-c"}}
	r.exec("CREATE TABLE " + schema + ".account (name text PRIMARY KEY, n int NOT NULL DEFAULT 0)")
	r.exec("INSERT INTO "+schema+".account VALUES ($1), ($2), ($3)", t.accounts[0], t.accounts[1], t.accounts[2])
	return t
}

// change commits the next change of an account, with its message.
func (t *tenant) change(ctx context.Context, db *sql.DB, account string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var n int
	err = tx.QueryRowContext(ctx, "UPDATE "+t.schema+".account SET n = n + 1 WHERE name = $1 RETURNING n", account).Scan(&n)
	if err != nil {
		return err
	}
	payload := fmt.Appendf(nil, `{"Account":%q,"N":%d}`, account, n)
	_, err = t.box.Enqueue(ctx, tx, outbox.Message{Topic: "accounts", Type: "changed", Key: account, Payload: payload})
	if err != nil {
		return err
	}
	return tx.Commit()
}

// committed returns the number of an account's committed messages.
func (r *rig) committed(t *tenant, account string) int {
	r.Helper()
	return r.number(r.db, "SELECT n FROM "+t.schema+".account WHERE name = $1", account)
}

// background runs f until stop is called or the test ends.
func (r *rig) background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	r.Cleanup(stop)
	return stop
}

// produce keeps changing the tenants' accounts, about 50 times a second in all. A stop lets the last transactions end.
func (r *rig) produce(tenants ...*tenant) (stop func()) {
	interval := time.Duration(len(tenants)) * 20 * time.Millisecond
	return r.background(func(ctx context.Context) {
		var producers sync.WaitGroup
		for _, t := range tenants {
			producers.Go(func() {
				for i := 0; backoff.Sleep(ctx, interval); i++ {
					_ = t.change(r.Context(), r.db, t.accounts[i%len(t.accounts)]) // the account shows whether it committed
				}
			})
		}
		producers.Wait()
	})
}

func allTenants(db *sql.DB, p relay.Publisher, cfg relay.Config) *shop.Entry {
	return &shop.Entry{Name: "tenants", DB: db, Dialect: postgres.New(), Schema: "tenant_*", Publisher: p, Relay: cfg}
}

// runShop runs a shop in this process.
func (r *rig) runShop(cfg shop.Config, e *shop.Entry) (s *shop.Shop, stop func()) {
	r.Helper()
	s, err := shop.New(cfg, e)
	r.ok(err)
	return s, r.background(func(ctx context.Context) { _ = s.Run(ctx) })
}

// awaitServed waits until a shop serves exactly n outboxes.
func (r *rig) awaitServed(s *shop.Shop, n int) {
	r.Helper()
	await.True(r, fmt.Sprint(n, " served outboxes"), func() bool {
		served := slices.DeleteFunc(s.Status(), func(s shop.Status) bool { return s.Err != nil })
		return len(served) == n
	})
}

// launch starts a child process; see TestMain. Its log shows with -v.
func (r *rig) launch(role string) *proctest.Process {
	r.Helper()
	p := &proctest.Process{Args: []string{os.Args[0], role, r.Coordinator.DSN, string(r.url)}, Quiet: !testing.Verbose()}
	p.Launch(r)
	return p
}

// crash kills a child process and starts another.
func (r *rig) crash(p *proctest.Process) {
	r.Helper()
	r.ok(p.Kill(r.Context()))
	r.ok(p.Start(r.Context()))
}

// A ledger returns the numbers that have reached some place for an account.
type ledger func(account string) []int

// awaitFlow waits until the ledger has a message of each account that was committed after the call.
func (r *rig) awaitFlow(l ledger, tenants ...*tenant) {
	r.Helper()
	next := make(map[string]int)
	for _, t := range tenants {
		for _, account := range t.accounts {
			next[account] = r.committed(t, account) + 1
		}
	}
	for account, n := range next {
		r.awaitCount(l, account, n)
	}
}

// awaitAll waits until the ledger has the committed messages, and checks that it has no others. No producer may run.
func (r *rig) awaitAll(l ledger, tenants ...*tenant) {
	r.Helper()
	for _, t := range tenants {
		for _, account := range t.accounts {
			n := r.committed(t, account)
			r.awaitCount(l, account, n)
			if got := len(l(account)); got != n {
				r.Errorf("%s has %d messages, but %d were committed", account, got, n)
			}
		}
	}
}

// awaitCount waits until the ledger counts from 1 to at least n. A gap, a repeat or a swap fails the test.
func (r *rig) awaitCount(l ledger, account string, n int) {
	r.Helper()
	await.True(r, fmt.Sprintf("message %d of %s", n, account), func() bool {
		numbers := l(account)
		for i, got := range numbers {
			if got != i+1 {
				r.Fatalf("%s has message %d in place of %d: %v", account, got, i+1, numbers)
			}
		}
		return len(numbers) >= n
	})
}
