package integration_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

const batch = enginetest.Batch

// benchEach runs bench on every server, with an outbox of 16 lanes.
func benchEach(b *testing.B, bench func(b *testing.B, f *fixture)) {
	b.Helper()
	for _, server := range optin.Servers(b, "postgres") {
		b.Run(server.Version, func(b *testing.B) {
			f := unmigrated(b, server.DSN)
			f.Tables.Lanes = 16
			f.Bind()
			f.Migrate()
			bench(b, f)
		})
	}
}

// fill inserts n ready messages with 1,000 different keys into lane 1.
func (f *fixture) fill(n int) {
	f.Helper()
	f.Exec(`INSERT INTO {ready} (lane, id, topic, key, key_hash, type, payload)
		SELECT 1, {uuid}, 'orders', 'order-' || n % 1000, n % 1000 * 16 + 1, 'made', decode(repeat('7b', 200), 'hex')
		FROM generate_series(1, $1::int) AS n`, n)
}

// BenchmarkBatch reads and settles a batch, and compares that with the usual hand-written
// loop: lock, publish, mark.
func BenchmarkBatch(b *testing.B) {
	benchEach(b, func(b *testing.B, f *fixture) { //nolint:thelper // the benchmark itself
		enginetest.Drain(b, &f.Fixture, true, func() { f.fill(batch) })
		b.Run("ByHand", func(b *testing.B) {
			f.Exec(`CREATE TABLE {schema}.plain (
				seq bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, id uuid NOT NULL UNIQUE, topic text NOT NULL, key text, type text NOT NULL,
				headers text NOT NULL DEFAULT '{}', payload bytea, created_at timestamptz NOT NULL DEFAULT now(), published_at timestamptz)`)
			f.Exec(`CREATE INDEX ON {schema}.plain (seq) WHERE published_at IS NULL`)
			for b.Loop() {
				b.StopTimer()
				f.Exec(`INSERT INTO {schema}.plain (id, topic, key, type, payload)
					SELECT {uuid}, 'orders', 'order-' || n % 1000, 'made', decode(repeat('7b', 200), 'hex') FROM generate_series(1, $1::int) AS n`, batch)
				b.StartTimer()
				tx, err := f.DB.BeginTx(b.Context(), nil)
				f.OK(err)
				rows, err := tx.QueryContext(b.Context(), f.SQL(`
					SELECT seq, id::text, topic, key, type, headers, payload, created_at FROM {schema}.plain
					WHERE published_at IS NULL ORDER BY seq LIMIT $1 FOR UPDATE SKIP LOCKED`), batch)
				f.OK(err)
				var seqs []int64
				for rows.Next() {
					var seq int64
					var id, topic, key, typ, headers string
					var payload []byte
					var created time.Time
					f.OK(rows.Scan(&seq, &id, &topic, &key, &typ, &headers, &payload, &created))
					seqs = append(seqs, seq)
				}
				f.OK(rows.Err())
				f.OK(rows.Close()) //nolint:sqlclosecheck // the rows must be closed before the next statement
				f.ExecIn(tx, `UPDATE {schema}.plain SET published_at = now() WHERE seq = ANY ($1)`, seqs)
				f.OK(tx.Commit())
				if len(seqs) != batch {
					b.Fatalf("read %d rows, want %d", len(seqs), batch)
				}
			}
			b.ReportMetric(batch*float64(b.N)/b.Elapsed().Seconds(), "messages/s")
		})
	})
}

// BenchmarkIdlePoll polls an idle outbox: empty, with many done rows, with many held rows of
// one key, and with many deleted rows that another snapshot still sees.
func BenchmarkIdlePoll(b *testing.B) {
	benchEach(b, func(b *testing.B, f *fixture) { //nolint:thelper // the benchmark itself
		poll := func(b *testing.B) { //nolint:thelper // the benchmark itself
			for b.Loop() {
				lanes, err := f.Store.Poll(b.Context(), f.DB, "me", 8)
				f.OK(err)
				if len(lanes) != 0 {
					b.Fatalf("got the lanes %v, want none", lanes)
				}
			}
		}
		b.Run("Empty", poll)
		f.Exec(`INSERT INTO {done} (lane, seq, id, topic, type, content_type, headers, created_at, replay, attempts, outcome)
			SELECT n % 16, n, {uuid}, 't', 'y', '', '', now(), 0, 1, 'published' FROM generate_series(1, 500000) AS n`)
		b.Run("Done", poll)
		f.Exec(`INSERT INTO {parked} (lane, seq, id, topic, key, key_hash, type, state)
			SELECT 1, n, {uuid}, 't', 'k', 1, 'y', 'held' FROM generate_series(1, 100000) AS n`)
		b.Run("Held", poll)
		f.Snapshot("{lane}")
		for range 200 {
			f.fill(batch)
			f.Exec(`DELETE FROM {ready}`)
		}
		b.Run("OldSnapshot", poll)
	})
}

// BenchmarkEnqueue inserts in transactions of different sizes.
func BenchmarkEnqueue(b *testing.B) {
	benchEach(b, func(b *testing.B, f *fixture) { //nolint:thelper // the benchmark itself
		for _, n := range []int{1, 10, 100} {
			b.Run(fmt.Sprint(n), func(b *testing.B) {
				for b.Loop() {
					messages := make([]dialect.Message, n)
					for i := range messages {
						m := storetest.Message("orders", fmt.Sprint("order-", i))
						m.Lane = dialect.LaneOfKey(m.KeyHash.V, f.Tables.Lanes)
						messages[i] = m
					}
					tx, err := f.DB.BeginTx(context.WithoutCancel(b.Context()), nil)
					f.OK(err)
					f.OK(f.Store.Insert(b.Context(), tx, messages))
					f.OK(tx.Commit())
				}
				b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "messages/s")
			})
		}
	})
}

// BenchmarkRoutine compares a call of the routine with a plain INSERT.
func BenchmarkRoutine(b *testing.B) {
	benchEach(b, func(b *testing.B, f *fixture) { //nolint:thelper // the benchmark itself
		routinetest.Producer{
			Insert: `INSERT INTO {ready} (lane, id, topic, key, key_hash, type, payload, headers)
				VALUES ($1, $2, 'orders', $3, $4, 'order.placed', convert_to($5, 'UTF8'), $6)`,
			Call:    `SELECT {schema}.{name:enqueue}('orders', $1, 'order.placed', $2, headers => $3)`,
			Options: func(headers string) string { return headers },
		}.Compare(b, &f.Fixture)
	})
}
