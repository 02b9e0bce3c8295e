package consumer_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// running enqueues messages in the consumer's own outbox, and runs the consumer until the test ends.
func (f *fixture) running(messages ...outbox.Message) (ids []uuid.UUID) {
	f.t.Helper()
	f.must(f.Outbox().InTx(f.t.Context(), nil, func(ctx context.Context, tx *sql.Tx) (err error) {
		ids, err = f.Outbox().Enqueue(ctx, tx, messages...)
		return err
	}))
	done := make(chan error)
	go func() { done <- f.Run(f.t.Context()) }()
	f.t.Cleanup(func() { f.must(<-done) })
	return ids
}

// awaitStanding waits until a message's latest state satisfies ok.
func (f *fixture) awaitStanding(id uuid.UUID, what string, ok func(outbox.Standing) bool) {
	f.t.Helper()
	await.True(f.t, what, func() bool {
		found, _ := f.Outbox().Find(f.t.Context(), id)
		return len(found) > 0 && ok(found[0])
	})
}

// An early revision handles its predecessors, but not a paused one.
func TestEarlyRevisionRespectsAPause(t *testing.T) {
	level.Long(t, "waits for a retry in real time")
	f := newFixture(t, consumer.Config{Revisions: true})
	f.Ignore("noted")
	operator, err := f.Outbox().As("ada", "")
	f.must(err)
	f.must(operator.Pause(t.Context(), outbox.Scope{Type: stepped.Type}, 0))
	messages := steps("k", 2, 1)
	messages[0].Type = "noted"
	ids := f.running(messages...)
	f.awaitStanding(ids[0], "the early revision to wait", func(s outbox.Standing) bool { return s.Reason == "revision 1 must come first, and is paused" })
	f.want("k", "")

	_, err = operator.Resume(t.Context(), outbox.Scope{Type: stepped.Type})
	f.must(err)
	f.awaitStanding(ids[0], "the resume", func(s outbox.Standing) bool { return s.State == outbox.Published })
	f.want("k", "1")
}

func TestBatchLeavesExpiredMessagesOut(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	consumer.HandleBatch(f.Consumer, exported, func(ctx context.Context, tx *sql.Tx, values []int64) (err error) {
		for i := 0; i < len(values) && err == nil; i++ {
			_, err = tx.ExecContext(ctx, "INSERT INTO effects VALUES ('k', ?)", values[i])
		}
		return err
	})
	var messages []outbox.Message
	for n, left := range []time.Duration{-time.Hour, time.Hour, -time.Hour, time.Hour, time.Hour} {
		m, err := exported.Message("k", int64(n))
		f.must(err)
		m.Deadline = time.Now().Add(left)
		messages = append(messages, m)
	}
	ids := f.running(messages...)
	f.awaitStanding(ids[4], "the last message", func(s outbox.Standing) bool { return s.State == outbox.Published })
	f.awaitStanding(ids[2], "an expiry", func(s outbox.Standing) bool { return s.State == outbox.Expired && s.Attempts == 0 })
	f.want("k", "1 3 4")
}

func TestIgnoredMessageExpiresBesideABatch(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	f.Ignore("viewed")
	f.batches(consumer.Settings{}, noFault)
	messages := typed(exported.Type, steps("k", 0, 0, 0))
	for i := range messages {
		messages[i].ID[0] = byte(i)
	}
	messages[1].Type = "viewed"
	messages[1].Deadline = time.Now().Add(-time.Hour)
	ids := f.running(messages...)
	f.awaitStanding(ids[2], "the last message", func(s outbox.Standing) bool { return s.State == outbox.Published })
	f.awaitStanding(ids[1], "the expiry", func(s outbox.Standing) bool { return s.State == outbox.Expired })
	f.want("k", "0 0")
}
