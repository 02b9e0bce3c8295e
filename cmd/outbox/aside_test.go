package main

import (
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

func TestSetAsideIsNoFailure(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	for reason, failed := range map[string]bool{frozen.BacklogText: false, frozen.SlowText: false, "away": true, frozen.SetAsidePrefix + ": away": true} {
		s := cmdtest.Migrated(t)
		s.OK(`{"id":"`+refusedID+`","topic":"t","type":"t"}`, "enqueue")
		s.Refuse()
		// Times in the future keep the outbox from being late on a slow machine.
		execSQL(s, "UPDATE outbox_parked SET state = 'retry', attempts = 0, reason = '"+reason+"', created_at = created_at + 3600000000, available_at = created_at + 3600000000")
		ifWaiting, ifFailed := shows, hides
		if failed {
			ifWaiting, ifFailed = hides, shows
		}
		shop := "status --config " + saveShop(t, t.TempDir(), "outboxes: {a: {dsn-env: OUTBOX_DSN, publish: 'discard:'}}")
		for _, command := range []string{"status", "health", shop} {
			ifWaiting(t, s.Says(cli.ExitOK, command), "none has failed")
		}
		ifFailed(t, s.Says(cli.ExitOK, shop), "retrying")
		ifWaiting(t, s.Says(cli.ExitOK, "status --json", `"retry": 1`), "retry_in_turn")
		ifWaiting(t, s.Says(cli.ExitFinding, "health --max-retry 0"), "none has failed")
		s.Says(cli.ExitOK, "parked", reason)

		execSQL(s, "UPDATE outbox_parked SET available_at = 1")
		s.Deliver()
		ifFailed(t, s.Says(cli.ExitOK, "show "+refusedID, "published"), "earlier failure")
	}
}
