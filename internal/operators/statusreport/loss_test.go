package statusreport

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

var billing = shell.Place{Flags: " --prefix billing"}

func storedLoss(t *testing.T, payload, reason string) Loss {
	t.Helper()
	headers, err := json.Marshal(map[string]string{frozen.ReasonHeader: reason})
	if err != nil {
		t.Fatal(err)
	}
	var notice outbox.Parked
	notice.Topic, notice.Payload, notice.Headers = "orders", []byte(payload), string(headers)
	notice.CreatedAt = time.Date(2030, 2, 1, 0, 0, 0, 0, time.UTC)
	return LossOf(&notice)
}

func TestNoticeHasOnlyTheStepsThatApply(t *testing.T) {
	const (
		since   = `"since":"2030-01-31T15:04:05.25Z","producers_topic":"my orders"`
		flags   = " --prefix billing --from PRODUCER --topic 'my orders' --since 2030-01-31T15:04:05.25Z (fill in PRODUCER)"
		catchUp = "catch up with each producer: outbox catch-up" + flags
		verify  = "check the result: outbox verify" + flags
		others  = "backfill from its data (docs/switch/backfill.md), or rebuild the consumer (docs/consume/rebuilding.md)"
		purged  = "the producer no longer has them, so " + others
		discard = "then acknowledge the loss: `outbox discard --id 00000000-0000-0000-0000-000000000000 --prefix billing`"
	)
	for name, c := range map[string]struct {
		facts, reason string
		want          []string
	}{
		"kept":   {"", "trimmed", []string{"cause: trimmed", "1. " + catchUp, "2. " + verify, "3. " + discard}},
		"purged": {`,"purged":true`, "gone", []string{"cause: gone", "1. " + purged, "2. " + discard}},
		"purged, as 0.9.0 stores it": {
			"", "gone: no catch-up brings those back",
			[]string{"cause: gone: no catch-up brings those back", "1. " + purged, "2. " + discard},
		},
		"partly purged": {
			`,"partly_purged":true`, "trimmed. " + AfterMend + "3",
			[]string{"cause: trimmed", "the receiver has filled in 3", "1. " + catchUp, "2. for those that the producer has purged, " + others, "3. " + discard},
		},
		"the cause goes on": {
			`,"remedy":"stop the other"`, "shared: stop the other",
			[]string{"cause: shared", "1. end the cause: stop the other", "2. " + catchUp, "3. " + verify, "4. " + discard},
		},
	} {
		loss := storedLoss(t, "{"+since+c.facts+"}", c.reason)
		want := `messages of "orders" from 2030-01-31T15:04:05Z to 2030-02-01T00:00:00Z are missing, or may be` + "\n" + strings.Join(c.want, "\n")
		if got := strings.Join(loss.Lines(billing), "\n"); got != want || billing.Address(got) != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestLossCoversOnlyOneWithItsSteps(t *testing.T) {
	at := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for other, want := range map[LossFacts]bool{
		{Since: at}: true, {Since: at, Purged: true}: false, {Since: at, PartlyPurged: true}: false, {Since: at, Remedy: "stop it"}: false,
	} {
		if got := (LossFacts{Since: at}).Covers(other); got != want {
			t.Errorf("%+v is covered: %t, want %t", other, got, want)
		}
	}
}

func TestOutgoingMessagesGoToAnotherConsumer(t *testing.T) {
	got := storedLoss(t, `{"since":"2030-01-31T15:04:05Z","outgoing":true}`, "mixed").Recovery(billing).CatchUp.Line
	if want := "outbox catch-up --from PRODUCER --to CONSUMER --topic TOPIC --since 2030-01-31T15:04:05Z"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The reasons are as releases have stored them.
func TestOldNoticesAdviseNoReplay(t *testing.T) {
	const at = "2030-01-31T15:04:05Z"
	for _, c := range []struct{ stored, reason, from, since string }{
		{"let each producer run `outbox replay --since " + at + "`", "", at, at},
		{"dropped: raise the limits. To send them again, run this on each producer's outbox: outbox replay --since " + at, "dropped: raise the limits", at, at},
		{
			"as in a failover or a restore. To get it back, run outbox replay --since " + at + " on each producer's outbox, not on this one " +
				"(the receiver knows no earlier commit: if the database went back further, replay from before that time)",
			"as in a failover or a restore", at + " or earlier", at,
		},
		{"skipped on purpose. To get them, run outbox replay on each producer's outbox", "skipped on purpose", "an unknown time", "TIME"},
		{"entries were trimmed: keep enough", "entries were trimmed: keep enough", "an unknown time", "TIME"},
	} {
		loss := storedLoss(t, `{"messages":7}`, c.stored)
		got := loss.Finding(billing)
		if loss.Reason != c.reason || loss.Messages != 7 || strings.Contains(got, "replay") ||
			!strings.Contains(got, "from "+c.from+" to ") || !strings.Contains(got, "catch-up --prefix billing --from PRODUCER --topic TOPIC --since "+c.since+" ") {
			t.Errorf("%q shows as %s", c.stored, got)
		}
	}
}
