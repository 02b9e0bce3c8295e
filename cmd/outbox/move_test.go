package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestMove(t *testing.T) {
	from, path := cmdtest.Migrated(t), filepath.Join(t.TempDir(), "new.db")
	from.OK(order, "enqueue")
	from.Says(exitUsage, "move", "no target")
	from.Env["OUTBOX_TO_DSN"], from.Env["OUTBOX_LANES"] = "sqlite:"+path, "4"
	from.Says(exitUsage, "move --done 3d", "such as 72h")
	from.Says(exitUsage, "move --dry-run --cancel", "exclude each other")
	from.Says(exitUsage, "move --dry-run --name password=x", "give no DSN")
	from.Says(exitOK, "move --dry-run", "would move to sqlite new.db", "ready 1 ")
	from.Says(exitOK, "move --cancel", "the source is open")
	from.Says(exitFailed, "move --abandon", "do not exist")
	from.Says(exitFailed, "move --cancel --from sqlite:"+path, "--abandon")
	if _, err := os.Stat(path); err == nil {
		t.Error("the target's file exists before the move")
	}

	from.Says(exitOK, "move --to-lanes 3 --done 0 --forward 1ms", "copying ready: 1 of 1 rows", "the target is open", "ready 1 ")
	from.Says(exitOK, "move --abandon", "the target is open")
	from.Says(exitOK, "move", "nothing was copied")
	from.Says(exitOK, "move --json", `"ready"`)
	from.Says(exitFailed, "move --cancel", "too late")
	from.Fails(exitFailed, order, []string{"enqueue"}, "outbox moved to sqlite new.db")
	to := cmdtest.New(t)
	to.Env["OUTBOX_DSN"] = "sqlite:" + path
	if n := len(to.Deliver()); n != 1 {
		t.Errorf("the target published %d messages, want 1", n)
	}
}

func TestPlaceNameHasNoSecret(t *testing.T) {
	for dsn, want := range map[string]string{
		"postgres://app:secret@db:5432/shop?password=secret": "postgres db:5432/shop",
		"postgres://app:1/secret@db/shop":                    "postgres",
		"postgres://app:1/secret?a=b@db/shop":                "postgres",
		"app:secret@tcp(db:3306)/shop":                       "mysql",
		"sqlserver://db/x;password=secret":                   "sqlserver",
		"oracle://db/" + strings.Repeat("x", 200):            "oracle db/" + strings.Repeat("x", 90),
	} {
		e, err := engineOf(dsn)
		if got := placeName(e, "", target{dsn: dsn}); err != nil || got != want {
			t.Errorf("%s: got %q and %v, want %q", dsn, got, err, want)
		}
	}
}
