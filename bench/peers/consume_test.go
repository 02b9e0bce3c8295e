package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats-server/v2/server"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

func postgresDSN(t *testing.T) string {
	dsn := os.Getenv("OUTBOX_TEST_POSTGRES_DSN")
	if dsn == "" {
		t.Skip("set OUTBOX_TEST_POSTGRES_DSN")
	}
	return dsn
}

// onServers runs a test on each database server.
func onServers(t *testing.T, test func(t *testing.T, dsn string)) {
	for _, name := range []string{"postgres", "mysql"} {
		t.Run(name, func(t *testing.T) {
			variable := "OUTBOX_TEST_" + strings.ToUpper(name) + "_DSN"
			dsn := os.Getenv(variable)
			if dsn == "" {
				t.Skip("set " + variable)
			}
			test(t, dsn)
		})
	}
}

// onEngines runs a test on each engine that the consumers support.
func onEngines(t *testing.T, test func(t *testing.T, dsn string)) {
	t.Run("sqlite", func(t *testing.T) { test(t, "sqlite:"+t.TempDir()) })
	onServers(t, test)
}

func testDatabase(t *testing.T, dsn string) *database {
	t.Helper()
	e, err := engineOf(dsn)
	if err != nil {
		t.Fatal(err)
	}
	d := &database{engine: e}
	t.Cleanup(func() { _ = d.close() }) // the schema has a random name
	if err := d.create(t.Context(), dsn); err != nil {
		t.Fatal(err)
	}
	return d
}

// startNATS returns the URL of a new server.
func startNATS(t *testing.T) string {
	t.Helper()
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(), NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the NATS server did not get ready")
	}
	return s.ClientURL()
}

// Every consumer keeps order although handlers fail. A run checks the effects itself.
func TestConsumers(t *testing.T) {
	onServers(t, func(t *testing.T, dsn string) {
		url := startNATS(t)
		for _, c := range []struct{ workload, args, want string }{
			{"own-rows", "-measures drain,latency,memory -messages 500 -fail 7 -duration 20ms", "500 in table"},
			{"failing", "-measures steady,statements -messages 50 -duration 20ms -only ours-no-retention,ours-batch,loop-workers", "statements, 50/s, failing"},
			{"hot-key,small,large", "-measures drain -messages 50 -fail 7 -only ours,loop-workers", "drain, large"},
			{"shared-rows", "-measures drain -messages 50", "drain, shared-rows"},
			{"distant", "-measures drain -messages 50 -only ours-shared,loop-workers", "(1 ×)"},
		} {
			t.Run(c.workload, func(t *testing.T) {
				var out strings.Builder
				args := append(strings.Fields(c.args), "-rounds", "1", "-workloads", c.workload, "-dsn", dsn, "-nats", url)
				if err := run(t.Context(), args, &out); err != nil || !strings.Contains(out.String(), c.want) {
					t.Errorf("run returned %v; want no error and %q in the output:\n%s", err, c.want, &out)
				}
			})
		}
	})
}

func TestConsumersOnSQLite(t *testing.T) {
	servers := []string{"-dsn", "sqlite:" + t.TempDir(), "-nats", startNATS(t)}
	var out strings.Builder
	args := strings.Fields("-rounds 1 -messages 50 -fail 7 -duration 20ms")
	if err := run(t.Context(), append(args, servers...), &out); err != nil || !strings.Contains(out.String(), "latency, service") {
		t.Errorf("run returned %v; want no error and three tables:\n%s", err, &out)
	}
	for _, args := range []string{"-measures drain,statements", "-workloads service,distant"} {
		if err := run(t.Context(), append(strings.Fields(args), servers...), &out); err == nil || !strings.Contains(err.Error(), "need a database server") {
			t.Errorf("%s: got %v, want a refusal", args, err)
		}
	}
}

func TestConsumersOnKafka(t *testing.T) {
	needJava(t)
	onEngines(t, func(t *testing.T, dsn string) {
		var out strings.Builder
		args := strings.Fields("-kafka-consumers -measures drain,steady,latency -only ours,ours-shared,loop-workers -rounds 1 -messages 50 -fail 7 -duration 20ms -dsn")
		if err := run(t.Context(), append(args, dsn), &out); err != nil || !strings.Contains(out.String(), "latency, service") {
			t.Errorf("run returned %v; want no error and three tables:\n%s", err, &out)
		}
	})
}

func TestKafkaConsumersRefuseWhatNeedsNATS(t *testing.T) {
	for args, want := range map[string]string{"-only loop": `"loop" is unknown`, "-nats " + startNATS(t): "give one of them"} {
		err := run(t.Context(), append(strings.Fields(args), "-kafka-consumers", "-dsn", "sqlite:"+t.TempDir()), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", args, err, want)
		}
	}
}

// The inbox would hide a reader that starts too early.
func TestStreamsResumeAfterTheCheckpoint(t *testing.T) {
	test := func(t *testing.T, s stream, err error) {
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.remove(t.Context()) }() // its server ends with the test
		if err := scenes[0].fill(t.Context(), 60, (&consumerTrial{stream: s}).publish); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var at checkpoint
		ids := map[string]bool{}
		for _, total := range []int{25, 60} {
			err := s.follow(ctx, at, func(d delivery) error {
				if ids[d.id] || d.key == "" {
					return fmt.Errorf("message %q of key %q is repeated or incomplete", d.id, d.key)
				}
				if ids[d.id], at[d.partition] = true, d.seq; len(ids) == total {
					return io.EOF
				}
				return nil
			})
			if !errors.Is(err, io.EOF) {
				t.Fatalf("after %d of %d messages: %v", len(ids), total, err)
			}
		}
	}
	t.Run("nats", func(t *testing.T) {
		s, err := createNATSStream(t.Context(), startNATS(t))
		test(t, s, err)
	})
	t.Run("kafka", func(t *testing.T) {
		needJava(t)
		kafka := new(site)
		defer func() { _ = kafka.close() }() // only a temporary folder can remain
		if err := kafka.startBroker(t.Context()); err != nil {
			t.Fatal(err)
		}
		s, err := kafka.createStream(t.Context())
		test(t, s, err)
	})
}

func TestWorkloadsHaveTheirSizesAndKeys(t *testing.T) {
	for name, want := range map[string]struct {
		size   int
		oneKey bool
	}{"service": {1024, false}, "hot-key": {1024, true}, "small": {100, false}, "large": {102400, false}} {
		chosen, err := choose(scenes, name)
		if err != nil {
			t.Fatal(err)
		}
		keys := map[string]bool{}
		for _, m := range chosen[0].source.Messages(1e6, 20) {
			keys[m.Key] = true
			if len(m.Payload) != want.size {
				t.Errorf("%s: got %d bytes, want %d", name, len(m.Payload), want.size)
			}
		}
		if (len(keys) == 1) != want.oneKey {
			t.Errorf("%s: got %d keys", name, len(keys))
		}
	}
}

func TestTallyCountsEveryStatement(t *testing.T) {
	d := testDatabase(t, postgresDSN(t))
	count, err := tallyPostgres(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := pgx.Connect(t.Context(), d.dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if _, err := conn.Exec(t.Context(), `BEGIN; SELECT '{"k":1}'; COMMIT; SELECT 1/0`); err == nil {
		t.Fatal("the division by zero succeeded")
	}
	if err := conn.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	await.True(t, "five statements and one read", func() bool {
		got, err := count(t.Context())
		return err == nil && got == work{statements: 5, reads: 1}
	})
}

func TestCheckFindsWrongEffects(t *testing.T) {
	onEngines(t, func(t *testing.T, dsn string) {
		for rows, want := range map[string]string{
			"(1, 4), (1, 0), (2, 1), (2, 1), (2, 1)":         "3 effects are missing, 2 repeated and 1 out of order",
			"(1, 0), (1, 1), (1, 2), (1, 3), (1, 4), (1, 5)": "the shared rows have 0 updates for 6 messages",
		} {
			f, err := createEffects(t.Context(), testDatabase(t, dsn), workload{scene: scene{sharedRows: true}})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.db.ExecContext(t.Context(), `INSERT INTO effects (k, n) VALUES `+rows); err != nil {
				t.Fatal(err)
			}
			if err := f.check(t.Context(), 6); err == nil || err.Error() != want {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	})
}

// A stricter level would slow the peers down, above all on shared rows.
func TestPeersHaveTheDefaultIsolation(t *testing.T) {
	pool, err := testDatabase(t, postgresDSN(t)).fastPool(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	err = trial.InTx(t.Context(), pool.BeginTx, sql.TxOptions{}, func(tx wsql.Tx) error {
		_, err := tx.ExecContext(t.Context(), `DO $$ BEGIN
			ASSERT current_setting('transaction_isolation') = current_setting('default_transaction_isolation'); END $$`)
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestOneKeyReachesAllProducts(t *testing.T) {
	seen := map[uint64]bool{}
	for n := range 20 * products {
		seen[event{N: n}.product()] = true
	}
	if len(seen) != products {
		t.Errorf("got %d products, want %d", len(seen), products)
	}
}
