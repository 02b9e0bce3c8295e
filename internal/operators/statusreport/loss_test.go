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

func TestFindingGivesTheSpanAndTheSteps(t *testing.T) {
	loss := storedLoss(t, `{"messages":2,"since":"2030-01-31T15:04:05.25Z","producers_topic":"my orders"}`, "trimmed")
	const flags = " --prefix billing --from PRODUCER --topic 'my orders' --since 2030-01-31T15:04:05.25Z (fill in PRODUCER)"
	want := `messages of "orders" from 2030-01-31T15:04:05Z to 2030-02-01T00:00:00Z are missing, or may be: trimmed. ` +
		"To get those that the producers still keep, run outbox catch-up" + flags + " for each producer, with its own names for the topics. Check the result with outbox verify" + flags +
		". Only then acknowledge the loss with `outbox discard --id " + loss.ID.String() + " --prefix billing`"
	if got := loss.Finding(billing); got != want || billing.Address(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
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
