package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func passOn(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
	return next.Publish(ctx, messages)
}

func TestWrappedConsumerKeepsItsSettingsOrSaysSo(t *testing.T) {
	wrap := func(p relay.Publisher) relay.Publisher { return relay.Wrap(p, passOn) }
	hide := func(p relay.Publisher) relay.Publisher { return relay.PublisherFunc(p.Publish) }
	for name, tt := range map[string]struct {
		inner, outer   func(relay.Publisher) relay.Publisher
		tries, reports int
	}{
		"Wrap":           {wrap, wrap, 2, 0},
		"HiddenConsumer": {hide, wrap, 5, 1},
		"HiddenRouter":   {wrap, hide, 5, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var log cmdtest.Buffer
			f := &fixture{t: t}
			var err error
			f.Consumer, err = consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{Name: name, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			f.must(err)
			var tries atomic.Int64
			consumer.Handle(f.Consumer, stepped, func(context.Context, *sql.Tx, int64) error {
				tries.Add(1)
				return errors.New("always")
			})
			f.Configure(stepped.Type, consumer.Settings{MaxAttempts: 2})
			f.receive(steps("k", 1)...)

			routes, err := router.New(router.Route{Pattern: "*", Publisher: tt.inner(f.Consumer)})
			f.must(err)
			r, err := relay.New(f.Outbox(), tt.outer(routes), relay.Config{MaxAttempts: 5, RetryMin: time.Millisecond})
			f.must(err)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			done := make(chan error, 1)
			go func() { done <- r.Run(ctx) }()
			f.awaitParked(outbox.Dead)
			stop()
			f.must(<-done)

			reports := strings.Count(log.String(), "a wrapper hides the consumer")
			if int(tries.Load()) != tt.tries || reports != tt.reports {
				t.Errorf("got %d tries and %d reports, want %d and %d", tries.Load(), reports, tt.tries, tt.reports)
			}
		})
	}
}

func TestConsumerConfirmsAPauseByDestination(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, consumer.Config{})
		defer f.run()()
		operator, err := f.Outbox().As("ada", "")
		f.must(err)
		f.must(operator.Pause(t.Context(), outbox.Scope{Destination: "bank"}, 0))
		time.Sleep(time.Minute)
		if ob, err := f.Outbox().Obedience(t.Context()); err != nil || len(ob.Unaware)+len(ob.Pending) > 0 {
			t.Errorf("got %+v, %v, want a confirmation", ob, err)
		}
	})
}

func TestRevisionsAllowAWrappedUnorderedSource(t *testing.T) {
	allowed := make(chan bool, 1)
	source := receive.Wrap(shuffled{report: allowed}, func(ctx context.Context, d []receive.Delivery, next func(context.Context, []receive.Delivery) error) error {
		return next(ctx, d)
	})
	newFixture(t, consumer.Config{Revisions: true, Source: source}).run()
	if !<-allowed {
		t.Error("the source was not allowed")
	}
}

// ownWrapper is a user's own type with Unwrap.
type ownWrapper struct {
	relay.PublisherFunc
	inner relay.Publisher
}

func (w ownWrapper) Unwrap() relay.Publisher { return w.inner }

func TestWrapperCannotReorderABatch(t *testing.T) {
	for name, middleware := range map[string]relay.Middleware{
		"Singly": func(ctx context.Context, messages []relay.Message, next relay.Publisher) (errs []error) {
			for i := range messages {
				errs = append(errs, next.Publish(ctx, messages[i:i+1])...)
			}
			return errs
		},
		"OwnContext": func(_ context.Context, messages []relay.Message, next relay.Publisher) []error {
			return next.Publish(t.Context(), messages)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, consumer.Config{})
			f.batches(consumer.Settings{}, func(_ context.Context, m relay.Message) error {
				if m.Revision == 3 {
					return consumer.Permanent(errors.New("for good"))
				}
				return nil
			})
			f.receive(typed(exported.Type, steps("k", 1, 2, 3, 4, 5))...)
			publish := func(ctx context.Context, messages []relay.Message) []error {
				return middleware(ctx, messages, f.Consumer)
			}
			r, err := relay.New(f.Outbox(), ownWrapper{publish, f.Consumer}, relay.Config{UntilEmpty: true})
			f.must(err)
			f.must(r.Run(t.Context()))
			f.want("k", "1 2")
		})
	}
}
