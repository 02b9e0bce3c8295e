package integration_test

import (
	"database/sql"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

var engine = &storetest.Engine{
	Dialect: mysql.New(),
	Quote:   quote,
	Open:    mysql.Open,
	Words: []string{
		"{now}", "UTC_TIMESTAMP(6)", "{key}", "`key`",
		"{record step 9}", "UPDATE {meta} SET step = 9",
	},
	AddSeconds:   "%s + INTERVAL %d SECOND",
	Isolation:    sql.LevelReadCommitted,
	AwaitWaiter:  func(f *storetest.Fixture, _ *sql.Tx) { (&fixture{Fixture: *f}).blocked(1) },
	Patient:      func(dsn string) string { return with(dsn, "innodb_lock_wait_timeout", "600") },
	KeepHints:    trustHints,
	PollEvery:    120 * time.Millisecond, // InnoDB refreshes innodb_trx only after 100 ms without a read
	KeepsRenewal: true,
	ListsChanges: true,
	TwinReason:   sqlstore.SurfacedTwice,
}

func TestStore(t *testing.T) {
	level.Gate(t, "runs the store suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		storetest.Run(t, func(t *testing.T) *storetest.Fixture { return &unmigrated(t, server.DSN).Fixture })
	})
}

func TestStoreOddNames(t *testing.T) {
	level.Long(t, "repeats the store suite")
	newest(t, "mariadb", func(t *testing.T, server *containers.Server) {
		storetest.RunWithUsersColumns(t, func(t *testing.T) *storetest.Fixture { return unmigrated(t, server.DSN).WithOddNames() })
	})
}

func TestMutants(t *testing.T) {
	storetest.NeedMutants(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		storetest.Mutate(t, &unmigrated(t, server.DSN).Fixture)
	})
}

// everything is Everything plus the checks for this engine.
func (f *fixture) everything() {
	f.Helper()
	f.Everything()
	f.Is("server", strings.HasPrefix(f.Inspect().Server, "M"), true)

	f.Clear()
	f.Insert(storetest.Message("soon", ""))
	ctx := f.Context()
	f.Is("rows of a round", storetest.Topics(f.round(dialect.Round{Lanes: []int{1}})), "[soon]")
	horizon := enginetest.Horizon(&f.Fixture, dialect.Floors{})
	f.Is("oldest, newest", []int64{horizon.Oldest, horizon.Newest}, []int64{f.Seq("soon"), f.Seq("soon")})
	for floor, want := range map[int64][]int{0: {1}, horizon.Oldest - 1: {1}, horizon.Newest: nil} {
		f.Is("poll above a floor", enginetest.LanesAbove(&f.Fixture, floor), want)
	}
	settled, err := f.Store.(dialect.Rounder).SettleRound(ctx, f.DB, time.Hour, true, []dialect.Delivered{{Lease: f.Claim(1, "me"), Rows: f.Refs("soon")}})
	f.OK(err)
	f.Is("settled, left", []any{settled, f.ReadyTopics()}, "[[1] []]")
}

func TestSurfaceOpenProducer(t *testing.T) {
	level.Gate(t, "tests settles")
	onEach(t, func(_ *testing.T, f *fixture) {
		storetest.SurfaceSkipsOpenProducer(&f.Fixture)
	})
}

// trustHints makes a store act as if a poll had just found few rows, until its next poll.
func trustHints(s dialect.Store) {
	peek.Field[atomic.Int64](s, "polled.until").Store(math.MaxInt64)
	peek.Field[atomic.Int64](s, "few.until").Store(math.MaxInt64)
}
