package recoverytest

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// A service is a consumer that records each step that it handles, in the handler's transaction.
type service struct {
	shop     *shop
	name     string
	outbox   *outbox.Outbox
	receive  receive.Config
	instance *consumer.Consumer // the newest
	// before has each key's last step from before the service's start, and shippedBefore counts all those steps.
	before        map[string]int
	shippedBefore int64
}

func (s *shop) newService(role string) *service {
	v := &service{
		shop: s, name: role + strings.ToLower(rand.Text()[:8]), outbox: outboxtest.New(s.t, outbox.Config{Prefix: role}),
		before: maps.Clone(s.last), shippedBefore: s.shipped,
	}
	_, err := v.outbox.DB().ExecContext(s.t.Context(), "CREATE TABLE effects (id INTEGER PRIMARY KEY, name TEXT, step INTEGER)")
	s.must(err)
	return v
}

// start starts an instance.
func (v *service) start() (stop func()) {
	t := v.shop.t
	source, err := v.shop.broker.Source(t.Context(), v.shop.topic, v.name)
	v.shop.must(err)
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	c, err := consumer.New(v.outbox, consumer.Config{Name: v.name, Source: source, Receive: v.receive, Logger: log})
	v.shop.must(err)
	consumer.Handle(c, v.shop.step, func(ctx context.Context, tx *sql.Tx, step int) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO effects (name, step) VALUES (?, ?)", consumer.Message(ctx).Key, step)
		return err
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Run(ctx); err != nil {
			t.Errorf("%s: %v", v.name, err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	v.instance = c
	return stop
}

func (v *service) state() outbox.ReceiverState { return v.instance.Receiver().State() }

func (v *service) awaitJoined() {
	v.shop.t.Helper()
	await.True(v.shop.t, v.name+" to find nothing waiting", func() bool { return !v.state().CaughtUp.IsZero() })
}

// awaitFullOrStored reports whether the backlog is full, once it is or has all messages.
func (v *service) awaitFullOrStored() (full bool) {
	await.True(v.shop.t, "the messages to arrive", func() bool {
		full = v.state().Full
		return full || v.backlog() == v.shop.shipped-v.shippedBefore
	})
	return full
}

// backlog counts the stored messages of a paused service.
func (v *service) backlog() int64 {
	stats, err := v.outbox.Stats(v.shop.t.Context())
	v.shop.must(err)
	return stats.Ready + stats.Shelved
}

// pause keeps the handlers from running.
func (v *service) pause() (resume func()) {
	ctx := v.shop.t.Context()
	operator, err := v.outbox.As("ann", "")
	v.shop.must(err)
	v.shop.must(operator.Pause(ctx, outbox.Scope{}, time.Hour))
	return func() {
		_, err := operator.Resume(ctx, outbox.Scope{})
		v.shop.must(err)
	}
}

// steps returns what the service has handled.
func (v *service) steps() steps {
	rows, err := v.outbox.DB().QueryContext(v.shop.t.Context(), "SELECT name, step FROM effects ORDER BY id")
	v.shop.must(err)
	defer func() { _ = rows.Close() }()
	handled := make(steps)
	for rows.Next() {
		var key string
		var step int
		v.shop.must(rows.Scan(&key, &step))
		handled[key] = append(handled[key], step)
	}
	v.shop.must(rows.Err())
	return handled
}

func (v *service) hasNewest(keys ...string) bool {
	handled := v.steps()
	return !slices.ContainsFunc(keys, func(key string) bool { return !slices.Contains(handled[key], v.shop.last[key]) })
}

// awaitSteps waits until the service has handled exactly these steps. It fails at the first one that differs.
//
//nolint:contextcheck // the reads use the context of the test
func (v *service) awaitSteps(want steps) {
	t := v.shop.t
	t.Helper()
	await.NoError(t, "the steps of "+v.name, func(context.Context) error {
		got := v.steps()
		for key, handled := range got {
			if len(handled) > len(want[key]) || !slices.Equal(handled, want[key][:len(handled)]) {
				t.Fatalf("%s has handled %v, want %v", v.name, got, want)
			}
		}
		if !maps.EqualFunc(got, want, slices.Equal) {
			return fmt.Errorf("got %v, want %v; the notices are %+v", got, want, v.notices())
		}
		return nil
	})
}

func (v *service) notices() []statusreport.Loss {
	c, err := statusreport.ReadConsumer(v.shop.t.Context(), v.outbox)
	v.shop.must(err)
	return c.Losses
}

func (v *service) wantNoNotice() {
	v.shop.t.Helper()
	for _, notice := range v.notices() {
		v.shop.t.Errorf("%s has a notice: %s", v.name, notice.Text())
	}
}

// awaitNotice returns the first notice of a loss, which must give a span.
func (v *service) awaitNotice() statusreport.Loss {
	t := v.shop.t
	t.Helper()
	await.True(t, "the notice of the loss", func() bool { return len(v.notices()) > 0 })
	notice := v.notices()[0]
	text := notice.Finding(shell.Place{})
	t.Log(text)
	wrongTopic := notice.ProducersTopic != "" && notice.ProducersTopic != v.shop.topic
	if notice.Since.IsZero() || notice.MaybeEarlier || wrongTopic || strings.Contains(text, "replay") {
		t.Fatal("the notice lacks the beginning, names another topic, or advises a replay")
	}
	return notice
}

// catchUp does what a notice says.
func (v *service) catchUp(notice statusreport.Loss, again bool) receive.CatchUpResult {
	v.shop.t.Helper()
	result, err := receive.CatchUp(v.shop.t.Context(), v.shop.producer(), v.outbox, receive.CatchUpOptions{Since: notice.Since, Again: again, Who: "ann"})
	v.shop.must(err)
	return result
}
