package integration_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

var engine = &storetest.Engine{
	Dialect: sqlserver.New(),
	Quote:   quote,
	Open:    sqlserver.Open,
	Words: []string{
		"{now}", "SYSUTCDATETIME()", "{arg}", "@p1", "{key}", "[key]", "{nobody}", "0x",
		"{skip locked}", "WITH (UPDLOCK, READPAST, ROWLOCK, READCOMMITTEDLOCK)", "{no lock}", "WITH (NOLOCK)",
		"{, extra}", ", twin", "{, value}", ", seq", "{, extra = value}", ", twin = 1",
	},
	AddSeconds: "DATEADD(second, %[2]d, %[1]s)",
	TimeText:   "CONCAT(' ', %s)",
	Arg: func(arg any) any {
		if text, ok := arg.(storetest.Text); ok {
			return []byte(text)
		}
		return arg
	},
	Isolation:   sql.LevelReadCommitted,
	AwaitWaiter: func(f *storetest.Fixture, _ *sql.Tx) { (&fixture{Fixture: *f}).blocked(1) },
	TwinReason:  sqlstore.SurfacedTwice,
	Setting:     "READ_COMMITTED_SNAPSHOT",
}

func TestStore(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		storetest.Run(t, func(t *testing.T) *storetest.Fixture { return &unmigrated(t, d).Fixture })
	})
}

func TestStoreNewDatabase(t *testing.T) {
	level.Long(t, "repeats the store suite")
	d := standInWith(t, "OFF")
	storetest.RunWithUsersColumns(t, func(t *testing.T) *storetest.Fixture { return &unmigrated(t, d).Fixture })
}

func TestMutants(t *testing.T) {
	storetest.NeedMutants(t)
	onEachDatabase(t, func(t *testing.T, d database) { storetest.Mutate(t, &unmigrated(t, d).Fixture) })
}

// everything is Everything plus the checks for this engine.
func (f *fixture) everything() {
	f.Helper()
	f.Everything()
	found := f.Inspect()
	if genuine := strings.Contains(found.Server, "SQL Server") || strings.Contains(found.Server, "Azure"); genuine != (f.standIn == nil) {
		f.Fatalf("the server is named %q; only a real one may be named SQL Server or Azure", found.Server)
	}
}

func TestSurfaceOpenProducer(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.needsServer(t, "dirty reads")
		storetest.SurfaceSkipsOpenProducer(&f.Fixture)
	})
}

func TestRequeueEachKind(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) { f.CheckRequeue() })
}

func TestRevisions(t *testing.T) { onEach(t, func(_ *testing.T, f *fixture) { f.CheckRevisions() }) }

func TestViews(t *testing.T) { onEach(t, func(_ *testing.T, f *fixture) { f.CheckViews() }) }

// The consumer's commit would end only the inner transaction, and the pool would roll back the outer one.
func TestHandlerLeavesATransactionOpen(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{})
		consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
			_, err := tx.ExecContext(ctx, `BEGIN TRANSACTION`)
			return err
		})
		f.Receive(c, "k", 1)
		f.OK(c.Run(t.Context()))
		f.Says(f.DeadReasons(c), "a nested transaction")
	})
}
