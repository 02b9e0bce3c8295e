package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"os"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestRelayOnOneConnection(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a", "b", "c")
	if got := s.Deliver("--connections", "1"); len(got) != 9 {
		t.Errorf("%d messages were published, want 9", len(got))
	}
}

func TestConnectionsCountListenAndTail(t *testing.T) {
	for _, server := range containers.Servers(t, "postgres") {
		s := onServer(t, server)
		s.Says(exitUsage, "relay --publish discard: --connections 1 --listen", "needs 2", "--listen")
		s.Says(exitUsage, "relay --publish discard: --connections 2 --listen --tail", "needs 3", "--tail")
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
		s.Says(exitUsage, "relay --publish discard: --connections 2 --tail", "needs 3", "OUTBOX_TAIL_DSN")
	}
}

func serveMain(m *testing.M) { os.Exit(containers.Main(m)) }

func TestServersTimeoutIsNoOutage(t *testing.T) {
	for _, server := range containers.Servers(t, "postgres") {
		ctx, cfg := t.Context(), outbox.Config{Schema: "s" + strings.ToLower(rand.Text()[:10])}
		open := func(option string) *outbox.Outbox {
			d, db, err := reopen(server.DSN + option)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = db.Close() })
			o, err := outbox.New(db, d, cfg)
			if err != nil {
				t.Fatal(err)
			}
			return o
		}
		owner := open("")
		if _, err := owner.Migrate(ctx); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = owner.DB().ExecContext(context.Background(), "DROP SCHEMA "+cfg.Schema+" CASCADE") })
		err := owner.InTx(ctx, nil, func(_ context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "LOCK "+cfg.Schema+".outbox_meta")
			for _, limit := range []string{"lock_timeout", "statement_timeout"} {
				o := open(map[bool]string{true: "&", false: "?"}[strings.Contains(server.DSN, "?")] + limit + "=200")
				if plain, probe := o.Check(ctx), withinLimits(o)(ctx); plain == nil || probe != nil {
					t.Errorf("%s: the check says %v and the probe %v, want only the check to fail", limit, plain, probe)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestHealthSaysWhatItDoesNotCount(t *testing.T) {
	all, b := threeOutboxes(t)
	b.EnqueueKeys("orders", 15, "k")
	b.Deliver()
	reports(all, exitOK, "health", "held 15", "3 ok", "not counted: 3 dead, 15 held; to count them, give --max-dead 0 --max-held 0")
	reports(all, exitOK, "health --json", `"not_counted"`, `"--max-held"`)
	reports(b, exitOK, "health --max-dead 1", "not counted: 15 held; to count them, give --max-held 0")
	reports(b, exitFinding, "health --max-held 14", "15 held, the limit is 14", "not counted: 1 dead")
	if out := b.OK("", "health", "--max-dead", "1", "--max-held", "15"); strings.Contains(out, "not counted") {
		t.Errorf("health says %q", out)
	}
}

func TestCountsSayWhereTheyStopped(t *testing.T) {
	c := counted{limit: 976}
	if got := c.text(975) + ", " + c.text(976); got != "975, 976 or more" {
		t.Error(got)
	}
	report := healthReport{CountedUpTo: 976, NotCounted: []notCounted{{State: "held", Messages: 976}}}
	if got, _ := notCountedInAll([]outcome{{reply: reply{json: report}}}); !strings.Contains(got, "976 or more held") {
		t.Error(got)
	}
}
