package integration_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

var engine = &storetest.Engine{
	Dialect: oracle.New(),
	Quote:   quote,
	Open:    func(dsn string) (*sql.DB, error) { return open(dsn) },
	Words: []string{
		"{now}", "SYS_EXTRACT_UTC(SYSTIMESTAMP)", "{past}", "TIMESTAMP '2001-01-01 00:00:00'", "{nobody}", "NULL",
		"{scheduled}", "1", "{retry}", "2", "{held}", "3", "{dead}", "4", "{payload}", "payload, payload_empty",
	},
	AddSeconds: "%s + NUMTODSINTERVAL(%d, 'SECOND')",
	TimeText:   "' ' || %s",
	Rewrite:    rewrite,
	Arg: func(arg any) any {
		switch arg.(type) {
		case string, storetest.Text:
			return fmt.Append(nil, arg)
		}
		return arg
	},
	AwaitWaiter:  func(f *storetest.Fixture, _ *sql.Tx) { (&fixture{Fixture: *f}).blocked(1) },
	ReadsBlocked: true,
	TwinReason:   enginetest.TwinReason,
}

func TestStore(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		storetest.Run(t, func(t *testing.T) *storetest.Fixture {
			if strings.HasSuffix(t.Name(), "/SettleMany") {
				long.Skip(t)
			}
			return &unmigrated(t, server.DSN).Fixture
		})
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
	found := f.Inspect()
	f.Is("warnings", found.Warnings, []string{})
	if !strings.HasPrefix(found.Server, "Oracle") || isStandIn(f.DSN) != strings.Contains(found.Server, "not Oracle") {
		f.Fatalf("server: %q", found.Server)
	}
}

// TestSurfaceOpenProducer checks that Surface soon gives up, and unlocks the lane, if an open
// transaction has inserted a due message's id.
func TestSurfaceOpenProducer(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		due := storetest.Message("due", storetest.Key(0))
		due.Delay = time.Nanosecond
		f.Insert(due)
		lease := f.Claim(1, "me")
		twin := due
		twin.Topic, twin.Delay = "twin", 0
		producer := f.Begin()
		f.OK(f.Store.Insert(t.Context(), producer, []dialect.Message{twin}))
		moved, ok, err := f.Store.Surface(t.Context(), f.DB, lease, 9)
		if !strings.Contains(fmt.Sprint(err), "waits for an open transaction") || oracle.New().Classify(err) != dialect.Conflict {
			t.Fatalf("surfaced %d, %t, %v", moved, ok, err)
		}
		ok, err = f.Store.Extend(t.Context(), f.DB, lease, time.Hour)
		f.OK(err)
		f.Is("extended", ok, true)
		f.Is("parked", f.Parked(), []string{"due:scheduled"})
		f.OK(producer.Commit())
		moved, ok, err = f.Store.Surface(t.Context(), f.DB, lease, 9)
		f.OK(err)
		f.Is("surfaced", fmt.Sprint(moved, ok), "0 true")
		f.Is("parked", f.Parked(), []string{"due:dead"})

		// Without the lease nothing is surfaced.
		lease.Epoch++
		_, ok, err = f.Store.Surface(t.Context(), f.DB, lease, 9)
		f.OK(err)
		f.Is("surfaced", ok, false)
	})
}

func TestReadsRefuseStandby(t *testing.T) {
	f := unmigrated(t, standInDSN(t))
	f.Migrate()
	f.CheckReadsRefuse(f.open(f.DSN, "READ_ONLY = TRUE"), "connect to the primary")
}
