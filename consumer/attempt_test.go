package consumer_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/relay"
)

// newHookedFixture returns a fixture without a handler. It uses d, and runs hooks around its statements.
func newHookedFixture(t *testing.T, d dialect.Dialect, hooks sqlhook.Hooks, cfg consumer.Config) *fixture {
	t.Helper()
	f := newFixture(t, cfg)
	db := sqlhook.Open(f.Outbox().DB(), hooks)
	t.Cleanup(func() { f.must(db.Close()) })
	box, err := outbox.New(db, d, outbox.Config{})
	f.must(err)
	cfg.Name = f.Name()
	cfg.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	f.Consumer, err = consumer.New(box, cfg)
	f.must(err)
	return f
}

// attempt passes messages to the consumer for one transaction, as a relay does.
func (f *fixture) attempt(messages []outbox.Message) error {
	batch := make([]relay.Message, len(messages))
	for i, m := range messages {
		batch[i] = relay.Message{Message: m, CreatedAt: time.Now()}
	}
	ctx := handling.WithCall(f.t.Context(), handling.Call{Batch: len(batch) > 1})
	return f.Publish(ctx, batch)[0]
}

// exports returns steps of the key k with the type exported.
func exports(numbers ...int64) []outbox.Message { return typed(exported.Type, steps("k", numbers...)) }

// verdict says what a relay makes of an attempt's result.
func verdict(err error) string {
	split, isSplit := errors.AsType[*handling.SplitError](err)
	switch {
	case err == nil:
		return "done"
	case isSplit && split.Conflict:
		return "conflict"
	case isSplit:
		return "split"
	case relay.IsPermanent(err):
		return "dead"
	}
	return "retry"
}

func (f *fixture) wantVerdict(messages []outbox.Message, want string) {
	f.t.Helper()
	err := f.attempt(messages)
	if got := verdict(err); got != want {
		f.t.Errorf("got the verdict %q with the error %v, want %q", got, err, want)
	}
}

func TestBatchIsSplitIfMiddlewareDropsAMessage(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	f.batches(consumer.Settings{}, noFault)
	f.Use(func(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
		if m.Revision == 2 {
			return consumer.Skipped, nil
		}
		return next(ctx)
	})
	f.wantVerdict(exports(1, 2, 3), "split")
	f.want("k", "")
}

func TestRefusedMessageDiesAlone(t *testing.T) {
	for name, spoil := range map[string]func(*outbox.Message){
		"zero id":      func(m *outbox.Message) { m.ID = uuid.Nil },
		"unknown type": func(m *outbox.Message) { m.Type = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, consumer.Config{UnknownWait: consumer.NoWait})
			f.batches(consumer.Settings{}, noFault)
			messages := exports(1, 2)
			spoil(&messages[1])
			f.wantVerdict(messages, "split")
			f.wantVerdict(messages[1:], "dead")
			f.want("k", "")
		})
	}
}
