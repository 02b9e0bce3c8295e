package main

import (
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
)

// discardedHeads discards the dead heads of two keys, and delivers the one message that this releases.
func discardedHeads(s *cmdtest.Shell, relayFlags ...string) {
	enqueueData(s, "overtaken", "1", "2")
	enqueueData(s, "safe", "3")
	s.Refuse()
	s.Says(cli.ExitOK, "discard --all --dry-run --json", `"released": 1`, "releases 1 newer message")
	s.Says(cli.ExitOK, "discard --all", "2 messages discarded")
	s.Deliver(relayFlags...)
}

func TestUndoSparesKeysThatHaveGoneOn(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		discardedHeads(s)
		s.Says(cli.ExitOK, "replay --state discarded --dry-run", "1 message would be replayed", "gone on in 1 key", "leaves out 1 message")
		s.Says(cli.ExitOK, "replay --state discarded --reorder --dry-run", "2 messages would be replayed", "gone on in 1 key")
		hides(t, s.Says(cli.ExitOK, "replay --state discarded --key safe --dry-run"), "gone on")
		s.Says(cli.ExitOK, "undo --all --dry-run --json", `"overtaken_keys": 1`, `"would_be_recovered": 1`, "--reorder")
		for _, step := range []struct{ command, sent string }{{"undo --all --limit 1", "3"}, {"undo --all", ""}, {"undo --all --reorder", "1"}} {
			s.Says(cli.ExitOK, step.command)
			if got := payloadsOf(s.Deliver()); got != step.sent {
				t.Errorf("%s sent %q, want %q", step.command, got, step.sent)
			}
		}
		s.Says(cli.ExitOK, "audit", "undo", "--all --reorder")
		s.Says(cli.ExitUsage, "undo", "nothing is selected")
	})
}

func TestReplayAtAConsumerSaysWhatItLeavesOut(t *testing.T) {
	s := cmdtest.Migrated(t)
	for _, ignore := range []bool{true, false} {
		s.OK(`{"topic":"t","type":"order.placed","key":"k","data":{}}`, "enqueue")
		uitest.Handle(t, boxOf(s), ignore)
	}
	hides(t, s.Says(cli.ExitOK, "replay --key k", "1 message replayed", "leaves out 1 message", "--reorder"), "catch-up")
}

func TestRequeueSparesKeysThatHaveGoneOn(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"topic":"t","type":"outbox.undecodable","data":1,"headers":{"outbox-reason":"damaged","outbox-delivery":"{}","outbox-order":"passed"}}`, "enqueue")
	s.Deliver()
	s.Says(cli.ExitOK, "parked --json", "requeue it with --reorder")
	s.Says(cli.ExitOK, "requeue --type outbox.undecodable", "0 messages requeued", "leaves out 1 undecodable message")
	s.Says(cli.ExitOK, "requeue --type outbox.undecodable --reorder", "1 message requeued")
	s.Says(cli.ExitOK, "audit", "--reorder")
}

func TestDiscardOfAHeldMessageReleasesNothing(t *testing.T) {
	s := cmdtest.Migrated(t)
	enqueueData(s, "k", "1", "2", "3")
	s.Refuse()
	hides(t, s.Says(cli.ExitOK, "discard --state held --limit 1 --dry-run", "1 message would be discarded"), "releases")
	s.Says(cli.ExitOK, "discard --state dead --dry-run", "releases 2 newer messages")
}

func TestUndoWarnsOfWhatCameDue(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"topic":"t","type":"t","key":"k","data":1,"available_in":"1h"}
		{"topic":"t","type":"t","key":"k","data":2,"available_in":"3h"}
		{"topic":"t","type":"t","data":3,"available_in":"1h"}`, "enqueue")
	execSQL(s, "UPDATE outbox_parked SET available_at = available_at - 7200000000")
	s.Says(cli.ExitOK, "discard --state scheduled", "3 messages")
	for _, command := range []string{"undo --all", "replay --state discarded"} {
		s.Says(cli.ExitOK, command+" --dry-run", "1 of the messages came due", "out of order", "1 of the messages will be scheduled again")
	}
}

func TestUndoCannotKnowWithoutRetention(t *testing.T) {
	s := cmdtest.Migrated(t)
	discardedHeads(s, "--retention", "0")
	s.Says(cli.ExitOK, "replay --state discarded --dry-run --json", "cannot know", `"order_incomplete": true`)
	s.Says(cli.ExitOK, "undo --all", "0 messages recovered", "--retention 0")
	s.Says(cli.ExitOK, "undo --all --reorder --dry-run", "2 messages would be recovered")
	execSQL(s, "UPDATE outbox_control SET number = number - 3600000000 WHERE name = 'no_retention'")
	hides(t, s.Says(cli.ExitOK, "undo --all --dry-run"), "cannot know")
}

func TestUndoSparesExpiredMessages(t *testing.T) {
	s := cmdtest.Migrated(t)
	const late = `{"topic":"sms","type":"t","data":0,"expires_at":"2020-01-01T00:00:00Z"}`
	s.OK(late, "enqueue")
	s.Deliver()
	s.OK(late+`
		{"topic":"aged","type":"t","data":0}
		{"topic":"sms","type":"t","data":1,"expires_in":"24h"}`, "enqueue")
	s.Says(cli.ExitOK, "discard --state ready", "3 messages")
	execSQL(s, "UPDATE outbox_done SET created_at = created_at - 3600000000")
	s.Says(cli.ExitOK, "expire --topic aged --after 1m")
	s.Says(cli.ExitOK, "replay --state discarded --dry-run", "4 messages", "also sends 1 expired message")
	s.Says(cli.ExitOK, "undo --since 1h --reorder", "leaves out 3 expired messages")
	if got := payloadsOf(s.Deliver()); got != "1" {
		t.Errorf("sent %q, want 1", got)
	}
}

func TestReplayCountsKeysThatHaveGoneOn(t *testing.T) {
	s := cmdtest.Migrated(t)
	for _, key := range []string{"published", "waiting", "still"} {
		enqueueData(s, key, "1", "2")
	}
	s.OK(`{"topic":"other","type":"t","key":"published","data":3}`, "enqueue")
	s.Deliver()
	hides(t, s.Says(cli.ExitOK, "replay --all --dry-run"), "gone on")
	enqueueData(s, "waiting", "3")
	s.Says(cli.ExitOK, "replay --topic orders --dry-run", "gone on in 2 keys")
	s.Says(cli.ExitOK, "replay --topic orders --dry-run --new-ids --reorder", "gone on in 2 keys")
}
