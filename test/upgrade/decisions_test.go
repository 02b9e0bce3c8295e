//go:build unix

package upgrade

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// testDecisions lets a release store an undecided position and a reread, and checks that the current program obeys them.
// All brokers store them in the same form.
func testDecisions(t *testing.T, released, current string) {
	t.Run("Kafka/undecided", func(t *testing.T) {
		t.Parallel()
		c := newUndecided(t, released)
		if !c.undecided(current) {
			t.Error("the current program does not show the position as undecided")
		}
		c.run(current, "", "skip", "--all")
		c.receive(current, "first", "upgraded")
	})
	t.Run("Kafka/pending reread", func(t *testing.T) {
		t.Parallel()
		c := newUndecided(t, released)
		c.run(released, "", "reread", "--all")
		c.receive(current, "first", "passed", "upgraded")
	})
}

// newUndecided returns a consumer that waits for a decision, because a tool has moved its group past the message "passed".
func newUndecided(t *testing.T, program string) *consumer {
	c := newConsumer(t, startKafka(t), program)
	c.send(program, "passed")
	tool, err := kgo.NewClient(kgo.SeedBrokers(strings.TrimPrefix(c.publish, "kafka://")))
	must(t, err)
	defer tool.Close()
	await.NoError(t, "the group to move", func(ctx context.Context) error {
		return kafkatest.Commit(ctx, tool, "billing", "orders", 0, int64(c.sent), "")
	})
	c.receiveUntil(program, "an undecided position", func() bool { return c.undecided(program) })
	return c
}

// undecided reports whether the program shows an undecided position.
func (c *consumer) undecided(program string) bool {
	c.t.Helper()
	var out strings.Builder
	cmd := c.command(program, "positions")
	cmd.Stdout = &out
	must(c.t, cmd.Run())
	return strings.Contains(out.String(), "undecided")
}
