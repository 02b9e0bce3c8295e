package main

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestOtherOutboxesAreNamed(t *testing.T) {
	t.Parallel()
	everyDatabase(t, func(t *testing.T, _ string, s *cmdtest.Shell, _ *sql.DB) {
		const advice = `this database has the outbox "billing": give `
		migrate := func(prefix string, noted bool) {
			t.Helper()
			if r := s.Run(nil, "migrate", "--prefix", prefix); r.Code != cli.ExitOK || strings.Contains(r.Err, advice) != noted || strings.Contains(r.Out, advice) {
				t.Errorf("migrate %s: want a note: %v, got %v", prefix, noted, r)
			}
		}
		migrate("billing", false)
		for _, command := range []string{"status", "health", "parked", "enqueue"} {
			s.Says(cli.ExitFailed, command, advice+"--prefix billing; otherwise", "do not exist")
		}
		producer := cmdtest.Migrated(t)
		producer.EnqueueKeys("orders", 1, "a")
		producer.RunUntilSaid("give #prefix=billing", "relay", "--publish", s.Env["OUTBOX_DSN"])
		if r := s.RunUntilSaid("do not exist", "relay", "--prefix", "billing", "--publish", s.Env["OUTBOX_DSN"]); strings.Contains(r.Err, "#prefix=billing") {
			t.Errorf("the relay is advised to publish to itself: %v", r)
		}
		migrate("mail", true)
		migrate("mail", false)
		s.Says(cli.ExitFailed, "status", `the outboxes "billing", "mail": give --prefix NAME`)
	})
}
