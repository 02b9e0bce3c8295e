package main

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/sqlite"
)

// putPositions gives an outbox a position at the offset 4711 in each topic. The one in "moved" is undecided.
func putPositions(t *testing.T, dsn string, topics ...string) {
	t.Helper()
	box, err := outbox.New(openDB(t, dsn), sqlite.New(), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	keeper := position.NewDurable(position.TableOf(engine.Of(box), box.DB()), "one", slog.Default())
	if _, err := keeper.Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, topic := range topics {
		key := position.Key{Broker: "Kafka", Group: "billing", Topic: position.Name(topic), Partition: 2}
		if err := keeper.Move(t.Context(), position.Move{Key: key, To: "4711", Undecided: topic == "moved"}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSkip(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	odd := strings.Repeat("<\xff\"", 500)
	putPositions(t, s.Env["OUTBOX_DSN"], "orders", "refunds", odd)
	for _, args := range []string{"skip", "skip --topic=", "skip --all --topic orders"} {
		s.Fails(cli.ExitUsage, "", strings.Fields(args), "one --topic, or --all")
	}
	s.Says(cli.ExitUsage, "skip --topic orders --topic refunds", "--topic is given twice")
	s.Fails(cli.ExitFailed, "", strings.Fields("skip --topic order"), "no position matches")
	s.Says(cli.ExitOK, "skip --all --dry-run", "orders", "refunds", "4711")
	s.Says(cli.ExitOK, "skip --topic orders --reason test", "the group's offset")
	s.OK("", "skip", "--topic", odd)
	s.Says(cli.ExitOK, "skip --topic refunds --dry-run --json", `"skipping": false`)
	s.Says(cli.ExitOK, "audit", "skip", "orders/2 at 4711")
}

func TestReread(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	putPositions(t, s.Env["OUTBOX_DSN"], "orders", "moved")
	s.Says(cli.ExitFailed, "reread --topic orders", "no position waits for a decision")
	s.Says(cli.ExitOK, "reread --all --dry-run", "undecided: skip or reread")
	s.Says(cli.ExitOK, "positions --json", `"undecided": true`)
	s.Says(cli.ExitOK, "reread --all", "this offset")
	s.Says(cli.ExitOK, "reread --topic moved --dry-run", "this offset")
	s.Says(cli.ExitFailed, "reread --all", "no position waits for a decision")
	s.Says(cli.ExitOK, "audit", "reread", "(from moved/2 at 4711)")
}

func TestMoveCarriesPositions(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	from, to := s.Env["OUTBOX_DSN"], "sqlite:"+filepath.Join(t.TempDir(), "to.db")
	putPositions(t, from, "orders")
	s.OK("", "migrate", "--dsn", to)
	s.OK("", "move", "--from", from, "--to", to)
	s.Env["OUTBOX_DSN"] = to
	s.Says(cli.ExitOK, "positions", "orders", "4711")
}
