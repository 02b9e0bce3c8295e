package main

import (
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/sqlite"
)

// shellAndBox returns a shell and its migrated outbox.
func shellAndBox(t *testing.T) (*cmdtest.Shell, *outbox.Outbox) {
	t.Helper()
	s := cmdtest.Migrated(t)
	box, err := outbox.New(openDB(t, s.Env["OUTBOX_DSN"]), sqlite.New(), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return s, box
}

func TestExpiryKeepsTheLastError(t *testing.T) {
	t.Parallel()
	s, box := shellAndBox(t)
	id := uitest.Kill(t, box, "status-501", "status-5010")[0].String()
	s.OK(`{"topic":"codes","type":"untried"}`, "enqueue")
	ageAll(s)
	s.Says(cli.ExitOK, "requeue --all", "2 messages")
	s.Says(cli.ExitOK, "expire --all --after 1h")
	s.Deliver()

	s.Says(cli.ExitOK, "show --json "+id, `"state": "expired"`, `"reason": "status-501"`)
	s.Says(cli.ExitOK, "find --json --state expired", `"total": 3`, `"reason": "its deadline passed"`)
	s.Says(cli.ExitOK, "find --json --state expired --error 501", `"total": 2`)
	s.Says(cli.ExitOK, "replay --state discarded --error 501 --dry-run", "0 messages")
	s.Says(cli.ExitOK, "replay --state discarded --error deadline --dry-run", "3 messages")
	s.Says(cli.ExitOK, "replay --state expired --exact-error status-501", "1 message replayed")
	s.Says(cli.ExitOK, "find "+id, "expired", "(recovered) status-501")
	s.Says(cli.ExitOK, "find --json --state expired --error 501", `"total": 1`)
}

// withLoss returns a consumer's shell and the id of its one notice.
func withLoss(t *testing.T) (s *cmdtest.Shell, id string) {
	t.Helper()
	s, box := shellAndBox(t)
	uitest.Receive(t, box, "one", uitest.Source{Loss: &receive.Loss{ID: "1", Topic: "orders", Messages: 80, Reason: "trimmed"}})
	var list struct{ Messages []struct{ ID string } }
	s.JSON(&list, "parked")
	return s, list.Messages[0].ID
}

func TestLossIsCalledALoss(t *testing.T) {
	t.Parallel()
	const text = "(notice of a loss) 80 lost: trimmed"
	s, id := withLoss(t)
	s.Says(cli.ExitOK, "status", "1 (includes 1 notice of a loss)")
	for _, line := range []string{"parked", "find --id " + id, "show --id " + id} {
		s.Says(cli.ExitOK, line, text, "never")
		s.Says(cli.ExitOK, line+" --json", `"state": "scheduled"`, `"loss": true`)
	}
	s.Says(cli.ExitOK, "discard --type outbox.lost --state scheduled", "1 message")
	s.Says(cli.ExitOK, "show "+id, "discarded", text)
}

func TestLossOutlastsWhatDoesNotNameIt(t *testing.T) {
	t.Parallel()
	s, _ := withLoss(t)
	ageAll(s)
	for _, line := range []string{
		"expire --all --after 1h", "erase --key=", "purge --older-than 1ms",
		"discard --topic orders --state any", "requeue --all --state scheduled",
	} {
		s.Says(cli.ExitOK, line)
		s.Deliver()
		s.Says(cli.ExitFinding, "health", "80 lost: trimmed")
	}
}

func TestMoveNamesALoss(t *testing.T) {
	t.Parallel()
	s, _ := withLoss(t)
	to := cmdtest.New(t)
	move := "move --to " + to.Env["OUTBOX_DSN"]
	s.Says(cli.ExitOK, move+" --dry-run --json", `"scheduled": 1`, `"losses": 1`)
	s.Says(cli.ExitOK, move, "notices of losses")
	to.Says(cli.ExitOK, "parked", "notice of a loss")
}
