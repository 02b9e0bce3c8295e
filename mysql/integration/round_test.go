package integration_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// round reads a round and checks that no lane has more rows.
func (f *fixture) round(r dialect.Round) []dialect.Row {
	f.Helper()
	r.Rows, r.Bytes = 10_000, 1<<30
	rows, more, err := f.Store.(dialect.Rounder).ReadRound(f.Context(), f.DB, r)
	f.OK(err)
	f.Is("lanes with more", more, "[]")
	return rows
}

// TestRoundWindow checks the range that ReadRound scans. Skipped rows must widen it, and other lanes' rows count
// against it.
func TestRoundWindow(t *testing.T) {
	level.Gate(t, "a wrong read would hide messages")
	onEach(t, func(t *testing.T, f *fixture) {
		f.fill(1, 1500)
		r := dialect.Round{Lanes: []int{0, 1}, Rows: 9, Bytes: 1 << 20}
		r.Skip = storetest.RefsOf(f.Ready(1, 0, dialect.Limit{Rows: 1500}))
		f.Insert(storetest.Message("first", ""))
		f.fill(2, 247)
		f.Insert(storetest.Message("last", ""))
		f.Is("rows", storetest.Topics(f.round(r)), "[first last]")

		f.Insert(storetest.Message("edge", ""), storetest.Message("beyond", ""))
		rows, more, err := f.Store.(dialect.Rounder).ReadRound(t.Context(), f.DB, r)
		f.OK(err)
		f.Is("a full window", []any{storetest.Topics(rows), more}, "[[first last edge] [0 1]]")

		// Settle more rows than fit in one statement.
		_, err = f.Store.(dialect.Rounder).SettleRound(t.Context(), f.DB, time.Hour, true, []dialect.Delivered{{Lease: f.Claim(1, "me"), Rows: r.Skip}})
		f.OK(err)
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 1500)
		f.Is("left", f.Count(`SELECT COUNT(*) FROM {ready} WHERE lane = 1`), 4)
	})
}

// TestRoundLargeRow checks that an oversized row stops the read of its own lane only.
func TestRoundLargeRow(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		large, other := storetest.Message("large", ""), storetest.Message("other", "")
		large.Payload, other.Lane = make([]byte, 100_000), 2
		f.Insert(storetest.Message("before", ""), large, storetest.Message("after", ""), other)
		rows, more, err := f.Store.(dialect.Rounder).ReadRound(t.Context(), f.DB, dialect.Round{Lanes: []int{1, 2}, Rows: 9, Bytes: 1 << 20})
		f.OK(err)
		f.Is("rows, more", []any{storetest.Topics(rows), more}, "[[before other] [1]]")
		f.Is("the row after a dropped one", storetest.Same(rows[1].Message, other), true)
	})
}

// A pool without interpolateParams would pay a round trip to prepare each read.
func TestRoundPreparesNothing(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Insert(storetest.Message("a", ""))
		f.DB = f.Open(with(f.DSN, "interpolateParams", "false"))
		f.DB.SetMaxOpenConns(1)
		prepares := func() (n int) {
			f.OK(f.DB.QueryRowContext(f.Context(), `SHOW SESSION STATUS LIKE 'Com_stmt_prepare'`).Scan(new(string), &n))
			return n
		}
		before := prepares()
		f.Is("rows", storetest.Topics(f.round(dialect.Round{Lanes: []int{0, 1}})), "[a]")
		f.Is("prepared statements", prepares(), before)
	})
}
