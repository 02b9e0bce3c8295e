package postgres_test

import (
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// round reads and settles one message of lane 1.
func (f *fixture) round(lease dialect.Lease, r dialect.Round) {
	f.Helper()
	rounder := f.Store.(dialect.Rounder)
	r.Lanes, r.Rows, r.Bytes = []int{0, 1}, 1, 1<<20
	rows, _, err := rounder.ReadRound(f.Context(), f.DB, r)
	f.OK(err)
	f.Is("rows", len(rows), 1)
	settled, err := rounder.SettleRound(f.Context(), f.DB, time.Hour, true, []dialect.Delivered{{Lease: lease, Rows: []dialect.Ref{rows[0].Ref()}}})
	f.OK(err)
	f.Is("settled", settled, "[1]")
}

// rounds sends every parameter of a round.
func (f *fixture) rounds() {
	f.Helper()
	f.Clear()
	f.Insert(storetest.Message("below", ""), storetest.Message("skipped", ""), storetest.Message("read", ""))
	f.round(f.Claim(1, `it's "me", {a}`), dialect.Round{Floors: floors(f.Seq("below")), Skip: f.Refs("skipped")})
	f.round(f.Claim(1, `it's "me", {a}`), dialect.Round{})
	f.Is("ready", f.ReadyTopics(), "[skipped]")
	f.Clear()
}

// session returns a fixture with one session, and with tables that nothing analyzes.
func (f *fixture) session(dsn string) *fixture {
	f.Helper()
	f.Exec(`ALTER TABLE {ready} SET (autovacuum_enabled = false)`)
	g := *f
	g.DB = f.Open(dsn)
	g.DB.SetMaxOpenConns(1)
	return &g
}

// preparedRounds follows the columns that a test selects of its session's rounds.
const preparedRounds = ` FROM pg_prepared_statements WHERE statement ~ 'width_[b]ucket|array_[p]osition' ORDER BY prepare_time`

// TestRoundsKeepTheirPlans checks that the server stops planning rounds, whatever the backlog.
func TestRoundsKeepTheirPlans(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		if f.Count(`SELECT current_setting('server_version_num')::int`) < 140000 {
			t.Skip("the server does not count plans")
		}
		lease := f.Claim(1, "me")
		for _, backlog := range []int{20, 20000} {
			g := f.session(f.DSN)
			f.Exec(`INSERT INTO {ready} (lane, id, topic, type) SELECT 1, {uuid}, 't', 'y' FROM generate_series(1, $1::int)`, backlog)
			f.Exec(`ANALYZE {ready}`)
			for range 10 {
				g.round(lease, dialect.Round{})
			}
			f.Is("custom plans", g.List(`SELECT custom_plans`+preparedRounds), "[5 5]")
		}
	})
}

// TestRoundsOutgrowTheirPlans checks that the plans for empty tables would suit a backlog.
func TestRoundsOutgrowTheirPlans(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g := f.session(with(f.DSN, "plan_cache_mode", "force_generic_plan"))
		f.Exec(`VACUUM {ready}, {parked}`)
		f.Insert(storetest.Message("a", ""))
		g.round(f.Claim(1, "me"), dialect.Round{})
		names := g.List(`SELECT name` + preparedRounds)
		f.Is("statements", len(names), 2)
		for _, name := range names {
			plan := strings.Join(g.List(`EXPLAIN EXECUTE `+quote(name)+` (NULL`+strings.Repeat(", NULL", 6)+`)`), "\n")
			if endToEnd.MatchString(plan) || strings.Contains(plan, "JIT") {
				t.Error(plan)
			}
		}
	})
}
