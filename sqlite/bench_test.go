package sqlite_test

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// fill makes ready messages of 100 keys in lane 0.
func (f *fixture) fill(n int) {
	f.Helper()
	for n > 0 {
		messages := make([]dialect.Message, min(n, 1000))
		for i := range messages {
			messages[i] = f.message(fmt.Sprint("k", i%100))
			messages[i].Payload = make([]byte, 200)
		}
		f.OK(f.TryInsert(messages...))
		n -= len(messages)
	}
}

// BenchmarkDrain reads and settles 1,000 messages per operation, with and without the archive,
// and compares that with a plain loop over a status column.
func BenchmarkDrain(b *testing.B) {
	const batch = 1000
	rate := func(b *testing.B) {
		b.Helper()
		b.ReportMetric(float64(b.N*batch)/b.Elapsed().Seconds(), "messages/s")
	}
	for _, archive := range []bool{false, true} {
		b.Run(fmt.Sprintf("lanes/archive=%t", archive), func(b *testing.B) {
			f := fresh(b, 1)
			lease := f.Claim(0, owner)
			for b.Loop() {
				b.StopTimer()
				f.fill(batch)
				b.StartTimer()
				rows, err := f.Store.Ready(f.Context(), f.DB, 0, 0, dialect.Limit{Rows: batch})
				f.OK(err)
				ok, err := f.Store.Settle(f.Context(), f.DB, lease, time.Minute, dialect.Settlement{Archive: archive, Published: storetest.RefsOf(rows)})
				if err != nil || !ok || len(rows) != batch {
					b.Fatalf("settled %d messages: got %t, %v, want %d settled", len(rows), ok, err, batch)
				}
			}
			rate(b)
		})
	}
	b.Run("loop", func(b *testing.B) {
		f := fresh(b, 1)
		f.Exec(`CREATE TABLE message (seq INTEGER PRIMARY KEY AUTOINCREMENT, id BLOB NOT NULL UNIQUE, topic TEXT NOT NULL,
			key TEXT, type TEXT NOT NULL, content_type TEXT, headers TEXT NOT NULL, created_at INTEGER, payload BLOB, published_at INTEGER) STRICT`)
		f.Exec(`CREATE INDEX message_ready ON message (seq) WHERE published_at IS NULL`)
		for b.Loop() {
			b.StopTimer()
			f.fill(batch)
			f.Exec(`INSERT INTO message (id, topic, key, type, content_type, headers, created_at, payload)
				SELECT id, topic, key, type, content_type, headers, created_at, payload FROM {ready} ORDER BY seq`)
			f.Exec(`DELETE FROM {ready}`)
			b.StartTimer()
			tx, err := f.DB.BeginTx(f.Context(), nil)
			f.OK(err)
			last := readStatus(b, tx)
			f.must2(tx.ExecContext(f.Context(), `UPDATE message SET published_at = unixepoch() WHERE published_at IS NULL AND seq <= ?`, last))
			f.OK(tx.Commit())
		}
		rate(b)
	})
}

// readStatus reads a batch as the plain loop does, and returns its last seq.
func readStatus(b *testing.B, tx *sql.Tx) (last int64) {
	b.Helper()
	rows, err := tx.QueryContext(b.Context(), `SELECT seq, id, topic, key, type, content_type, headers, created_at, payload
		FROM message WHERE published_at IS NULL ORDER BY seq LIMIT 1000`)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var id, payload []byte
		var topic, key, kind, content, headers string
		var created int64
		if err := rows.Scan(&last, &id, &topic, &key, &kind, &content, &headers, &created, &payload); err != nil {
			b.Fatal(err)
		}
	}
	if err := rows.Err(); err != nil {
		b.Fatal(err)
	}
	return last
}

// BenchmarkIdlePoll polls 16 lanes that have no work.
func BenchmarkIdlePoll(b *testing.B) {
	for _, done := range []int{0, 500_000} {
		b.Run(fmt.Sprintf("done=%d", done), func(b *testing.B) {
			f := fresh(b, 16)
			f.Exec(`INSERT INTO {done} (lane, seq, id, topic, type, content_type, headers, created_at, replay, attempts, outcome, payload)
				WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?1)
				SELECT i % 16, i, randomblob(16), 'orders', 'order.placed', 'application/json', '{}', 0, 0, 1, 'published', zeroblob(200)
				FROM n WHERE ?1 > 0`, done)
			for b.Loop() {
				if lanes, err := f.Store.Poll(f.Context(), f.DB, owner, 8); err != nil || len(lanes) > 0 {
					b.Fatalf("Poll returned %v, %v, want no lanes", lanes, err)
				}
			}
		})
	}
}

// BenchmarkDeepHold reads and settles a batch while another key has held rows. 100,000 of them
// should cost nothing.
func BenchmarkDeepHold(b *testing.B) {
	for _, held := range []int{0, 100_000} {
		b.Run(fmt.Sprintf("held=%d", held), func(b *testing.B) {
			f := fresh(b, 1)
			lease := f.Claim(0, owner)
			f.Insert(f.message("blocked"))
			f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{dead(f.ready(0)[0].Ref())}})
			f.Exec(`INSERT INTO {parked} (lane, seq, id, topic, key, key_hash, type, state, payload)
				WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?1)
				SELECT 0, 1 + i, randomblob(16), 'orders', 'blocked', ?2, 'order.placed', 'held', zeroblob(200)
				FROM n WHERE ?1 > 0`, held, dialect.KeyHash("blocked"))
			for b.Loop() {
				b.StopTimer()
				f.OK(f.TryInsert(f.messages("a", "b", "c", "blocked", "a", "b", "c")...))
				b.StartTimer()
				f.must2(f.Store.Due(f.Context(), f.DB, 0, dialect.Limit{Rows: 100}))
				rows := f.ready(0)
				var s dialect.Settlement
				for _, row := range rows {
					if row.Blocked {
						s.Hold = append(s.Hold, row.Ref())
					} else {
						s.Published = append(s.Published, row.Ref())
					}
				}
				if ok, err := f.Store.Settle(f.Context(), f.DB, lease, time.Minute, s); err != nil || !ok {
					b.Fatalf("Settle returned %t, %v, want true and no error", ok, err)
				}
			}
		})
	}
}

// BenchmarkInsert commits 1,000 messages per transaction.
func BenchmarkInsert(b *testing.B) {
	f := fresh(b, 1)
	for b.Loop() {
		f.fill(1000)
	}
}
