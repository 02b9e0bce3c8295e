package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	_ "github.com/outbox-suite/outbox/internal/testing/goclock"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A partitioned is a source with a partition that can stall, or lag. It delivers every second.
type partitioned struct {
	name      string
	uncounted bool
	busy      bool // its count is never zero
	started   bool // the user has set a start on it

	mu      sync.Mutex
	next    []receive.Delivery
	stalled []receive.Delivery
	loss    *receive.Loss
}

func (p *partitioned) String() string { return "the log " + p.name }

func (p *partitioned) StartingAt(time.Time) receive.Source { return p }

func (p *partitioned) with(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// sentNow returns messages as a broker has them.
func sentNow(messages ...outbox.Message) (all []receive.Delivery) {
	for _, m := range messages {
		all = append(all, receive.Delivery{Body: cloudevents.Append(nil, "/orders", &relay.Message{Message: m, CreatedAt: time.Now()})})
	}
	return all
}

func (p *partitioned) send(messages ...outbox.Message) {
	p.with(func() { p.next = append(p.next, sentNow(messages...)...) })
}

func (p *partitioned) stall(messages ...outbox.Message) {
	p.with(func() { p.stalled = append(p.stalled, sentNow(messages...)...) })
}

// release lets n stalled messages through.
func (p *partitioned) release(n int) {
	p.with(func() { p.next, p.stalled = append(p.next, p.stalled[:n]...), p.stalled[n:] })
}

func (p *partitioned) Receive(ctx context.Context, sink receive.Sink) error {
	if p.started {
		passthrough.ReportStart(ctx)
	}
	for tick := int64(1); ; tick++ {
		if p.busy {
			p.send(steps("traffic", tick)...)
		}
		var batch []receive.Delivery
		var waiting int64
		var loss *receive.Loss
		p.with(func() { batch, waiting, loss, p.next, p.loss = p.next, int64(len(p.stalled)), p.loss, nil, nil })
		if loss != nil {
			if err := receive.MemoryOf(sink).Lost(ctx, *loss); err != nil {
				return err
			}
		}
		if err := sink.Store(ctx, batch); err != nil {
			return err
		}
		switch {
		case tick%5 != 1:
		case p.uncounted:
			sink.Waiting(-1)
		case p.busy:
			sink.Waiting(waiting + 1)
		default:
			sink.Waiting(waiting)
		}
		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// lateConfig is that of a consumer with a start, whose messages are dead at their first failure.
func lateConfig(source receive.Source) consumer.Config {
	return consumer.Config{
		Source: source, Revisions: true, Receive: receive.Config{Start: time.Now()}, Handlers: consumer.Settings{MaxAttempts: 1},
	}
}

// another returns another instance of f's consumer.
func (f *fixture) another(cfg consumer.Config) *fixture {
	box, err := outbox.New(f.Outbox().DB(), f.Outbox().Dialect(), outbox.Config{})
	f.must(err)
	cfg.Name, cfg.Logger = f.Name(), slog.New(slog.NewTextHandler(f.t.Output(), nil))
	other := &fixture{t: f.t, fault: f.fault}
	other.Consumer, err = consumer.New(box, cfg)
	f.must(err)
	consumer.Handle(other.Consumer, stepped, other.step)
	return other
}

// runReceiver runs a receiver with a start beside the consumer, as `outbox receive --start` does.
func (f *fixture) runReceiver(source receive.Source) (stop func()) {
	r, err := receive.New(f.Outbox(), receive.Config{Name: f.Name(), Start: time.Now(), Logger: slog.New(slog.DiscardHandler)})
	f.must(err)
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx, source); err != nil {
			f.t.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

// wantAfter lets virtual time pass. Then it checks the steps of the key k, and the reason of the only dead message, if any.
func (f *fixture) wantAfter(d time.Duration, effects, dead string) {
	f.t.Helper()
	time.Sleep(d)
	f.want("k", effects)
	list, err := f.Outbox().Parked(f.t.Context(), outbox.Filter{States: []string{outbox.Dead}}, 0, 10)
	f.must(err)
	var reasons []string
	for i := range list {
		reasons = append(reasons, list[i].Reason)
	}
	if dead == "" && len(list) > 0 || dead != "" && (len(list) != 1 || !strings.Contains(reasons[0], dead)) {
		f.t.Errorf("the dead messages have the reasons %q, want %q", reasons, dead)
	}
}

func TestLateKeyBeginsAtItsLowestRevision(t *testing.T) {
	level.Long(t, "polls for minutes of virtual time")
	for name, begin := range map[string]func(*testing.T, *partitioned) *fixture{
		"Start": func(t *testing.T, p *partitioned) *fixture { return newFixture(t, lateConfig(p)) },
		"StartOfTheSource": func(t *testing.T, p *partitioned) *fixture {
			cfg := lateConfig(p)
			cfg.Receive.Start, p.started = time.Time{}, true
			return newFixture(t, cfg)
		},
		"StartOfAnEarlierRun": func(t *testing.T, p *partitioned) *fixture {
			cfg := lateConfig(p)
			cfg.Receive.Start = time.Time{}
			f := newFixture(t, cfg)
			stop := f.runReceiver(&partitioned{name: "that p has replaced"})
			time.Sleep(time.Second)
			stop()
			stop = f.another(cfg).run()
			time.Sleep(time.Second)
			stop()
			_, err := f.Outbox().DB().ExecContext(t.Context(), "DELETE FROM outbox_receiver WHERE report LIKE '%replaced%'") // as after a day
			f.must(err)
			return f
		},
		"SeparateReceiver": func(t *testing.T, p *partitioned) *fixture {
			f := newFixture(t, consumer.Config{Revisions: true, Handlers: consumer.Settings{MaxAttempts: 1}})
			f.runReceiver(p)
			return f
		},
		"TwoInstances": func(t *testing.T, p *partitioned) *fixture {
			f := newFixture(t, lateConfig(p))
			f.another(lateConfig(p)).run()
			return f
		},
		"ReplacedSource": func(t *testing.T, p *partitioned) *fixture {
			f := newFixture(t, lateConfig(p))
			stop := f.runReceiver(&partitioned{name: "of old"})
			time.Sleep(time.Second)
			stop()
			return f
		},
		"SharedTransactions": func(t *testing.T, p *partitioned) *fixture {
			cfg := lateConfig(p)
			cfg.Handlers.ShareTx, cfg.Concurrency = true, 1
			return newFixture(t, cfg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := new(partitioned)
				f := begin(t, p)
				p.stall(steps("k", 5)...)
				p.send(slices.Concat(steps("k", 7, 6), steps("new", 1, 2))...)
				f.run()
				f.wantAfter(4*time.Minute, "", "")
				f.want("new", "1 2")
				p.release(1)
				f.wantAfter(3*time.Minute, "5 6 7", "")

				p.send(steps("asleep", 40)...)
				f.wantAfter(30*time.Second, "5 6 7", "")
				f.want("asleep", "40")

				p.send(steps("k", 9)...)
				f.wantAfter(time.Minute, "5 6 7", "revision 9 waits for revision 8")
			})
		})
	}
}

func TestKeyBeginsAtOneWithoutAStart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := new(partitioned)
		cfg := lateConfig(p)
		cfg.Receive.Start = time.Time{}
		f := newFixture(t, cfg)
		p.send(steps("k", 5)...)
		f.run()
		f.wantAfter(time.Minute, "", "revision 5 waits for revision 1")
	})
}

// The last count of zero is older than the messages, and says nothing about them.
func TestLateKeyNeedsANewCount(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := new(partitioned)
		f := newFixture(t, lateConfig(p))
		f.run()
		time.Sleep(time.Minute + time.Second/2)
		p.stall(steps("k", 5)...)
		p.send(steps("k", 6)...)
		f.wantAfter(time.Minute, "", "")
		p.release(1)
		f.wantAfter(time.Minute, "5 6", "")
	})
}

// A restart keeps the wait, and so does a second source whose receiver is down.
func TestLateKeyWaitsForEveryReceiver(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		cfg := consumer.Config{Revisions: true, Handlers: consumer.Settings{MaxAttempts: 1}}
		f, first, second := newFixture(t, cfg), &partitioned{name: "one"}, &partitioned{name: "two"}
		f.runReceiver(first)
		stop := f.runReceiver(second)
		time.Sleep(10 * time.Second)
		stop()
		second.send(steps("k", 5)...)
		first.send(steps("k", 6)...)
		stop = f.run()
		f.wantAfter(time.Minute, "", "")
		stop()
		f.another(cfg).run()
		f.wantAfter(time.Minute, "", "")
		f.runReceiver(second)
		f.wantAfter(time.Minute, "5 6", "")
	})
}

// The receiver has caught up, but the relay has yet to read the lower revision.
func TestLateKeyWaitsForAReadyRevision(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, p := newFixture(t, consumer.Config{Revisions: true, Handlers: consumer.Settings{MaxAttempts: 1}}), new(partitioned)
		f.Ignore("viewed")
		p.send(steps("k", 6)...)
		for n := range 1100 { // more than a page
			p.send(typed("viewed", steps("k", int64(-n)))...) // without a revision
		}
		p.send(steps("k", 5)...)
		f.runReceiver(p)
		time.Sleep(time.Minute)
		f.run()
		f.wantAfter(time.Minute, "5 6", "")
	})
}

// Another instance moves the key on just after this one has found it without progress.
func TestLateKeyNeverGoesBack(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, p := newFixture(t, consumer.Config{Revisions: true}), new(partitioned)
		f.Use(func(ctx context.Context, _ relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
			outcome, err := next(ctx)
			return outcome, errors.Join(err, f.Skip(t.Context(), "k", 7))
		})
		p.send(steps("k", 6)...)
		f.runReceiver(p)
		time.Sleep(time.Minute)
		f.run()
		f.wantAfter(time.Minute, "", "past revision 6")
	})
}

func TestLateKeyWaitsForALoss(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := &partitioned{loss: &receive.Loss{ID: "1", Topic: "steps", Reason: "the log was cut"}}
		f := newFixture(t, lateConfig(p))
		p.send(steps("k", 6)...)
		f.run()
		f.wantAfter(time.Minute, "", "")
		p.send(steps("k", 5)...)
		_, err := f.Outbox().Discard(t.Context(), outbox.Filter{Type: "outbox.lost", States: []string{outbox.Scheduled}}, 0)
		f.must(err)
		f.wantAfter(time.Minute, "5 6", "")
	})
}

func TestLateKeyIgnoresALossBeforeTheStart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := &partitioned{loss: &receive.Loss{ID: "1", Topic: "steps", Reason: "the log was cut", BeforeStart: true}}
		f := newFixture(t, lateConfig(p))
		p.send(steps("k", 6)...)
		f.run()
		f.wantAfter(time.Minute, "6", "")
	})
}

// Without a count, old messages show that a partition lags, even beside an instance that gets nothing.
func TestLateKeyWithoutACount(t *testing.T) {
	level.Long(t, "polls for minutes of virtual time")
	bubble.Test(t, func(t *testing.T) {
		p := &partitioned{uncounted: true, busy: true}
		f := newFixture(t, lateConfig(p))
		f.run()
		f.runReceiver(&partitioned{uncounted: true})
		time.Sleep(2 * time.Minute)
		const backlog = 10
		for n := range int64(backlog) {
			p.stall(steps("backlog", n+1)...)
		}
		p.stall(steps("k", 5)...)
		p.send(steps("k", 6)...)
		for range backlog {
			p.release(1)
			f.wantAfter(30*time.Second, "", "")
		}
		p.release(1)
		f.wantAfter(5*time.Minute, "5 6", "")
	})
}

func TestUntilEmptyHandlesLateKeys(t *testing.T) {
	level.Long(t, "polls for minutes of virtual time")
	for name, c := range map[string]struct {
		source  *partitioned
		stalled bool
		want    string
		within  time.Duration
	}{
		"Quiet":     {source: &partitioned{}, want: "5 6", within: 30 * time.Second},
		"Busy":      {source: &partitioned{busy: true}, want: "5 6", within: 4 * time.Minute},
		"Uncounted": {source: &partitioned{uncounted: true}, want: "5 6", within: 4 * time.Minute},
		"Stalled":   {source: &partitioned{}, stalled: true, within: 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				cfg := lateConfig(c.source)
				cfg.Relay.UntilEmpty = true
				f := newFixture(t, cfg)
				c.source.send(steps("k", 6, 5)...)
				if c.stalled {
					c.source.stall(steps("k", 4)...)
				}
				ctx, cancel := context.WithTimeout(t.Context(), c.within)
				defer cancel()
				if err := f.Run(ctx); (err != nil) != c.stalled || ctx.Err() != nil {
					t.Errorf("Run returned %v (context: %v)", err, ctx.Err())
				}
				f.wantAfter(0, c.want, "")
			})
		})
	}
}

// The tries of each key grow only with the logarithm of its wait.
func TestLateKeysInBatches(t *testing.T) {
	level.Long(t, "polls for minutes of virtual time")
	bubble.Test(t, func(t *testing.T) {
		const keys = 50
		p := new(partitioned)
		f := newFixture(t, lateConfig(p))
		var tries, handled atomic.Int64
		f.Use(func(ctx context.Context, _ relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
			tries.Add(1)
			return next(ctx)
		})
		consumer.HandleBatch(f.Consumer, outbox.Event[int64]{Type: "batched"}, func(_ context.Context, _ *sql.Tx, values []int64) error {
			handled.Add(int64(len(values)))
			return nil
		})
		for i := range keys {
			p.send(typed("batched", steps(fmt.Sprint("key ", i), 3, 4))...)
		}
		p.stall(steps("k", 1)...)
		f.run()
		f.wantAfter(10*time.Minute, "", "")
		if n := tries.Load(); n > 200*keys || handled.Load() > 0 {
			t.Errorf("%d keys have had %d tries, and %d messages are handled", keys, n, handled.Load())
		}
		p.release(1)
		f.wantAfter(6*time.Minute, "1", "")
		if n := handled.Load(); n != 2*keys {
			t.Errorf("%d messages are handled, want %d", n, 2*keys)
		}
	})
}
