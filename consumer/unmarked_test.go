package consumer_test

import (
	"testing"

	"github.com/outbox-suite/outbox/consumer"
)

// Older releases stored messages without the outbox's mark. Only the inbox shows that those were received.

// This is TestRestoreKillsNoIgnoredMessage for such a message.
func TestRestoreKillsNoUnmarkedMessage(t *testing.T) {
	f := newFixture(t, consumer.Config{Source: unusedSource{}})
	f.Ignore("other")
	messages := steps("k", 1, 2)
	messages[0].Type = "other"
	f.backUp()
	f.around(1, func() {
		_, err := f.Outbox().DB().ExecContext(t.Context(), "DELETE FROM copy_outbox_lane; INSERT INTO copy_outbox_lane SELECT * FROM outbox_lane")
		f.must(err)
		f.restore()
	}, func() { f.arrive(messages...) })
	f.arrive(messages...)
	_, err := f.Outbox().DB().ExecContext(t.Context(), "UPDATE outbox SET headers = '{}'")
	f.must(err)
	f.deliver("")
	f.want("k", "2")
}

// An instance that knows the type has handled the message, and has dropped its receipt.
func TestUnmarkedMessageWasHandledElsewhere(t *testing.T) {
	f := newFixture(t, consumer.Config{Source: unusedSource{}})
	f.wantVerdict(steps("k", 1), "done")
	f.wantVerdict(exports(1), "done") // the same id, with a type that has no handler
	f.wantVerdict(exports(2), "dead")
}
