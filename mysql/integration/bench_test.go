package integration_test

import (
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
)

// benchEach runs bench on every server, with an outbox of n lanes.
func benchEach(b *testing.B, n int, bench func(b *testing.B, f *fixture)) {
	b.Helper()
	for _, engine := range []string{"mysql", "mariadb"} {
		for _, server := range optin.Servers(b, engine) {
			b.Run(engine+"="+server.Version, func(b *testing.B) {
				f := unmigrated(b, server.DSN)
				f.Tables.Lanes = n
				f.Bind()
				f.Migrate()
				bench(b, f)
			})
		}
	}
}

// BenchmarkBatch reads and settles a batch.
func BenchmarkBatch(b *testing.B) {
	benchEach(b, lanes, func(b *testing.B, f *fixture) { //nolint:thelper // the benchmark itself
		enginetest.Drain(b, &f.Fixture, false, func() { f.fill(1, enginetest.Batch) })
	})
}

// BenchmarkOldSnapshot polls and reads an idle outbox, with and without a floor, while another
// snapshot still sees 200,000 deleted messages.
func BenchmarkOldSnapshot(b *testing.B) {
	benchEach(b, 16, func(b *testing.B, f *fixture) { //nolint:thelper // the benchmark itself
		f.Snapshot("{lane}")
		const lanes, rows = 16, 4000
		for range 200_000 / lanes / rows {
			for lane := range lanes {
				f.fill(lane, rows)
			}
			f.Exec(`DELETE FROM {ready}`)
		}
		sweeper := f.Store.(dialect.Sweeper)
		h, err := sweeper.Horizon(b.Context(), f.DB, dialect.Floors{})
		f.OK(err)
		for _, floor := range []int64{0, h.Newest - 10_000, h.Newest} {
			name := fmt.Sprint("above=", max(0, h.Newest-floor))
			b.Run("poll/"+name, func(b *testing.B) {
				for b.Loop() {
					lanes, err := sweeper.PollAbove(b.Context(), f.DB, "me", enginetest.Floors(floor), 8)
					f.OK(err)
					f.Is("lanes", len(lanes), 0)
				}
			})
			b.Run("ready/"+name, func(b *testing.B) {
				for b.Loop() {
					f.Ready(1, floor, dialect.Limit{Rows: 100})
				}
			})
			b.Run("round/"+name, func(b *testing.B) {
				for b.Loop() {
					f.round(dialect.Round{Lanes: []int{0, 1, 2, 3}, Floors: enginetest.Floors(floor)})
				}
			})
			b.Run("horizon/"+name, func(b *testing.B) {
				for b.Loop() {
					_, err := sweeper.Horizon(b.Context(), f.DB, enginetest.Floors(floor))
					f.OK(err)
				}
			})
		}
	})
}

// BenchmarkRoutine compares a call of the routine with a plain INSERT.
func BenchmarkRoutine(b *testing.B) {
	benchEach(b, lanes, func(b *testing.B, f *fixture) { //nolint:thelper // the benchmark itself
		routinetest.Producer{
			Insert: `INSERT INTO {ready} (lane, id, topic, {key}, key_hash, type, payload, headers)
				VALUES (?, UNHEX(?), 'orders', ?, ?, 'order.placed', ?, ?)`,
			Call:    `CALL {schema}.{name:enqueue}('orders', ?, 'order.placed', ?, ?, @id)`,
			Options: func(headers string) string { return `{"headers": ` + headers + `}` },
		}.Compare(b, &f.Fixture)
	})
}
