package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// These tests restore a backup under a running consumer, which sees no error.

// eachTable runs statements on each table, in one transaction. A # stands for the table.
func (f *fixture) eachTable(statements string) {
	f.t.Helper()
	tx, err := f.Outbox().DB().BeginTx(f.t.Context(), nil)
	f.must(err)
	defer tx.Rollback()
	for table := range strings.FieldsSeq("effects outbox outbox_parked outbox_done outbox_lane outbox_inbox outbox_progress outbox_control sqlite_sequence") {
		_, err := tx.ExecContext(f.t.Context(), strings.ReplaceAll(statements, "#", table))
		f.must(err)
	}
	f.must(tx.Commit())
}

func (f *fixture) backUp() {
	f.eachTable("DROP TABLE IF EXISTS copy_#; CREATE TABLE copy_# AS SELECT * FROM #")
}

func (f *fixture) restore() { f.eachTable("DELETE FROM #; INSERT INTO # SELECT * FROM copy_#") }

// arrive stores messages without handling them.
func (f *fixture) arrive(messages ...outbox.Message) {
	f.t.Helper()
	batch := make([]relay.Message, len(messages))
	for i, m := range messages {
		batch[i].Message = m
	}
	r, err := receive.New(f.Outbox(), receive.Config{Name: f.Name(), Logger: slog.New(slog.DiscardHandler)})
	f.must(err)
	f.must(errors.Join(r.Publish(f.t.Context(), batch)...))
	f.must(r.Close())
}

// around calls before and after around the first attempt at a step.
func (f *fixture) around(step int64, before, after func()) {
	before, after = sync.OnceFunc(before), sync.OnceFunc(after)
	f.Use(func(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
		if m.Revision == step {
			before()
			defer after()
		}
		return next(ctx)
	})
}

func (f *fixture) wantRows(from string, want int) {
	f.t.Helper()
	var got int
	f.must(f.Outbox().DB().QueryRowContext(f.t.Context(), "SELECT count(*) FROM "+from).Scan(&got))
	if got != want {
		f.t.Errorf("%s has %d rows, want %d", from, got, want)
	}
}

func TestRestoreBeforeAnIgnoredType(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	f.Ignore("other")
	f.around(1, f.backUp, f.restore)
	messages := steps("k", 1, 2, 3)
	messages[1].Type = "other"
	f.deliver("", messages...)
	f.want("k", "1 3")
}

// A revision that has failed and is not parked looks discarded, but here it is ready again.
func TestRestorePassesNoRevision(t *testing.T) {
	f := newFixture(t, consumer.Config{Revisions: true})
	_, err := f.Outbox().DB().ExecContext(t.Context(), "INSERT INTO outbox_inbox (consumer, message_id) VALUES (?, ?)", f.Name(), fmt.Sprintf("failed %d/1", dialect.KeyHash("k")))
	f.must(err)
	f.around(1, f.backUp, f.restore)
	f.deliver("", steps("k", 1, 2)...)
	f.want("k", "1 2")
	f.wantRows("outbox_inbox WHERE message_id LIKE 'failed %'", 1)
}

// onRead is a consumer that reports the topic of each message that its relay reads.
type onRead struct {
	*consumer.Consumer
	read func(topic string)
}

func (c onRead) Classify(topic, messageType string) relay.Class {
	c.read(topic)
	return c.Consumer.Classify(topic, messageType)
}

// The second message is read as blocked by the first, which is then ready again.
func TestRestoreUnparks(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	messages := steps("k", 1, 2)
	messages[1].Topic = "second"
	consumer.Handle(f.Consumer, outbox.Event[int64]{Topic: "second", Type: stepped.Type}, f.step)
	f.arrive(messages...)
	f.around(1, f.backUp, func() {})
	failure := consumer.Permanent(errors.New("no"))
	f.fault = func(relay.Message) error { return failure }
	c := onRead{f.Consumer, func(topic string) {
		if topic == "second" && failure != nil {
			failure = nil
			f.restore()
		}
	}}
	r, err := relay.New(f.Outbox(), c, relay.Config{Batch: 1, Workers: 1, Turn: time.Hour, UntilEmpty: true, Observer: relay.ObserverFunc(func(e relay.Event) {
		if settled, ok := e.(relay.Settled); ok && settled.Held > 0 {
			t.Error("a message was parked before its predecessor")
		}
	})})
	f.must(err)
	f.must(r.Run(t.Context()))
	f.want("k", "1 2")
}

// unusedSource makes a consumer expect a receipt for each message.
type unusedSource struct{ receive.Source }

// A message that is gone with its receipt was not enqueued by a producer. It comes again, at the same seq.
func TestRestoreKillsNoIgnoredMessage(t *testing.T) {
	for _, marked := range []bool{true, false} { // a stored message may lack the mark
		t.Run(fmt.Sprint("marked=", marked), func(t *testing.T) {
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
			if !marked {
				_, err := f.Outbox().DB().ExecContext(t.Context(), "UPDATE outbox SET headers = '{}'")
				f.must(err)
			}
			f.deliver("")
			f.want("k", "2")
		})
	}
}

func TestRestoreKeepsTheReceipt(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	var err error
	f.Consumer, err = consumer.New(f.Outbox(), consumer.Config{Name: outbox.DefaultPrefix})
	f.must(err)
	consumer.Handle(f.Consumer, stepped, func(context.Context, *sql.Tx, int64) error { return nil })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	f.around(1, f.backUp, func() {
		f.restore()
		stop()
	})
	f.arrive(steps("k", 1)...)
	f.must(f.Run(ctx))
	f.wantRows("outbox", 1)
	f.wantRows("outbox_inbox", 1)
}

// A purge may take the last record of a lane that the relay still holds.
func TestPurgeRepeatsNothing(t *testing.T) {
	f := newFixture(t, consumer.Config{Relay: relay.Config{Batch: 1, Workers: 1, Turn: time.Hour, UntilEmpty: true}})
	f.around(2, func() {
		_, err := f.Outbox().DB().ExecContext(t.Context(), "DELETE FROM outbox_inbox")
		f.must(err)
	}, func() {})
	f.arrive(steps("k", 1, 2, 3)...)
	f.must(f.Run(t.Context()))
	f.want("k", "1 2 3")
}

// Duplicates commit no record that could prove the earlier ones, so the consumer writes a few marks.
func TestManyDuplicatesLeaveNoRecords(t *testing.T) {
	const n = 150
	f := newFixture(t, consumer.Config{})
	var messages []outbox.Message
	for step := range int64(n) {
		messages = append(messages, steps("k", step+1)...)
	}
	f.deliver("", messages...)
	_, err := f.Outbox().ReplayWith(t.Context(), outbox.Filter{All: true}, outbox.ReplayOptions{})
	f.must(err)
	f.must(outboxtest.Drain(t.Context(), f.Outbox(), f))
	f.wantRows("effects", n)
	f.wantRows("outbox_inbox WHERE consumer = 'billing'", n)
}

// Two instances have a plain handler, a batch handler and an ignored type. Some calls fail.
func TestRestoresAtRandom(t *testing.T) {
	restores := level.Load(15, 4)
	for _, revisions := range []bool{false, true} {
		t.Run(fmt.Sprint("Revisions=", revisions), func(t *testing.T) {
			random := level.Rand(t)
			f := newFixture(t, consumer.Config{})
			f.runFlaky(revisions, consumer.Settings{})
			f.runFlaky(revisions, consumer.Settings{ShareTx: true})
			var log []outbox.Message
			last := make(map[string]int64)
			want := make(map[string][]string)
			produce := func() {
				for range 10 {
					key := fmt.Sprint("key ", random.IntN(4))
					last[key]++
					m := steps(key, last[key])[0]
					m.Type = []string{"stepped", "stepped", "batched", "batched", "ignored"}[random.IntN(5)]
					if m.Type != "ignored" {
						want[key] = append(want[key], fmt.Sprint(last[key]))
					}
					log = append(log, m)
				}
				f.arrive(log[len(log)-10:]...)
				time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond)
			}
			for range restores {
				produce()
				f.backUp()
				position := len(log)
				produce()
				f.restore()
				time.Sleep(time.Duration(random.IntN(10)) * time.Millisecond)
				f.arrive(log[position:]...)
			}
			await.True(t, "all messages to be settled", func() bool {
				s, err := f.Outbox().Stats(t.Context())
				f.must(err)
				return s.Ready+s.Retry+s.Held == 0 || s.Dead > 0
			})
			for key, effects := range want {
				f.want(key, strings.Join(effects, " "))
			}
		})
	}
}

// runFlaky runs another instance until the test ends. It fails the first attempt at one message in ten.
func (f *fixture) runFlaky(revisions bool, plain consumer.Settings) {
	c, err := consumer.New(f.Outbox(), consumer.Config{
		Name: f.Name(), Revisions: revisions, Logger: slog.New(slog.DiscardHandler),
		Handlers: consumer.Settings{RetryMax: 5 * time.Millisecond, MaxAttempts: math.MaxInt32, BatchWait: time.Millisecond},
		Relay:    relay.Config{PollMax: 50 * time.Millisecond},
	})
	f.must(err)
	apply := func(ctx context.Context, tx *sql.Tx) error {
		for _, m := range consumer.Messages(ctx) {
			if m.Attempt == 1 && m.ID[0]%10 == 0 {
				return errors.New("not yet")
			}
			if _, err := tx.ExecContext(ctx, "INSERT INTO effects VALUES (?, ?)", m.Key, m.Revision); err != nil {
				return err
			}
		}
		return nil
	}
	consumer.Handle(c, stepped, func(ctx context.Context, tx *sql.Tx, _ int64) error { return apply(ctx, tx) })
	consumer.HandleBatch(c, outbox.Event[int64]{Type: "batched"}, func(ctx context.Context, tx *sql.Tx, _ []int64) error { return apply(ctx, tx) })
	c.Configure(stepped.Type, plain)
	c.Ignore("ignored")
	done := make(chan error)
	go func() { done <- c.Run(f.t.Context()) }()
	f.t.Cleanup(func() { f.must(<-done) })
}
