package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// resumeAt matches the resume position in a replay's output.
var resumeAt = regexp.MustCompile(`--resume (\S+?)(?:\)|\n)`)

func TestReplayInterrupted(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 15, "a", "b", "c", "d")
	s.Deliver()
	printsJSON(s, "replay --all --dry-run", `{"would_be_replayed":60}`)
	printsJSON(s, "replay --all --rate 1 --dry-run", `{"would_be_replayed":60}`)
	prints(s, "replay --type order.changed --limit 7 --dry-run", "7 messages would be replayed")
	if n := s.Status("ready"); n != 0 {
		t.Fatalf("%d messages are ready after a dry run, want 0", n)
	}

	ctx, interrupt := context.WithCancelCause(t.Context())
	ended := make(chan cmdtest.Result)
	go func() { ended <- s.RunUntil(ctx, nil, "replay", "--all", "--rate", "2") }() // half a minute, if it is not interrupted
	await.True(t, "three replayed messages", func() bool { return s.Status("ready") >= 3 })
	interrupt(cli.SignalError{Signal: syscall.SIGINT})
	r := <-ended
	ready := s.Status("ready")
	places := resumeAt.FindAllStringSubmatch(r.Err, -1)
	if r.Code != cli.ExitSignal+int(syscall.SIGINT) || ready == 60 || len(places) != 2 ||
		!strings.Contains(r.Err, fmt.Sprintf("\nat least %d messages replayed before; continue with", ready)) {
		t.Fatalf("the interrupted replay made %d messages ready, but does not report that count and how to resume: %v", ready, r)
	}
	s.Deliver() // these messages are now done again
	s.Fails(cli.ExitUsage, "", []string{"replay", "--topic", "orders", "--resume", places[0][1]}, "resume belongs to a replay of other messages")
	s.Fails(cli.ExitUsage, "", []string{"replay", "--all", "--resume", "x"}, "resume is not a replay position")
	if out := s.OK("", "audit", "--json"); strings.Count(out, `"action"`) != 1 {
		t.Errorf("the audit has %s, want only the interrupted replay", out)
	}
	// Resume from both the first and the last position.
	prints(s, "replay --all --resume "+places[0][1], fmt.Sprintf("%d messages replayed", 60-ready))
	prints(s, "replay --all --resume "+places[1][1], "0 messages replayed")
	for _, e := range s.Deliver() {
		if e.Replay != 1 {
			t.Errorf("message %s has the replay count %d, want 1", e.ID, e.Replay)
		}
	}
}

// Without a terminal, only a replay with a limit counts first. Both say the same.
func TestReplayWithAndWithoutACount(t *testing.T) {
	for _, command := range []string{"replay --topic orders", "replay --topic orders --limit 9"} {
		s := cmdtest.Migrated(t)
		s.EnqueueKeys("orders", 2, "a")
		hides(t, s.Says(cli.ExitOK, command, "0 messages replayed: without --state"), "consumers skip")
		s.Deliver()
		s.Says(cli.ExitOK, command+" --reason lost", "2 messages replayed", "consumers skip")
		s.Says(cli.ExitOK, "audit", "lost")
	}
}

func TestPurgeDryRun(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a")
	s.Deliver()
	prints(s, "purge --dry-run --older-than 0", "3 messages would be purged")
	prints(s, "purge --dry-run --older-than 0 --limit 2", "2 messages would be purged")
	prints(s, "purge --dry-run --older-than 1h", "0 messages would be purged")
	printsJSON(s, "purge --older-than 0 --dry-run", `{"would_be_purged":3}`)
	prints(s, "purge --older-than 0", "3 messages purged")
}

func TestPartitionsRefused(t *testing.T) {
	s := cmdtest.New(t)
	s.Fails(cli.ExitUsage, "", []string{"migrate", "--partition-done", "day"}, "done is one table on sqlite")
	if _, err := os.Stat(fileOf(s)); err == nil {
		t.Error("the refused command created a database")
	}
	s.Fails(cli.ExitUsage, "", []string{"migrate", "--partition-done", "hour"}, "use day")
	for _, e := range []string{"sqlite", "oracle", "sqlserver"} {
		s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", e, "--partition-done", "day"}, "done is one table on "+e)
	}
	for _, e := range []string{"postgres", "mysql"} {
		shows(t, s.OK("", "schema", "--engine", e, "--partition-done", "day"), ": done in partitions\n", "PARTITION BY RANGE")
		hides(t, s.OK("", "schema", "--engine", e), "PARTITION BY")
	}
}

// TestPartitions checks that relays and purges maintain partitions, on each server that
// supports them.
func TestPartitions(t *testing.T) {
	for _, e := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(e, func(t *testing.T) {
			s := onServer(t, optin.Servers(t, e)[0])
			s.EnqueueKeys("orders", 2, "a")
			s.Deliver()
			shows(t, s.OK("", "migrate", "--partition-done", "day"), "up to date already; done is in partitions now, one a day")
			shows(t, s.OK("", "migrate", "--partition-done", "day"), "; done was in partitions")
			s.EnqueueKeys("orders", 1, "b")
			s.Deliver()
			prints(s, "replay --all --dry-run", "3 messages would be replayed")
			printsJSON(s, "purge --older-than 1h", `{"purged":0,"partitions_dropped":0,"partitions_made":0,"partitions_denied":false}`)
			if out := s.OK("", "purge", "--older-than", "0"); !strings.HasPrefix(out, "3 messages purged, ") {
				t.Errorf("purge says %q, want 3 messages purged", out)
			}
		})
	}
}

func TestFailedDryRunClaimsNoReplay(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 501, "a")
	s.Deliver()
	// The second step cannot read its row.
	execSQL(s, "PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, ') STRICT', ')') WHERE name = 'outbox_done'")
	execSQL(s, "UPDATE outbox_done SET done_at = pos + (pos = 501) * 0.5")
	hides(t, s.Says(cli.ExitFailed, "replay --all --dry-run", "501.5"), "replayed", "--resume")
}

func TestReplayAfterAPurge(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	prints(s, "replay --since 1h --dry-run --all", "0 messages would be replayed")
	s.EnqueueKeys("orders", 1, "a")
	s.Deliver()
	s.Says(cli.ExitOK, "replay --since 1h --dry-run", "1 message")
	s.OK("", "purge", "--older-than", "0s")
	s.EnqueueKeys("orders", 1, "a", "b")
	s.Deliver()

	const noVerdict, note = 4, "all its done messages only since"
	s.Says(cli.ExitOK, "replay --all --dry-run", "2 messages")
	s.Says(noVerdict, "replay --since 1h --dry-run", "2 messages would be replayed", note)
	s.Says(noVerdict, "replay --since 1h --dry-run --json", `"kept_since"`, note)
	for _, flags := range []string{"", " --json", " --new-ids"} {
		s.Says(noVerdict, "replay --since 1h"+flags, note)
		if got := s.Deliver(); len(got) != 2 {
			t.Errorf("with %q, %d messages were replayed, want the 2 that are left", flags, len(got))
		}
	}
	hides(t, s.OK("", "audit", "--json"), note) // the replays did not fail
}

func TestNewIDsLeaveNoKeyBehind(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	s.EnqueueKeys("refunds", 1, "a")
	s.Deliver()
	s.Says(cli.ExitUsage, "replay --topic orders --new-ids", "leaves out 1 newer message", "1 key", "--reorder")
	s.EnqueueKeys("orders", 1, "a")
	s.Says(cli.ExitOK, "replay --key a --new-ids --dry-run", "3 messages would be replayed", "1 waiting message")
	s.Says(cli.ExitOK, "replay --key a --new-ids", "3 messages replayed")
	s.Says(cli.ExitOK, "replay --topic orders --new-ids --reorder", "1 message replayed", "out of order")
	s.Says(cli.ExitOK, "audit", "--new-ids --reorder")
}
