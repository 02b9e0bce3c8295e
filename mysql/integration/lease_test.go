package integration_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// TestClaim races claims at every isolation level.
func TestClaim(t *testing.T) {
	level.Gate(t, "tests leases")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for _, level := range []string{"READ-UNCOMMITTED", "READ-COMMITTED", "REPEATABLE-READ", "SERIALIZABLE"} {
			t.Run(level, func(t *testing.T) {
				f := unmigrated(t, with(server.DSN, isolation(server), "'"+level+"'"))
				f.Migrate()
				f.RaceClaims()
			})
		}
	})
}

// TestSettleLeavesALongerLease checks that Settle does not shorten a lease that a later
// renewal has already extended.
func TestSettleLeavesALongerLease(t *testing.T) {
	level.Gate(t, "tests leases")
	onEach(t, func(t *testing.T, f *fixture) {
		lease := f.Claim(1, "me")
		for minutes, want := range map[int]int{30: 60, 90: 90, 150: 60} { // the current lease is shorter than the renewal, longer, or far too long
			f.Exec(`UPDATE {lane} SET lease_until = UTC_TIMESTAMP(6) + INTERVAL ? MINUTE WHERE lane = 1`, minutes)
			f.Settle(lease, dialect.Settlement{}) // renews the lease for an hour
			f.Is("minutes that are left", f.Count(`SELECT ROUND(TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(6), lease_until) / 60) FROM {lane} WHERE lane = 1`), int64(want))
		}
	})
}

// TestSettleInTheSameMicrosecond renews a lease to its current value, which the server does
// not count as a change.
func TestSettleInTheSameMicrosecond(t *testing.T) {
	level.Gate(t, "tests leases")
	onEach(t, func(t *testing.T, f *fixture) {
		lease := f.Claim(1, "me")
		for _, found := range []string{"true", "false"} {
			db := f.Single("clientFoundRows", found)
			_, err := db.ExecContext(t.Context(), `SET timestamp = 2000000000`) // stops the session's clock
			f.OK(err)
			for range 2 {
				ok, err := f.Store.Settle(t.Context(), db, lease, time.Hour, dialect.Settlement{})
				f.OK(err)
				f.Is("settled, clientFoundRows="+found, ok, true)
			}
			stale := lease
			stale.Epoch--
			ok, err := f.Store.Settle(t.Context(), db, stale, time.Hour, dialect.Settlement{})
			f.OK(err)
			f.Is("settled with the old epoch, clientFoundRows="+found, ok, false)
		}
	})
}

// TestClaimPurgeAfterWaiting lets another relay claim the purge while ClaimPurge waits for the lock. ClaimPurge must
// not mistake that claim's time for a sign that the clock was set back.
func TestClaimPurgeAfterWaiting(t *testing.T) {
	level.Gate(t, "tests leases")
	onEach(t, func(t *testing.T, f *fixture) {
		first := f.Begin()
		f.OK(first.QueryRowContext(t.Context(), f.SQL(`SELECT one FROM {meta} FOR UPDATE`)).Scan(new(int)))
		second := make(chan []any, 1)
		go func() {
			ok, err := f.Store.ClaimPurge(t.Context(), f.DB, time.Hour)
			second <- []any{ok, err}
		}()
		f.blocked(1)
		f.ExecIn(first, `UPDATE {meta} SET purge_at = UTC_TIMESTAMP(6)`)
		f.OK(first.Commit())
		f.Is("claimed, error", <-second, []any{false, nil})
	})
}
