package main

import (
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestPurgeInbox(t *testing.T) {
	s := cmdtest.Migrated(t)
	execSQL(s, `INSERT INTO outbox_inbox (consumer, message_id, recorded_at) VALUES ('a', '1', 0), ('a', '2', 0), ('b', '1', 0), ('b', 'new', unixepoch() * 1000000)`)
	s.Says(cli.ExitUsage, "purge --inbox --older-than 167h", "168h")
	s.Says(cli.ExitUsage, "purge --inbox --older-than 168h --dry-run", "dry-run")
	s.Says(cli.ExitOK, "purge --older-than 0", "0 messages")
	s.Says(cli.ExitOK, "purge --inbox --older-than 168h --limit 1", "inbox entries purged: 1")
	s.Says(cli.ExitOK, "purge --inbox --older-than 168h --json", `"purged": 2`)
	s.Says(cli.ExitOK, "audit", "purge inbox")

	s.Says(cli.ExitUsage, "relay --publish discard: --until-empty --inbox-retention 1h", "--inbox-retention must be")
	s.Says(cli.ExitUsage, "relay --publish discard: --sleep 1h --inbox-retention 1h", "--inbox-retention must be")
	s.Says(cli.ExitOK, "relay --publish discard: --until-empty --inbox-retention 720h")
}

// eachShortRun runs test with each kind of relay that ends by itself, on an outbox with one message past its retention.
func eachShortRun(t *testing.T, test func(t *testing.T, s *cmdtest.Shell, run ...string)) {
	t.Helper()
	for name, flags := range map[string][]string{
		"single": {"--publish", "stdout:"},
		"shop":   {"--config", saveShop(t, t.TempDir(), `outboxes: {a: {dsn-env: OUTBOX_DSN, publish: "stdout:"}}`)},
	} {
		t.Run(name, func(t *testing.T) {
			s := cmdtest.Migrated(t)
			s.EnqueueKeys("orders", 1, "a")
			s.Deliver()
			execSQL(s, "UPDATE outbox_done SET done_at = done_at - 25 * 3600000000", "UPDATE outbox_meta SET purge_at = 0")
			test(t, s, append([]string{"relay", "--until-empty"}, flags...)...)
		})
	}
}

func TestShortRunPurges(t *testing.T) {
	eachShortRun(t, func(t *testing.T, s *cmdtest.Shell, run ...string) {
		s.EnqueueKeys("orders", 1, "b")
		await.True(t, "a run to purge", func() bool { // a run does not wait long for its purge
			execSQL(s, "UPDATE outbox_meta SET purge_at = 0")
			s.OK("", run...)
			return strings.Contains(s.OK("", "find", "--key", "a"), "nowhere")
		})
		s.Says(cli.ExitOK, "find --key b", "published")
	})
}

func TestTimeoutDuringTheLastPurgeIsNoFailure(t *testing.T) {
	t.Parallel()
	eachShortRun(t, func(t *testing.T, s *cmdtest.Shell, run ...string) {
		execSQL(s, `CREATE TRIGGER endless BEFORE DELETE ON outbox_done BEGIN
			SELECT max(i) FROM (WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n); END`)
		// Double the timeout until it is long enough for the purge to begin.
		for limit := 250 * time.Millisecond; limit < time.Minute; limit *= 2 {
			r := s.Run(nil, append(run, "--timeout", limit.String())...)
			var began bool
			if err := openDB(t, s.Env["OUTBOX_DSN"]).QueryRowContext(t.Context(), "SELECT purge_at > 0 FROM outbox_meta").Scan(&began); err != nil {
				t.Fatal(err)
			}
			if began && r.Code != cli.ExitOK {
				t.Errorf("the relay ended with %v, want success", r)
			}
			if began {
				return
			}
		}
		t.Error("no run has begun to purge")
	})
}
