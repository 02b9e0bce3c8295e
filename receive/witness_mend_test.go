package receive_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

// failing returns an outbox on the database of o, whose statements fail while down is set.
func failing(t *testing.T, o *outbox.Outbox) (_ *outbox.Outbox, down *atomic.Bool) {
	t.Helper()
	down = new(atomic.Bool)
	db := sqlhook.Open(o.DB(), sqlhook.Hooks{Before: func(sqlhook.Statement) error {
		if down.Load() {
			return errors.New("no answer")
		}
		return nil
	}})
	t.Cleanup(func() { db.Close() })
	box, err := outbox.New(db, o.Dialect(), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return box, down
}

// A delayed message was created long before its publish. That must not bring in what came before the consumer.
func TestLostCommitsBeginAfterTheConsumersStart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(time.Hour)
		joined := time.Now()
		f := start(t, receive.Config{})
		f.join()
		f.store(step(t, "k", 1))
		restore := f.backUp()
		time.Sleep(3 * time.Minute)
		delayed := step(t, "k", 2)
		delayed.Attributes = slices.DeleteFunc(delayed.Attributes, func(a cloudevents.Attribute) bool { return a.Name == "time" })
		delayed.Attributes = append(delayed.Attributes, cloudevents.Attribute{Name: "time", Value: joined.Add(-time.Hour).UTC().Format(time.RFC3339)})
		f.store(delayed)
		restore()
		time.Sleep(time.Minute)
		if got := f.losses(); len(got) != 1 || got[0].Since.Sub(joined).Abs() > time.Second {
			t.Errorf("got %+v, want a loss since %v", got, joined)
		}
	})
}

func TestLostCommitsAreMended(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newShipper(t)
		p.ship("before the consumer")
		f := startMending(t, p.producer())
		f.store(p.ship("a", "b")...)
		restore := f.backUp()
		f.store(p.ship("a", "b")...)
		f.store(p.ship("a")...)
		for range 2 { // the database loses the mend too
			restore()
			time.Sleep(time.Minute)
		}
		f.store(p.ship("a")...)
		f.wantNoLoss()
		f.wantStepsByKey(map[string][]int{"a": {1, 2, 3, 4}, "b": {1, 2}})
	})
}

// A failover begins with an outage. The messages that have waited for its end must not pass the lost ones.
func TestNothingPassesTheCommitsOfAFailover(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, admin := newShipper(t), &fixture{t: t, o: outboxtest.New(t, outbox.Config{})}
		box, down := failing(t, admin.o)
		f := startOn(t, box, receive.Config{Producers: []receive.Producer{p.producer()}})
		f.join()
		f.store(p.ship("k")...)
		restore := admin.backUp()
		f.store(p.ship("k")...)
		newer := p.ship("k")
		down.Store(true)
		if err := <-f.offer(newer...); err == nil {
			t.Fatal("a store worked during the outage")
		}
		restore()
		down.Store(false)
		time.Sleep(time.Minute)
		f.wantNoLoss()
		f.wantStepsByKey(map[string][]int{"k": {1, 2, 3}})
	})
}

func TestLostCommitsOfDirectDeliveryAreMended(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), &fixture{t: t, o: outboxtest.New(t, outbox.Config{})}
		r, err := receive.New(f.o, receive.Config{Producers: []receive.Producer{p.producer()}})
		f.must(err)
		defer r.Close()
		deliver := func() {
			p.enqueue("steps", "k")
			f.must(outboxtest.Drain(t.Context(), p.o, r))
			time.Sleep(time.Minute)
		}
		deliver()
		restore := f.backUp()
		deliver()
		restore()
		time.Sleep(time.Minute)
		deliver()
		f.wantNoLoss()
		f.wantStepsByKey(map[string][]int{"k": {1, 2, 3}})
	})
}

func TestLostCommitsThatStayLostAreRecorded(t *testing.T) {
	for want, lose := range map[string]func(f *fixture, p *shipper, down *atomic.Bool){
		"lack some of the messages": func(f *fixture, p *shipper, _ *atomic.Bool) {
			f.store(p.ship("k")...)
			restore := f.backUp()
			f.store(newShipper(f.t).ship("another producer's")...)
			restore()
			time.Sleep(time.Minute)
		},
		"older messages may be lost too": func(f *fixture, p *shipper, _ *atomic.Bool) {
			restore := f.backUp()
			f.store(p.ship("k")...)
			restore()
			time.Sleep(time.Minute)
		},
		"as in a failover": func(f *fixture, p *shipper, down *atomic.Bool) { // the receiver stops while it waits for the log
			f.store(p.ship("k")...)
			restore := f.backUp()
			f.store(p.ship("k")...)
			down.Store(true)
			restore()
			time.Sleep(time.Minute)
			f.wantNoLoss()
			began := time.Now()
			f.stop()
			if took := time.Since(began); took > time.Minute { // in virtual time
				f.t.Errorf("the stop took %v", took)
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newShipper(t)
				box, down := failing(t, p.o)
				f := startMending(t, receive.Producer{Outbox: box, Topics: []string{"steps"}})
				lose(f, p, down)
				f.wantLoss(want)
			})
		})
	}
}

func TestLossesShareTheWaitForALog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newShipper(t)
		box, down := failing(t, p.o)
		f := startMending(t, receive.Producer{Outbox: box, Topics: []string{"steps"}})
		down.Store(true)
		began := time.Now()
		for _, partition := range []string{"0", "1", "2"} {
			f.ask(func(ctx context.Context, m receive.Memory) error {
				return m.Lost(ctx, receive.Loss{ID: partition, Reason: "trimmed"})
			})
		}
		if took := time.Since(began).Truncate(time.Minute); took != 5*time.Minute || len(f.losses()) != 3 {
			t.Errorf("got %d losses after %v, want 3 after one wait", len(f.losses()), took)
		}
	})
}

func TestLossThatMayLastIsFilledAndRecorded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newShipper(t)
		f := startMending(t, p.producer())
		p.ship("k")
		f.noticeLoss(receive.Loss{MayLast: true})
		f.wantLoss("may still get lost")
		f.wantStepsByKey(map[string][]int{"k": {1}})
	})
}
