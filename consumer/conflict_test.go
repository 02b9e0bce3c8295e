package consumer_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/deadlock"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestWhichTransactionsRunAgainAfterAConflict(t *testing.T) {
	for name, c := range map[string]struct {
		shared                  bool
		takes                   time.Duration
		verdict, sizes, effects string
	}{
		"shared":     {shared: true, verdict: "conflict", sizes: "[2]"},
		"batch":      {verdict: "done", sizes: "[2 2]", effects: "1 2"},
		"slow batch": {takes: time.Second, verdict: "conflict", sizes: "[2]"},
	} {
		inBubble(t, name, func(t *testing.T) {
			f := newHookedFixture(t, deadlock.Allow(sqlite.New()), sqlhook.Hooks{}, consumer.Config{})
			handle := f.batches
			if c.shared {
				handle = f.singles
			}
			calls := 0
			sizes := handle(consumer.Settings{ShareTx: c.shared}, func(context.Context, relay.Message) error {
				calls++
				if calls != 2 {
					return nil
				}
				time.Sleep(c.takes)
				return deadlock.Err
			})
			f.wantVerdict(exports(1, 2), c.verdict)
			f.want("k", c.effects)
			if got := fmt.Sprint(*sizes); got != c.sizes {
				t.Errorf("the transactions had %s messages, want %s", got, c.sizes)
			}
		})
	}
}

func TestSlowConflictRollsOtherBatchesBack(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newHookedFixture(t, deadlock.Allow(sqlite.New()), sqlhook.Hooks{}, consumer.Config{})
		begin := func(context.Context, *sql.DB, *sql.TxOptions) (*sql.Tx, outbox.Tx, error) {
			time.Sleep(time.Second)
			return nil, nil, deadlock.Err
		}
		consumer.HandleBatchWith(f.Consumer, begin, stepped, func(context.Context, *sql.Tx, []int64) error { return nil })
		f.batches(consumer.Settings{}, func(ctx context.Context, _ relay.Message) error {
			f.wantVerdict(steps("victim", 1, 2), "conflict")
			return ctx.Err()
		})
		f.wantVerdict(exports(1, 2), "conflict")
		f.want("k", "")
	})
}

func TestSharingHandlerIsCanceledWithItsTransaction(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, consumer.Config{})
		var cancelTx context.CancelFunc
		f.Use(func(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			if m.Revision == 1 { // the transaction has the first message's context
				cancelTx = cancel
			}
			return next(ctx)
		})
		var ended []bool
		sizes := f.singles(consumer.Settings{ShareTx: true}, func(ctx context.Context, m relay.Message) error {
			if m.Revision == 2 {
				cancelTx()
			}
			synctest.Wait()
			ended = append(ended, ctx.Err() != nil)
			return nil
		})
		f.wantVerdict(exports(1, 2, 3), "split")
		f.want("k", "")
		if got := fmt.Sprint(*sizes, ended); got != "[2] [false true]" {
			t.Errorf("got the calls and ended contexts %s, want [2] [false true]", got)
		}
	})
}

func TestLockedFileCostsNoAttempt(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, consumer.Config{})
		db := f.Outbox().DB()
		db.SetMaxOpenConns(2)
		writer, err := db.BeginTx(t.Context(), nil)
		f.must(err)
		_, err = db.ExecContext(t.Context(), "PRAGMA busy_timeout = 0")
		f.must(err)
		step := []relay.Message{{Message: steps("k", 1)[0]}}
		if err := f.Publish(t.Context(), step)[0]; !relay.IsUnavailable(err) {
			t.Errorf("got %v, want it marked as unavailable", err)
		}
		f.must(writer.Rollback())
		f.must(f.Publish(t.Context(), step)[0])
		f.want("k", "1")
	})
}
