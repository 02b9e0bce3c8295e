package main

import (
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestDifferentBrokersAreReported(t *testing.T) {
	const cause, relays = "relays publish to different kinds of broker", `"real" to file; "stray" to stdout`
	for _, inShop := range []string{"real", "stray"} {
		t.Run(inShop+" is in a shop", func(t *testing.T) {
			t.Parallel()
			s := cmdtest.Migrated(t)
			dir := t.TempDir()
			publish := map[string]string{"real": "file:" + filepath.Join(dir, "real.jsonl"), "stray": "stdout:"}
			path := saveShop(t, dir, "outboxes:\n  a: {dsn-env: OUTBOX_DSN, publish: '"+publish[inShop]+"'}\n")
			status := func() string { return s.OK("", "status") }
			start := func(owner string) *cmdtest.Running {
				args := []string{"relay", "--owner", owner, "--publish", publish[owner]}
				if owner == inShop {
					args = []string{"relay", "--owner", owner, "--config", path}
				}
				p := s.Go(args...)
				await.Text(t, status, "relay "+owner)
				return p
			}
			first, stray := start("real"), start("stray")
			defer first.Stop()

			await.Text(t, status, "WARNING", cause, relays, "replay")
			s.Says(cli.ExitOK, "status --json", `"warnings": [ "`+cause, `"problems": []`)
			s.Says(cli.ExitOK, "status --config "+path, "state warning", relays)
			s.Says(cli.ExitOK, "health", "healthy")
			s.Says(cli.ExitOK, "health --config "+path)
			stray.Logs(cause)
			s.EnqueueKeys("orders", 1, "k") // an idle shop seldom polls
			first.Logs(cause)

			stray.Stop()
			s.Says(cli.ExitOK, "status --json", `"warnings": []`)
		})
	}
}
