package main

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// Each step of the discard releases held messages, which the relay shelves, so that they match its filter.
func TestDiscardTakesWhatItsDryRunCounted(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	keys := make([]string, 600)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	s.OK("", "pause", "--topic", "payments")
	s.EnqueueKeys("payments", 3, keys...)
	relay := s.Go("relay", "--publish", "discard:")
	relay.Await("all are parked", func() bool { return s.Status("held") == 1200 })
	relay.Stop()
	// The trigger acts as a relay that wins every race with the next step.
	execSQL(s, "CREATE TABLE shelf AS SELECT max(available_at) AS at FROM outbox_parked",
		`CREATE TRIGGER shelve AFTER UPDATE OF state ON outbox_parked WHEN new.state = 'retry' BEGIN
			UPDATE outbox_parked SET available_at = (SELECT at FROM shelf) WHERE pos = new.pos;
		END`)
	const discard = "discard --topic payments --state shelved --state dead"
	const released = `"released":1200,"notes":["this releases 1200 newer messages of the same keys, ` +
		"and no undo or corrected copy can precede one that is delivered: outbox edit, with a message's id, corrects its payload in its place\"]}"
	printsJSON(s, discard+" --dry-run", `{"would_be_discarded":600,"states":{"shelved":600},`+released)
	prints(s, discard+" --dry-run --limit 7", "7 messages would be discarded: 7 shelved")
	printsJSON(s, discard, `{"discarded":600,`+released)
	s.Says(cli.ExitOK, "discard --state any --dry-run", "600 held, 600 shelved")
}

func TestUndoneReminderKeepsItsTime(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"topic":"orders","key":"a","type":"overdue","available_in":"72h"}`, "enqueue")
	s.EnqueueKeys("orders", 1, "b")
	prints(s, "discard --state unscheduled --dry-run", "1 message would be discarded: 1 ready")
	prints(s, "discard --state scheduled --state unscheduled --dry-run", "2 messages would be discarded: 1 ready, 1 scheduled")
	s.Says(cli.ExitOK, "parked --state unscheduled", "nothing is parked", "ready messages are not parked")
	for _, step := range []struct{ command, note string }{
		{"discard --state any", "this takes 1 message scheduled for later"},
		{"replay --state discarded --dry-run", "scheduled"},
		{"replay --state discarded", "scheduled"},
	} {
		r := s.Run(nil, strings.Fields(step.command+" --json")...)
		shows(t, r.Err, step.note)
		shows(t, r.Out, `"notes"`, step.note)
	}
	if got := s.Deliver(); len(got) != 1 || got[0].Subject != "b" {
		t.Errorf("the relay published %+v, want only the message without a delay", got)
	}
	s.Says(cli.ExitOK, "parked --state scheduled", "overdue 0 2d2")
	prints(s, "replay --state discarded", "0 messages replayed")
}

func TestUndoneDiscardKeepsOrder(t *testing.T) {
	s := cmdtest.Migrated(t)
	enqueue := func(numbers ...int) {
		for _, n := range numbers {
			s.OK(fmt.Sprintf(`{"topic":"payments","key":"a","type":"t","data":%d}`, n), "enqueue")
		}
	}
	enqueue(1, 2, 3)
	s.Refuse()
	enqueue(4, 5, 6)
	prints(s, "discard --state any", "6 messages discarded")
	enqueue(7)
	prints(s, "replay --state discarded", "6 messages replayed")
	var order []byte
	for _, e := range s.Deliver() {
		order = append(order, e.Data...)
	}
	if string(order) != "1234567" {
		t.Errorf("the key arrived as %s, want 1234567", order)
	}
}

// onWrite is a writer that calls a function.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// The note comes between the selection and the change, so a relay that runs then takes a selected message away.
func TestFewerChangedThanSelected(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"topic":"orders","type":"overdue","available_in":"72h"}`, "enqueue")
	s.EnqueueKeys("orders", 1, "a")
	var out cmdtest.Buffer
	p := &cli.Process{Stdout: &out, Stderr: onWrite(func() { s.Deliver() }), Getenv: s.Getenv}
	program.Run(t.Context(), p, strings.Fields("discard --state any"))
	shows(t, out.String(), "1 message discarded of 2 selected")
}

func TestFindDiscarded(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		s.OK(`{"topic":"codes","type":"t","expires_at":"2020-01-01T00:00:00Z"}`, "enqueue")
		s.OK(`{"id":"`+someID+`","topic":"orders","key":"a","type":"t"}`, "enqueue")
		s.Refuse()
		prints(s, "discard --all", "1 message discarded")
		hides(t, s.Says(cli.ExitOK, "find --state discarded", "codes", someID+" discarded"), "recovered")
		s.Says(cli.ExitOK, "find --state expired --state discarded --limit 1", someID, "the last 1 of 2")

		prints(s, "replay --state discarded --topic orders --new-ids", "1 message replayed")
		s.Says(cli.ExitOK, "find --state discarded --topic orders", "no discarded message matches")
		for _, command := range []string{"find --key a", "find " + someID, "show " + someID} {
			s.Says(cli.ExitOK, command, "(recovered)")
			s.Says(cli.ExitOK, command+" --json", `"recovered": true`)
		}
	})
}

func TestUnpausedUndoWarns(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	s.Deliver()
	s.EnqueueKeys("orders", 1, "a")
	s.OK("", "discard", "--state", "ready")
	warns := func(flags string, want bool) {
		t.Helper()
		said := s.Says(cli.ExitOK, "replay --dry-run --json --state discarded "+flags)
		if strings.Contains(said, "not paused") != want {
			t.Errorf("with %q, want a warning: %t; got %s", flags, want, said)
		}
	}
	execSQL(s, "DELETE FROM outbox_relay")
	warns("", false)

	relay := s.Go("relay", "--publish", "discard:", "--owner", "running-relay")
	defer relay.Stop()
	relay.Await("the relay is listed", func() bool { return strings.Contains(s.OK("", "status", "--json"), "running-relay") })
	warns("", true)
	warns("--new-ids", false)
	warns("--state published", false)
	warns("--topic none", false)

	s.OK("", "pause", "--topic", "other")
	s.OK("", "pace", "--topic", "orders", "--rate", "5")
	s.OK("", "pause", "--destination", "elsewhere")
	warns("--topic orders", true)
	warns("--key a", true)
	warns("", true)
	s.OK("", "pause", "--topic", "orders")
	warns("--topic orders", false)
	warns("", false)
}
