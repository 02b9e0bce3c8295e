package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

var (
	placed = outbox.Event[Entry]{Topic: "orders", Type: "placed"}

	errDeclined = errors.New("declined")
)

// place saves an entry and enqueues its event. It rolls both back if the amount is negative.
func (a *app) place(ctx context.Context, e Entry) error {
	return a.inTx(ctx, func(tx transaction) error {
		check(tx.save(e))
		must(placed.Enqueue(ctx, a.box, tx.outbox, e.Account, e))
		if e.Cents < 0 {
			return errDeclined
		}
		return nil
	})
}

// produce only enqueues, and leaves its messages to [drain].
func produce(ctx context.Context, a *app) {
	check(a.box.Check(ctx))
	cost := a.meter()
	for n := range series {
		cost.tick()
		check(a.place(ctx, Entry{"ann", n}))
	}
	cost.report()
	report("rollback", errors.Is(a.place(ctx, Entry{"ann", -1}), errDeclined))
	report("entries", a.entries(ctx, "ann"))

	check(a.inTx(ctx, func(tx transaction) error {
		reminder := outbox.Message{Topic: "reminders", Type: "due", Delay: never}
		ids := must(a.box.Enqueue(ctx, tx.outbox, reminder, reminder))
		report("canceled", must(a.box.Cancel(ctx, tx.outbox, ids[0])))
		return nil
	}))
	a.reportSessions()
}

// A broker keeps the messages that its function accepts.
type broker struct {
	accept func(relay.Message) error

	mu    sync.Mutex
	byKey map[string][]string
}

func newBroker(accept func(relay.Message) error) *broker {
	return &broker{accept: accept, byKey: make(map[string][]string)}
}

func (b *broker) Publish(_ context.Context, messages []relay.Message) []error {
	b.mu.Lock()
	defer b.mu.Unlock()
	errs := make([]error, len(messages))
	for i, m := range messages {
		errs[i] = b.accept(m)
		if errs[i] == nil {
			b.byKey[m.Key] = append(b.byKey[m.Key], fmt.Sprintf("%s %s %s %v %s", m.Topic, m.Type, m.ContentType, m.Headers, m.Payload))
		}
	}
	return errs
}

// drain only relays.
func drain(ctx context.Context, a *app) {
	cost := a.meter()
	b := newBroker(func(relay.Message) error {
		cost.tick()
		return nil
	})
	r := must(relay.New(a.box, b, oneByOne))
	cost.run(ctx, r.Run)
	cost.report()
	report("published", b.byKey)
	reportWaiting(ctx, a.box)
}

// orders enqueues from concurrent requests, and runs a relay. The broker fails for some messages.
func orders(ctx context.Context, a *app) {
	b := newBroker(func(m relay.Message) error {
		switch {
		case m.Key == "cat" && m.Attempt == 1:
			return errDeclined
		case m.Key == "dan":
			return relay.Permanent(errDeclined)
		}
		return nil
	})
	r := must(relay.New(a.box, b, relay.Config{RetryMin: time.Millisecond, PollMax: 50 * time.Millisecond, Lease: never, PublishTimeout: never}))
	stop := start(ctx, r.Run)
	var requests sync.WaitGroup
	for _, account := range []string{"bob", "cat", "dan"} {
		requests.Go(func() {
			for n := range 3 {
				check(a.place(ctx, Entry{account, n}))
				a.box.WakeKeys(account)
			}
		})
	}
	requests.Wait()
	awaitIdle(ctx, a.box)
	stop()
	report("published", b.byKey)
	reportWaiting(ctx, a.box)
}
