package conformance

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// This file runs receivers and consumers. A handler's effect is to enqueue its message in the scenario's outbox,
// and a relay publishes that. So the history shows an effect that is lost, repeated, altered or out of order.

// The usual types of incoming messages. Each consumer has a handler for each.
var (
	placed     = outbox.Event[int64]{Type: "placed"}
	usualTypes = []outbox.Event[int64]{placed, {Type: "paid"}, {Type: "shipped"}}
)

// typeOf spreads a key's messages over the usual types. After the first, they come in pairs, which a batch can hold.
func typeOf(m *outbox.Message) outbox.Event[int64] {
	return usualTypes[int(m.Revision/2)%len(usualTypes)]
}

// handleAll adds a handler for each usual type.
func handleAll(c *consumer.Consumer, handler func(context.Context, *sql.Tx, int64) error) {
	for _, e := range usualTypes {
		consumer.Handle(c, e, handler)
	}
}

// handleAllInBatches adds a batch handler for each usual type.
func handleAllInBatches(c *consumer.Consumer, handler func(context.Context, *sql.Tx, []int64) error) {
	for _, e := range usualTypes {
		consumer.HandleBatch(c, e, handler)
	}
}

// origin is the source attribute of all incoming messages.
const origin = "/conformance"

var silent = slog.New(slog.DiscardHandler)

// incoming turns messages into those of another service, and adds them to the history as committed.
func (t *trial) incoming(messages ...outbox.Message) []relay.Message {
	var all []relay.Message
	for _, m := range messages {
		all = append(all, t.incomingAs(typeOf(&m), committed, m)...)
	}
	return all
}

// incomingAs is like incoming, with one type and any fate.
func (t *trial) incomingAs(e outbox.Event[int64], f fate, messages ...outbox.Message) []relay.Message {
	all := make([]relay.Message, len(messages))
	for i, m := range messages {
		m.Type, m.ContentType, m.Payload = e.Type, "application/json", fmt.Append(nil, m.Revision)
		m.Headers = map[string]string{"origin": origin} // or the receiver would add it
		if !m.Deadline.IsZero() {
			m.Headers[frozen.ExpiryHeader] = frozen.FormatExpiry(m.Deadline)
		}
		t.record(f, m)
		all[i] = relay.Message{Message: m, Attempt: 1}
	}
	return all
}

// deliveries returns the messages as a broker has them.
func deliveries(messages ...relay.Message) []receive.Delivery {
	all := make([]receive.Delivery, len(messages))
	for i := range messages {
		all[i] = receive.Delivery{Body: cloudevents.Append(nil, origin, &messages[i])}
	}
	return all
}

// feed is a [receive.Source] that passes batches in the order in which they were added.
type feed struct {
	t *trial

	mu      sync.Mutex
	batches [][]receive.Delivery // not acknowledged yet
	acked   atomic.Int64         // counts deliveries
}

// add appends deliveries, in batches of the given size.
func (f *feed) add(size int, all ...receive.Delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.batches = slices.AppendSeq(f.batches, slices.Chunk(all, size))
}

// next returns the first batch that is not acknowledged, or nil.
func (f *feed) next() []receive.Delivery {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.batches) == 0 {
		return nil
	}
	return f.batches[0]
}

// drained reports whether all deliveries are acknowledged.
func (f *feed) drained() bool { return f.next() == nil }

// String implements [receive.Source].
func (*feed) String() string { return "the conformance suite" }

// Receive implements [receive.Source].
func (f *feed) Receive(ctx context.Context, sink receive.Sink) error {
	for more := true; more; more = backoff.Sleep(ctx, poll) {
		for batch := f.next(); batch != nil; batch = f.next() {
			if err := sink.Store(ctx, batch); err != nil {
				if ctx.Err() == nil && classOf(f.t.target.Dialect, err) != dialect.Conflict {
					f.t.error("store %d deliveries: %v", len(batch), err)
				}
				return err
			}
			f.mu.Lock()
			f.batches = f.batches[1:]
			f.mu.Unlock()
			f.acked.Add(int64(len(batch)))
			f.t.advance()
		}
	}
	return ctx.Err()
}

// stopFunc is a [stopper].
type stopFunc func()

func (f stopFunc) stop() { f() }

// background calls run until stop is called, or the scenario stops its relays.
func (t *trial) background(what string, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.ctx))
	var running sync.WaitGroup
	running.Go(func() {
		switch err := run(ctx); {
		case fromServer(err):
			t.giveUp("start %s: %v", what, err)
		case err != nil && !errors.Is(err, context.Canceled):
			t.error("%s ended with an error: %v", what, err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.relays = append(t.relays, stopFunc(stop))
	return stop
}

// receiver returns a receiver that stores in the scenario's outbox, with only the privileges that it needs.
func (t *trial) receiver(d dialect.Dialect, cfg receive.Config) *receive.Receiver {
	cfg.Logger = silent
	r, err := receive.New(t.newBox(t.as(&t.tables, Producer, Consumer, Relay), d), cfg)
	t.must(err, "new receiver")
	t.onCleanup(func() { _ = r.Close() })
	return r
}

// receive runs r, and returns its source.
func (t *trial) receive(r *receive.Receiver) *feed {
	f := &feed{t: t}
	t.background("a receiver", func(ctx context.Context) error { return r.Run(ctx, f) })
	return f
}

// bareConsumer returns an instance of a consumer whose messages are in the tables of in. It has no handler.
func (t *trial) bareConsumer(in *outbox.Outbox, cfg consumer.Config) *consumer.Consumer {
	cfg.Name, cfg.Logger, cfg.Relay = "consumer", silent, quick(t.nextName())
	if t.shareTx {
		cfg.Handlers.ShareTx = true
		cfg.Concurrency = 2 // so that a few messages are a backlog
	}
	cfg.Relay.MaxAttempts = math.MaxInt32
	cfg.Relay.Observer = relay.ObserverFunc(func(e relay.Event) {
		if err := troubleOf(e); disturbs(t.target.Dialect, err) {
			t.disturb(err.Error())
		}
	})
	c, err := consumer.New(t.boxOf(new(in.Tables()), t.open(), t.target.Dialect), cfg)
	t.must(err, "new consumer")
	return c
}

// newConsumer is like bareConsumer, but adds the handlers. After its effect, each returns the result of then.
func (t *trial) newConsumer(in *outbox.Outbox, cfg consumer.Config, then func(context.Context, *sql.Tx, *relay.Message) error) *consumer.Consumer {
	c := t.bareConsumer(in, cfg)
	for _, e := range usualTypes {
		consumer.Handle(c, e, func(ctx context.Context, tx *sql.Tx, _ int64) error {
			m := consumer.Message(ctx)
			if m.Type != e.Type {
				t.breach("the handler of %q got a message of the type %q", e.Type, m.Type)
			}
			if err := t.takeEffect(ctx, tx, &m); err != nil || then == nil {
				return err
			}
			return then(ctx, tx, &m)
		})
	}
	return c
}

// takeEffect is what a handler does with a message.
func (t *trial) takeEffect(ctx context.Context, tx *sql.Tx, m *relay.Message) error {
	_, err := t.box.Enqueue(ctx, tx, m.Message)
	if errors.Is(err, outbox.ErrDuplicateID) {
		t.breach("revision %d of %q was handled again after its effect had committed", m.Revision, m.Key)
		return nil
	}
	return err
}

// consume runs an instance of a consumer, and returns it and its source; see newConsumer.
func (t *trial) consume(in *outbox.Outbox, cfg consumer.Config, then func(context.Context, *sql.Tx, *relay.Message) error) (*consumer.Consumer, *feed) {
	f := &feed{t: t}
	cfg.Source = f
	c := t.newConsumer(in, cfg, then)
	t.background("a consumer", c.Run)
	return c, f
}

// awaitWaiting waits until exactly these numbers of messages are left in a consumer's outbox, and all are parked.
func (t *trial) awaitWaiting(in *outbox.Outbox, retry, dead, held int64) {
	t.await(fmt.Sprintf("the consumer to have %d messages to retry, %d dead, %d held and no others", retry, dead, held), func() bool {
		s, err := in.Stats(t.ctx)
		t.must(err, "stats")
		return s.Ready+s.Shelved == 0 && s.Retry == retry && s.Dead == dead && s.Held == held
	})
}

// awaitEffects waits until the messages have taken effect, and checks that no others have.
func (t *trial) awaitEffects(what string, messages ...relay.Message) {
	t.await("the effects of "+what, func() bool {
		return !slices.ContainsFunc(messages, func(m relay.Message) bool { return t.broker.count(m.ID) == 0 })
	})
	t.awaitEmpty()
	if n := t.broker.distinct(); n != len(messages) {
		t.fail("%d messages have taken effect, want only the %d of %s", n, len(messages), what)
	}
}

// slowCommit is a dialect whose commits wait at a gate. If fails is set, they then fail.
type slowCommit struct {
	dialect.Dialect
	gate  *gate
	fails bool
}

// Begin implements [dialect.Beginner].
func (d *slowCommit) Begin(ctx context.Context, db dialect.DB, opts *sql.TxOptions) (*sql.Tx, driver.Tx, error) {
	tx, end, err := dialect.Begin(ctx, d.Dialect, db, opts)
	if err != nil {
		return nil, nil, err
	}
	return tx, ending{end, func() error {
		d.gate.pass(ctx)
		if d.fails {
			return errKilled
		}
		return end.Commit()
	}}, nil
}

// ending is a transaction's end with another Commit.
type ending struct {
	driver.Tx
	commit func() error
}

// Commit implements [driver.Tx].
func (e ending) Commit() error { return e.commit() }
