package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestMove(t *testing.T) {
	from, path := cmdtest.Migrated(t), filepath.Join(t.TempDir(), "new.db")
	from.OK(order, "enqueue")
	from.Says(cli.ExitUsage, "move", "no target")
	from.Env["OUTBOX_TO_DSN"], from.Env["OUTBOX_LANES"] = "sqlite:"+path, "4"
	from.Says(cli.ExitUsage, "move --done 3d", "such as 72h")
	from.Says(cli.ExitUsage, "move --dry-run --cancel", "exclude each other")
	from.Says(cli.ExitUsage, "move --dry-run --name password=x", "give no DSN")
	from.Says(cli.ExitOK, "move --dry-run", "would move to sqlite new.db", "ready 1 ")
	from.Says(cli.ExitOK, "move --cancel", "the source is open")
	from.Says(cli.ExitFailed, "move --abandon", "do not exist")
	from.Says(cli.ExitFailed, "move --cancel --from sqlite:"+path, "--abandon")
	if _, err := os.Stat(path); err == nil {
		t.Error("the target's file exists before the move")
	}

	from.Says(cli.ExitOK, "move --to-lanes 3 --done 0 --forward 1ms", "copying ready: 1 of 1 rows", "the target is open", "ready 1 ")
	from.Says(cli.ExitOK, "move --abandon", "the target is open")
	from.Says(cli.ExitOK, "move", "nothing was copied")
	from.Says(cli.ExitOK, "move --json", `"ready"`)
	from.Says(cli.ExitFailed, "move --cancel", "too late")
	from.Fails(cli.ExitFailed, order, []string{"enqueue"}, "outbox moved to sqlite new.db")
	to := cmdtest.New(t)
	to.Env["OUTBOX_DSN"] = "sqlite:" + path
	if n := len(to.Deliver()); n != 1 {
		t.Errorf("the target published %d messages, want 1", n)
	}
}
