package main

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestRelayOnOneConnection(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a", "b", "c")
	if got := s.Deliver("--connections", "1"); len(got) != 9 {
		t.Errorf("%d messages were published, want 9", len(got))
	}
}

func TestConnectionsCountListenAndTail(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		s := onServer(t, server)
		s.Says(cli.ExitUsage, "relay --publish discard: --connections 1 --listen", "needs 2", "--listen")
		s.Says(cli.ExitUsage, "relay --publish discard: --connections 2 --listen --tail", "needs 3", "--tail")
		s.EnqueueKeys("orders", 3, "a", "b", "c")
		if got := s.Deliver("--connections", "2", "--listen"); len(got) != 9 {
			t.Errorf("%d messages were published, want 9", len(got))
		}
		base, _, stop := serving(t, s, "--http", "127.0.0.1:0", "--connections", "3", "--workers", "32")
		if _, metrics := get(t, base+"/metrics"); !strings.Contains(metrics, `go_sql_max_open_connections{db_name="outbox"} 3`+"\n") {
			t.Error("the pool is not bounded at 3")
		}
		stop()
		s.Env["OUTBOX_TAIL_DSN"] = server.DSN
		s.Says(cli.ExitUsage, "relay --publish discard: --connections 2 --tail", "needs 3", "OUTBOX_TAIL_DSN")
	}
}

func TestDeadLetterFailsHealth(t *testing.T) {
	all, b := threeOutboxes(t)
	reports(b, cli.ExitFinding, "health", "unhealthy: 1 dead, the limit is 0", "parked --state dead")
	reports(all, cli.ExitFinding, "health", "b sqlite unhealthy 1 dead", "c sqlite unhealthy 2 dead", "a sqlite ok")
	reports(b, cli.ExitOK, "health --max-dead 1", "healthy")
	b.OK("", "discard", "--state", "dead")
	reports(b, cli.ExitOK, "health", "healthy")
}

func TestHealthSaysWhatItDoesNotCount(t *testing.T) {
	all, b := threeOutboxes(t)
	b.EnqueueKeys("orders", 15, "k")
	b.Deliver()
	reports(all, cli.ExitOK, "health --max-dead -1", "held 15", "3 ok", "not counted: 3 dead, 15 held; to count them, give --max-dead 0 --max-held 0")
	reports(all, cli.ExitOK, "health --max-dead 2 --json", `"not_counted"`, `"--max-held"`)
	reports(b, cli.ExitOK, "health --max-dead 1", "not counted: 15 held; to count them, give --max-held 0")
	reports(b, cli.ExitFinding, "health --max-dead -1 --max-held 14", "15 held, the limit is 14", "not counted: 1 dead")
	if out := b.OK("", "health", "--max-dead", "1", "--max-held", "15"); strings.Contains(out, "not counted") {
		t.Errorf("health says %q, want no uncounted states", out)
	}
}
