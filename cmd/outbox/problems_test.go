package main

import (
	"database/sql"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// reportsProblem checks that status and health name a problem and that no relay starts.
func reportsProblem(s *cmdtest.Shell, text string) {
	s.T.Helper()
	s.Says(cli.ExitOK, "status", "PROBLEM", text)
	s.Says(cli.ExitFailed, "health", "unhealthy", "outbox health: ", text)
	s.Says(cli.ExitFailed, "relay --publish discard: --until-empty", text)
}

func TestRowSecurityIsReported(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		owner := onServer(t, server)
		name := owner.Env["OUTBOX_PREFIX"]
		execSQL(owner, "CREATE ROLE "+name+" LOGIN PASSWORD '"+marker+"'")
		t.Cleanup(func() { execSQL(owner, "DROP OWNED BY "+name, "DROP ROLE "+name) })
		roles := strings.NewReplacer("outbox_producer", name, "outbox_relay", name, "outbox_operator", name, "outbox_consumer", name)
		execSQL(owner, roles.Replace(owner.OK("", "schema", "--grants")))
		s, u := cmdtest.With(t, maps.Clone(owner.Env)), serverURL(t, server)
		u.User = url.UserPassword(name, marker)
		s.Env["OUTBOX_DSN"] = u.String()
		base, _, _ := serving(t, s, "--http", "127.0.0.1:0")
		awaitStatus(t, base+"/readyz", http.StatusOK)

		execSQL(owner, "ALTER TABLE "+name+" ENABLE ROW LEVEL SECURITY")
		reportsProblem(s, "security")
		awaitStatus(t, base+"/readyz", http.StatusServiceUnavailable)
		if _, page := get(t, base); !strings.Contains(page, "security") {
			t.Errorf("the page does not name the problem:\n%s", page)
		}
		execSQL(owner, "ALTER TABLE "+name+" DISABLE ROW LEVEL SECURITY")
		awaitStatus(t, base+"/readyz", http.StatusOK)

		// With grants from before schema version 4, status lacks only the list of relays.
		execSQL(owner, "REVOKE ALL ON "+name+"_relay FROM "+name)
		s.Says(cli.ExitOK, "status", "ready 0", "relays unknown", "--grants")
	}
}

func TestMigrateRaisesCounters(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		s := onServer(t, server)
		s.OK(strings.Repeat(`{"topic":"t","key":"42","type":"old"}`+"\n", 3), "enqueue")
		execSQL(s, "SELECT setval(pg_get_serial_sequence('"+s.Env["OUTBOX_PREFIX"]+"', 'seq'), 1, false)")
		reportsProblem(s, "outbox migrate")
		if out := s.Says(cli.ExitOK, "migrate", "repaired: "); strings.Contains(out, "outbox migrate") {
			t.Errorf("after a repair, migrate still advises running migrate: %s", out)
		}
		s.OK(`{"topic":"t","key":"42","type":"new"}`, "enqueue")
		if got := s.Deliver(); len(got) != 4 || got[3].Type != "new" {
			t.Errorf("delivered %+v, want 4 messages with the new message last", got)
		}
	}
}

func TestMigrateRestoresEmptiedTables(t *testing.T) {
	everyDatabase(t, func(t *testing.T, _ string, s *cmdtest.Shell, _ *sql.DB) {
		s.OK("", "migrate", "--lanes", "5")
		base, _, _ := serving(t, s, "--http", "127.0.0.1:0")
		awaitStatus(t, base+"/readyz", http.StatusOK)
		execSQL(s, "DELETE FROM outbox_lane", "DELETE FROM outbox_meta")
		awaitStatus(t, base+"/readyz", http.StatusServiceUnavailable)
		if r := s.Run(nil, "health"); r.Code != cli.ExitFailed || !strings.Contains(r.String(), "outbox migrate") || strings.Contains(r.String(), "do not exist") {
			t.Errorf("health ended with %v, want a failure that advises outbox migrate and does not call the tables missing", r)
		}
		if r := s.Run(nil, "status"); !strings.Contains(r.Out, ", 5 lanes, ") {
			t.Errorf("status ended with %v, want the schema's number of lanes", r)
		}
		if out := s.Says(cli.ExitOK, "migrate", "5 lanes", "repaired: "); strings.Contains(out, "outbox migrate") {
			t.Errorf("after a repair, migrate still advises running migrate: %s", out)
		}
		s.OK(order, "enqueue")
		await.Text(t, func() string { return s.Says(cli.ExitOK, "status") }, "published 1 ")
		awaitStatus(t, base+"/readyz", http.StatusOK)
	})
}

// Migrate refuses a schema that lacks a table, so no command may advise it.
func TestMissingTableIsReported(t *testing.T) {
	everyDatabase(t, func(t *testing.T, _ string, s *cmdtest.Shell, _ *sql.DB) {
		s.OK("", "migrate")
		for _, suffix := range []string{"control", "receiver", "relay", "audit", "inbox", "done", "lane", "parked"} {
			execSQL(s, "DROP TABLE outbox_"+suffix)
			for _, command := range []string{"status", "health"} {
				if out := s.Run(nil, command).String(); !strings.Contains(out, "restore it from a backup") || strings.Contains(out, "outbox migrate") {
					t.Errorf("without outbox_%s, %s should advise a restore and not migrate:\n%s", suffix, command, out)
				}
			}
		}
	})
}

func TestForeignKeyIsReported(t *testing.T) {
	everyDatabase(t, func(t *testing.T, engine string, s *cmdtest.Shell, _ *sql.DB) {
		column := "binary(16)"
		switch engine {
		case "PostgreSQL":
			column = "uuid"
		case "SQLite":
			s.Env["OUTBOX_DSN"] += "?_pragma=foreign_keys(1)"
		}
		s.OK("", "migrate", "--lanes", "1")
		s.EnqueueKeys("orders", 1, "referenced")
		execSQL(s, "CREATE TABLE order_event (message_id "+column+", FOREIGN KEY (message_id) REFERENCES outbox (id))",
			"INSERT INTO order_event SELECT id FROM outbox")
		s.EnqueueKeys("orders", 1, "free")
		s.Says(cli.ExitOK, "status", "WARNING", "order_event")
		s.Says(cli.ExitOK, "migrate", "warning: ", "order_event")
		_, log, _ := serving(t, s, "--http", "127.0.0.1:0")
		await.Text(t, log.String, "order_event")
		await.Text(t, func() string { return s.Says(cli.ExitOK, "status") }, "published 1 ")
	})
}
