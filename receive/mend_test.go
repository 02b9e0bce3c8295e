package receive_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/receive"
)

// startMending returns a receiver that names p, and has caught up.
func startMending(t *testing.T, p receive.Producer) *fixture {
	t.Helper()
	f := start(t, receive.Config{Producers: []receive.Producer{p}})
	f.join()
	return f
}

func (f *fixture) join() {
	f.calls <- func(_ context.Context, sink receive.Sink) error { sink.Waiting(0); return nil }
	time.Sleep(time.Second)
}

func (f *fixture) noticeLoss(loss receive.Loss) {
	f.t.Helper()
	loss.ID, loss.Reason = "gap", "trimmed"
	f.ask(func(ctx context.Context, m receive.Memory) error { return m.Lost(ctx, loss) })
}

func (f *fixture) wantNoLoss() {
	f.t.Helper()
	if losses := f.losses(); len(losses) > 0 {
		f.t.Errorf("got the losses %+v", losses)
	}
}

func TestMendFillsTheGapAndNothingElse(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newShipper(t)
		p.ship("before the consumer")
		f := startMending(t, p.producer())
		f.store(p.ship("a", "b")...)
		p.enqueue("other", "c")
		p.ship("a", "b", "a")
		newer := p.ship("a")
		f.noticeLoss(receive.Loss{})
		f.noticeLoss(receive.Loss{})
		f.store(newer...)
		f.wantNoLoss()
		f.wantStepsByKey(map[string][]int{"a": {1, 2, 3, 4}, "b": {1, 2}})
	})
}

// The broker had dropped "old" before the consumer's first run, and still had the first step of "a".
func TestMendBringsNothingFromBeforeALateConsumer(t *testing.T) {
	for name, dropped := range map[string][]string{"nothing dropped": nil, "one dropped": {"old"}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newShipper(t)
				for _, key := range dropped {
					p.ship(key)
				}
				accepted := time.Now()
				first := p.ship("a")
				p.ship("a") // lost from the backlog
				f := startMending(t, p.producer())
				f.store(first...)
				p.ship("new")
				f.noticeLoss(receive.Loss{Since: accepted})
				if dropped == nil {
					f.wantNoLoss()
				} else {
					f.wantLoss("only if they were meant for it: 1")
				}
				f.wantStepsByKey(map[string][]int{"a": {1, 2}, "new": {1}})
			})
		})
	}
}

func TestInstancesMendTogether(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newShipper(t)
		cfg := receive.Config{Producers: []receive.Producer{p.producer()}}
		f := startMending(t, p.producer())
		other := startOn(t, f.o, cfg)
		other.join()
		f.store(p.ship("a")...)
		other.store(p.ship("b")...)
		p.ship("a", "b")
		var both sync.WaitGroup
		both.Go(func() { f.noticeLoss(receive.Loss{}) })
		both.Go(func() { other.noticeLoss(receive.Loss{}) })
		both.Wait()
		other.store(p.ship("a", "b")...)
		f.wantNoLoss()
		f.wantStepsByKey(map[string][]int{"a": {1, 2, 3}, "b": {1, 2, 3}})
	})
}

func TestMendRecordsWhatItCannotMend(t *testing.T) {
	for want, harm := range map[string]func(*shipper, *fixture) receive.Loss{
		"the producer no longer has them": func(p *shipper, _ *fixture) receive.Loss {
			p.exec("DELETE FROM outbox_done")
			return receive.Loss{}
		},
		"for those that the producer has purged": func(p *shipper, _ *fixture) receive.Loss {
			p.exec("DELETE FROM outbox_done")
			return receive.Loss{MayLast: true}
		},
		"trimmed; end the cause: stop it; catch up": func(*shipper, *fixture) receive.Loss { return receive.Loss{Lasting: true, Remedy: "stop it"} },
		"newer messages already: 1": func(p *shipper, f *fixture) receive.Loss {
			f.store(p.ship("k")...)
			return receive.Loss{}
		},
		`names the topic "refunds"`: func(*shipper, *fixture) receive.Loss { return receive.Loss{Topic: "refunds", OneTopic: true} },
		`names the topic "other"`: func(p *shipper, f *fixture) receive.Loss {
			f.store(p.enqueue("other", "c")...)
			return receive.Loss{Topic: "queue"}
		},
		"trimmed": func(*shipper, *fixture) receive.Loss { return receive.Loss{Lasting: true} },
	} {
		t.Run(want, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newShipper(t)
				f := startMending(t, p.producer())
				p.ship("k")
				f.noticeLoss(harm(p, f))
				f.wantLoss(want)
			})
		})
	}
}

func TestMendWaitsFiveMinutesForALog(t *testing.T) {
	level.Long(t, "waits for the upkeep of a receiver")
	for _, away := range []time.Duration{4 * time.Minute, time.Hour} {
		t.Run(away.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newShipper(t)
				var back atomic.Pointer[time.Time]
				db := sqlhook.Open(p.o.DB(), sqlhook.Hooks{Before: func(sqlhook.Statement) error {
					if at := back.Load(); at != nil && time.Now().Before(*at) {
						return errors.New("no answer")
					}
					return nil
				}})
				defer db.Close()
				box, err := outbox.New(db, p.o.Dialect(), outbox.Config{})
				p.must(err)
				f := startMending(t, receive.Producer{Outbox: box, Topics: []string{"steps"}})
				p.ship("k")
				began := time.Now()
				back.Store(new(began.Add(away)))
				f.noticeLoss(receive.Loss{})
				took := time.Since(began) // in virtual time
				f.store(p.ship("k")...)
				if away < 5*time.Minute {
					f.wantNoLoss()
					f.wantStepsByKey(map[string][]int{"k": {1, 2}})
					return
				}
				f.wantLoss("no answer")
				if took.Truncate(time.Minute) != 5*time.Minute {
					t.Errorf("waited for %v", took)
				}
			})
		})
	}
}
