package integration_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

var engine = &storetest.Engine{
	Dialect: oracle.New(),
	Quote:   quote,
	Open:    oracle.Open,
	Words: []string{
		"{now}", "SYS_EXTRACT_UTC(SYSTIMESTAMP)", "{past}", "TIMESTAMP '2001-01-01 00:00:00'", "{nobody}", "NULL",
		"{scheduled}", "1", "{retry}", "2", "{held}", "3", "{dead}", "4", "{payload}", "payload, payload_empty", "{from nothing}", "FROM DUAL",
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
	AwaitWaiter:    func(f *storetest.Fixture, _ *sql.Tx) { (&fixture{Fixture: *f}).blocked(1) },
	NumbersAsNamed: true,
	ReadsBlocked:   true,
	TwinReason:     sqlstore.SurfacedTwice,
}

func TestStore(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		storetest.Run(t, func(t *testing.T) *storetest.Fixture { return &unmigrated(t, server.DSN).Fixture })
	})
}

func TestStoreUsersColumns(t *testing.T) {
	level.Long(t, "repeats the store suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		storetest.RunWithUsersColumns(t, func(t *testing.T) *storetest.Fixture { return &unmigrated(t, server.DSN).Fixture })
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
		f.Fatalf("the server is named %q, want Oracle, and \"not Oracle\" only on the stand-in", found.Server)
	}
}

func TestSurfaceOpenProducer(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) { f.CheckSurfaceGivesWay("waits for an open transaction") })
}

func TestRoster(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) { f.role(t, conformance.Relay).CheckRoster() })
}
