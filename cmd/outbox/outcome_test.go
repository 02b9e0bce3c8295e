package main

import (
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
)

func TestJSONTellsIgnoredFromHandled(t *testing.T) {
	s := cmdtest.Migrated(t)
	box := boxOf(s)
	for _, outcome := range []string{"handled", "ignored"} {
		id := uuid.New()
		uitest.Hand(t, box, id)
		uitest.Handle(t, box, outcome == "ignored")
		for _, command := range []string{"find " + id.String(), "show " + id.String(), "find --state published"} {
			s.Says(cli.ExitOK, command+" --json", `"id": "`+id.String()+`", "state": "published", "outcome": "`+outcome+`"`)
		}
	}
}

func TestCorrectedLetterLeadsToItsMessage(t *testing.T) {
	s := cmdtest.Migrated(t)
	old, handled := uitest.Correct(t, boxOf(s))
	letter, message := old.String(), handled.String()
	s.Says(cli.ExitOK, "find "+letter, letter+" replaced", message+" handled")
	s.Says(cli.ExitOK, "find --json "+letter, `"outcome": "replaced", "replaced_by": "`+message, `"outcome": "handled"`)
	s.Says(cli.ExitOK, "show "+letter, "state replaced", "replaced by "+message+", which is handled")
	s.Says(cli.ExitOK, "find --state discarded", "no discarded message")
	for _, command := range []string{"undo --all", "undo --id " + letter, "replay --state discarded", "replay --id " + letter} {
		s.Says(cli.ExitOK, command, "0 messages")
	}
}

func TestOversizedMessageIsOnlyDiscarded(t *testing.T) {
	s := cmdtest.Migrated(t)
	id := uitest.Oversize(t, boxOf(s)).String()
	const advice = "discard it, and get it again with outbox catch-up"
	s.Says(cli.ExitOK, "requeue --id "+id, "0 messages requeued", advice)
	s.Says(cli.ExitOK, "show "+id, advice)
	shows(t, s.Run(nil, "edit", "--id", id, "--payload-file", cmdtest.File(t, "{}"), "--reason", "a test").Err, advice)
	s.Says(cli.ExitOK, "discard --id "+id, "3 messages discarded", "2 further parts")
}

func TestRequeueNamesErasedMessages(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	s.EnqueueKeys("orders", 1, "b")
	uitest.Drain(t, boxOf(s), uitest.Refuse("no"))
	s.OK("", "erase", "--key", "a")
	s.Says(cli.ExitOK, "requeue --all", "1 message requeued", "this leaves out 1 erased message")
}

func TestFailedActionSaysAtLeast(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	uitest.Drain(t, boxOf(s), uitest.Refuse("no"))
	execSQL(s, `CREATE TRIGGER refuse BEFORE DELETE ON outbox_parked BEGIN SELECT RAISE(ABORT, 'refused'); END`)
	shows(t, s.Run(nil, "discard", "--all").Err, "(at least 0 messages discarded before)")
	s.Says(cli.ExitOK, "requeue --all", "1 message requeued")
	s.Says(cli.ExitOK, "audit", "discard at least 0 failed", "requeue 1 done")
	s.Says(cli.ExitOK, "audit --json", `"changed": 0, "at_least": true`, `"changed": 1, "at_least": false`)
}

func TestRateOutOfRange(t *testing.T) {
	s := cmdtest.Migrated(t)
	for _, rate := range []string{"inf", "+Infinity/h", "NaN", "1e300", "1e999", "1000001", "1e-9"} {
		s.Says(cli.ExitUsage, "pace --all --rate "+rate, "give a rate")
		s.Says(cli.ExitUsage, "resume --all --rate "+rate, "give a rate")
	}
}

func TestHeaderThatNearlyMatches(t *testing.T) {
	s := cmdtest.Migrated(t)
	box := boxOf(s)
	m := outbox.Message{Topic: "orders", Type: "placed", Headers: map[string]string{"tenant": "acme"}}
	uitest.Put(t, box, m)
	uitest.Deliver(t, box)
	ids := uitest.Put(t, box, m, m)
	uitest.Drain(t, box, uitest.Refuse("no"))
	s.OK("", "discard", "--id", ids[0].String())
	const hint = `a message has "tenant=acme"`
	for _, command := range [][]string{{"parked"}, {"find", "--state=published"}, {"find", "--state=discarded"}, {"requeue"}, {"discard"}, {"undo"}, {"replay"}} {
		for _, near := range []string{"tenant=acme ", "Tenant=ACME"} {
			shows(t, s.Run(nil, append(command, "--header", near)...).Err, hint)
			hides(t, s.Run(nil, append(command, "--header", near, "--topic", "mail")...).Err, hint)
		}
	}
	hides(t, s.Says(cli.ExitOK, "parked --header tenant=acme", ids[1].String()+" dead"), hint)
}
