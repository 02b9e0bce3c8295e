package endtoend

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// TestRewind turns the database back twice under two busy consumers of Apache Kafka. A short way back keeps their
// leases, and a long one does not. The next service must also apply each of their follow-ups once.
func TestRewind(t *testing.T) {
	level.Long(t, "promotes standbys and restores backups under load")
	broker := kafkatest.Start(t).Address
	waysBack := []int{20, 1000} // the least number of effects to lose

	t.Run("PromotedStandby", func(t *testing.T) {
		primary := pgcluster.Primary(t)
		r := startRewind(t, broker, engineNamed("postgres"), primary)
		for _, lost := range waysBack {
			replication := r.proxyTo(primary)
			standby := pgcluster.Follower(t, dsns.WithHost(primary, replication.Addr()))
			follower := r.open(standby)
			r.awaitEffects(follower, r.effects(r.db)+300)
			replication.Close()
			r.awaitEffects(r.db, r.effects(r.db)+lost)
			r.turnBack(func() {
				_, err := follower.ExecContext(t.Context(), "SELECT pg_promote(true, 600)")
				r.must(err)
				r.front.Redirect(dsns.Parse(standby).Host)
				r.db = follower
			})
			primary = standby
		}
		r.finish()
	})

	t.Run("RestoredDump", func(t *testing.T) {
		dsn := dbtest.New(t, "mysql", optin.Servers(t, "mysql")[0].DSN).DSN
		r := startRewind(t, broker, engineNamed("mysql"), dsn)
		for _, lost := range waysBack {
			r.awaitEffects(r.db, r.effects(r.db)+300)
			dump := mysqlProgram(t, nil, "mysqldump", dsn, "--single-transaction", "--set-gtid-purged=OFF")
			r.awaitEffects(r.db, r.effects(r.db)+lost)
			r.turnBack(func() { mysqlProgram(t, dump, "mysql", dsn) })
		}
		r.finish()
	})
}

// mysqlProgram runs one of MySQL's clients, and returns its output.
func mysqlProgram(t *testing.T, input []byte, name, dsn string, flags ...string) []byte {
	t.Helper()
	folder := os.Getenv("OUTBOX_TEST_MYSQL_CLIENT")
	if folder == "" {
		need.Missing(t, "dump-tools", "OUTBOX_TEST_MYSQL_CLIENT does not name the folder of MySQL's "+name)
	}
	u := dsns.Parse(dsn)
	password, _ := u.User.Password()
	login := []string{"--no-defaults", "--protocol=tcp", "--host=" + u.Hostname(), "--port=" + u.Port(), "--user=" + u.User.Username()}
	cmd := exec.CommandContext(t.Context(), filepath.Join(folder, name), slices.Concat(login, flags, []string{u.Path[1:]})...)
	cmd.Env = append(os.Environ(), "MYSQL_PWD="+password)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return out
}

const accounts = 40

// An entry is the nth message of an account.
type entry struct{ Account, Nth int }

// kind returns the type of the entry's message.
func (e entry) kind() string {
	return []string{"single", "single", "batched", "batched", "batched", "ignored"}[(e.Account+e.Nth)%6]
}

// A rewind is a producer, two consumers and their database.
type rewind struct {
	t      *testing.T
	engine engine
	topic  string
	db     *sql.DB            // leads straight to the current database
	front  *proxy.Proxy       // the consumers' way to it
	box    *outbox.Outbox     // a consumer's
	ledger *consumer.Consumer // the next service, which has its own database

	reached  atomic.Int64 // about how far the handlers are in account 0
	stopLoad func()
	sent     [accounts][]int // the entries that must take effect; read it after stopLoad
}

func startRewind(t *testing.T, broker string, e engine, dsn string) *rewind {
	t.Helper()
	r := &rewind{t: t, engine: e, topic: e.name}
	r.db = r.open(dsn)
	r.front = r.proxyTo(dsn)
	_, err := r.db.ExecContext(t.Context(), "CREATE TABLE entries (pos SERIAL, account integer, nth integer)")
	r.must(err)
	admin, err := kgo.NewClient(kgo.SeedBrokers(broker))
	r.must(err)
	defer admin.Close()
	r.must(kafkatest.CreateTopic(t.Context(), admin, r.topic, 4, nil))
	r.startLedger()
	for instance := range 2 {
		r.consume(instance, broker, dsns.WithHost(dsn, r.front.Addr()))
	}
	publisher, err := kafka.Connect(broker, kafka.Config{})
	r.must(err)
	t.Cleanup(func() { _ = publisher.Close() })
	r.stopLoad = r.background(func(ctx context.Context) error { return r.produce(ctx, publisher) })
	return r
}

func (r *rewind) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rewind) open(dsn string) *sql.DB {
	db, err := r.engine.open(dsn)
	r.must(err)
	r.t.Cleanup(func() { _ = db.Close() })
	return db
}

func (r *rewind) proxyTo(dsn string) *proxy.Proxy {
	p, err := proxy.Listen(r.t.Context(), dsns.Parse(dsn).Host)
	r.must(err)
	r.t.Cleanup(p.Close)
	return p
}

// background runs f until the test ends or stop is called.
func (r *rewind) background(f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := f(ctx); err != nil {
			r.t.Error(err)
		}
	})
	r.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// produce publishes the next entry of each account, up to twenty times a second. On a slow machine, it waits for the handlers.
func (r *rewind) produce(ctx context.Context, publisher relay.Publisher) error {
	const lead = 15
	for nth := 0; backoff.Sleep(ctx, 50*time.Millisecond); {
		if int64(nth) > r.reached.Load()+lead {
			continue
		}
		nth++
		var batch []relay.Message
		for account := range accounts {
			e := entry{account, nth}
			m, err := outbox.Event[entry]{Topic: r.topic, Type: e.kind()}.Message(key(account), e)
			if err != nil {
				return err
			}
			m.ID = uuid.NewSHA1(uuid.Nil, m.Payload)
			batch = append(batch, relay.Message{Message: m, Source: "/bank", CreatedAt: time.Now()})
			if e.kind() != "ignored" {
				r.sent[account] = append(r.sent[account], nth)
			}
		}
		if err := errors.Join(publisher.Publish(context.WithoutCancel(ctx), batch)...); err != nil {
			return err
		}
	}
	return nil
}

func (r *rewind) consume(instance int, broker, dsn string) {
	source, err := kafka.NewSource(broker, kafka.SourceConfig{Topics: []string{r.topic}})
	r.must(err)
	db := r.open(dsn)
	announce := r.startAnnouncer(db)
	c, err := consumer.Open(r.t.Context(), db, r.engine.dialect(), consumer.Config{
		Name: "bank_" + r.topic, Source: source, Concurrency: 8,
		Handlers: consumer.Settings{RetryMax: 100 * time.Millisecond, MaxAttempts: math.MaxInt32, ShareTx: instance == 1},
		Logger:   slog.New(slog.NewTextHandler(r.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})).With("instance", instance),
	})
	r.must(err)
	handle := func(ctx context.Context, tx *sql.Tx, entries []entry) error {
		if err := book(ctx, tx, entries); err != nil {
			return err
		}
		if slices.ContainsFunc(consumer.Messages(ctx), failsAtFirst) {
			return errHandler
		}
		return announce(ctx, tx, entries)
	}
	consumer.Handle(c, outbox.Event[entry]{Type: "single"}, func(ctx context.Context, tx *sql.Tx, e entry) error {
		if e.Account == 0 {
			r.reached.Store(int64(e.Nth))
		}
		return handle(ctx, tx, []entry{e})
	})
	consumer.HandleBatch(c, outbox.Event[entry]{Type: "batched"}, handle)
	c.Ignore("ignored")
	r.box = c.Outbox()
	r.background(c.Run)
}

// book accepts entries in any order and any number of times, so that the table shows each mistake.
func book(ctx context.Context, tx *sql.Tx, entries []entry) error {
	for _, e := range entries {
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO entries (account, nth) VALUES (%d, %d)", e.Account, e.Nth)); err != nil {
			return err
		}
	}
	return nil
}

func (r *rewind) effects(db *sql.DB) (n int) {
	r.must(db.QueryRowContext(r.t.Context(), "SELECT count(*) FROM entries").Scan(&n))
	return n
}

func (r *rewind) awaitEffects(db *sql.DB, n int) {
	r.t.Helper()
	await.True(r.t, fmt.Sprint(n, " effects"), func() bool { return r.effects(db) >= n })
}

// turnBack keeps the consumers away from the database while replace runs.
func (r *rewind) turnBack(replace func()) {
	r.awaitEffects(r.ledger.Outbox().DB(), r.effects(r.db)) // so that lost effects have published their follow-ups
	r.front.Refuse(true)
	r.front.Cut()
	before := r.effects(r.db)
	r.front.Cut() // a connection may have been under way
	replace()
	after := r.effects(r.db)
	r.t.Logf("the database went back from %d effects to %d", before, after)
	if after >= before {
		r.t.Fatal("the database has lost nothing")
	}
	r.front.Refuse(false)
}

// finish ends the load, and checks that each account has its entries once and in order.
func (r *rewind) finish() {
	r.awaitEffects(r.db, r.effects(r.db)+300)
	r.stopLoad()
	r.checkEntries(r.box, r.db)
	r.checkEntries(r.ledger.Outbox(), r.ledger.Outbox().DB())
	repeats := r.ledger.Receiver().State().Duplicates
	if repeats == 0 {
		r.t.Error("no follow-up was published twice")
	}
	r.t.Logf("%d effects, %d repeated follow-ups", r.effects(r.db), repeats)
}

// checkEntries checks the service that handles the messages of box.
func (r *rewind) checkEntries(box *outbox.Outbox, db *sql.DB) {
	r.t.Helper()
	await.NoError(r.t, "the last entry of each account, and an empty outbox", func(ctx context.Context) error {
		s, err := box.Stats(ctx)
		if err == nil && s.Ready+s.Retry+s.Held+s.Dead > 0 {
			return fmt.Errorf("the outbox has %+v", s)
		}
		for account, booked := range r.booked(db) {
			if !slices.Contains(booked, slices.Max(r.sent[account])) {
				return fmt.Errorf("account %d has only %v", account, booked)
			}
		}
		return err
	})
	for account, booked := range r.booked(db) {
		if !slices.Equal(booked, r.sent[account]) {
			r.t.Fatalf("account %d has the entries\n%v, want\n%v", account, booked, r.sent[account])
		}
	}
	report, err := statusreport.ReadConsumer(r.t.Context(), box)
	r.must(err)
	if len(report.Losses) > 0 {
		r.t.Errorf("the consumer reports losses: %+v", report.Losses)
	}
}

func (r *rewind) booked(db *sql.DB) (all [accounts][]int) {
	rows, err := db.QueryContext(r.t.Context(), "SELECT account, nth FROM entries ORDER BY pos")
	r.must(err)
	defer rows.Close()
	for rows.Next() {
		var e entry
		r.must(rows.Scan(&e.Account, &e.Nth))
		all[e.Account] = append(all[e.Account], e.Nth)
	}
	r.must(rows.Err())
	return all
}
