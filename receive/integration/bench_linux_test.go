package integration_test

import (
	"context"
	"database/sql"
	"flag"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/bench/sessions"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

var messages = flag.Int("messages", 1_000_000, "messages in the benchmark")

// BenchmarkVerify verifies handled messages on PostgreSQL. It also reports the most memory in use, and CPU times, which need a server on this machine.
func BenchmarkVerify(b *testing.B) {
	for name, id := range map[string]string{
		"default": "(lpad(to_hex(n), 12, '0') || substr(md5(n::text), 13))::uuid", // they rise with time
		"random":  "md5(n::text)::uuid",
	} {
		b.Run(name, func(b *testing.B) {
			orders, billing := newBox(b, "postgres"), newBox(b, "postgres")
			exec(b, orders, `INSERT INTO {done} (done_at, seq, key_hash, created_at, id, lane, replay, attempts, outcome, topic, key, type, content_type, payload, headers)
				SELECT now() - interval '30 minutes' + n * interval '1 millisecond', n, n % 50000, now(), `+id+`, n % 16, 0, 1, 'published',
				'orders', 'order-' || n % 50000, 'order.placed', 'application/json', repeat('x', 200)::bytea, '{}' FROM generate_series(1, $1::int) n`, *messages)
			exec(b, billing, "INSERT INTO {inbox} (consumer, message_id) SELECT 'billing', "+id+" FROM generate_series(1, $1::int) n", *messages)
			exec(b, orders, "VACUUM ANALYZE {done}")
			exec(b, billing, "VACUUM ANALYZE {inbox}")
			c, err := consumer.New(billing, consumer.Config{Name: "billing", Logger: slog.New(slog.DiscardHandler)})
			must(b, err)
			must(b, outboxtest.Drain(b.Context(), billing, c))

			var most uint64
			ctx, cancel := context.WithCancel(b.Context())
			var watcher sync.WaitGroup
			watcher.Go(func() {
				var stats runtime.MemStats
				for backoff.Sleep(ctx, 100*time.Millisecond) {
					runtime.ReadMemStats(&stats)
					most = max(most, stats.HeapAlloc)
				}
			})
			used := serverCPU(b, orders.DB(), billing.DB())
			server, client := used(), ownCPU(b)
			for b.Loop() {
				v, err := receive.Verify(ctx, receive.Producer{Outbox: orders, Topics: []string{"orders"}}, billing, receive.VerifyOptions{Since: time.Now().Add(-time.Hour)})
				if err != nil || v.Handled != *messages || v.Verdict() != receive.AllHandled {
					b.Error(v, v.Reasons(), err)
				}
			}
			b.ReportMetric((used()-server).Seconds()/float64(b.N), "server-cpu-s/op")
			b.ReportMetric((ownCPU(b)-client).Seconds()/float64(b.N), "client-cpu-s/op")
			cancel()
			watcher.Wait()
			b.ReportMetric(float64(most)/(1<<20), "heap-MiB")
		})
	}
}

// serverCPU limits each pool to one session, and returns a function that reads the CPU time of those.
func serverCPU(b *testing.B, pools ...*sql.DB) func() time.Duration {
	b.Helper()
	var all []sessions.Session
	for _, db := range pools {
		db.SetMaxOpenConns(1)
		all = append(all, func() (id int64, err error) {
			err = db.QueryRowContext(b.Context(), "SELECT pg_backend_pid()").Scan(&id)
			return id, err
		})
	}
	threads, err := sessions.Find(b.Context(), os.DirFS("/proc"), all)
	must(b, err)
	return threads.CPU
}

func ownCPU(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
