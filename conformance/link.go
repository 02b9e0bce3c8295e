package conformance

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// This file sets up the scenarios of recovery. A key's messages are its steps 1, 2, 3. The scenario plays the broker, and
// loses what it does not deliver. It moves rows in time instead of waiting, so no verdict depends on two clocks.

// linkTopic is the topic that a link's consumer gets.
const linkTopic = "conformance"

// A link is a producer, which has the scenario's tables, and a consumer with tables of its own.
type link struct {
	*shipper
	// from reads the producer's tables. A move changes it.
	from receive.Producer
	// to is the consumer's outbox. mender is the same with the privileges of a catch-up.
	to, mender *outbox.Outbox
	// since begins the span, an hour before the scenario.
	since time.Time

	handled steps // since the last call of expectHandled; mu guards it
}

// steps holds the steps of each key, in the order of their handling.
type steps map[string][]int64

// link returns a link whose consumer has run. The producer has published a few messages three hours ago, which the consumer
// never got. If the engine has no sound log, link checks that recovery refuses it, and ends the scenario.
func (t *trial) link() *link {
	tables := t.second().Tables()
	l := &link{
		shipper: t.shipper(), since: time.Now().Add(-time.Hour), handled: make(steps),
		from:   receive.Producer{Outbox: t.operator, Topics: []string{linkTopic}},
		to:     t.boxOf(&tables, t.open(), t.target.Dialect),
		mender: t.boxOf(&tables, t.as(&tables, Operator, Relay, Consumer), t.target.Dialect),
	}
	l.deliver()
	l.requireLog()
	l.shift(-3*time.Hour, l.ship("before", "before", "before")...)
	return l
}

// requireLog ends the scenario if the producer's engine refuses to read its log.
func (l *link) requireLog() {
	_, err := l.tryOpen()
	if !errors.Is(err, errors.ErrUnsupported) {
		l.t.must(err, "open the log")
		return
	}
	l.expectRefusal("without a sound log", errors.ErrUnsupported)
	l.t.skip(inapplicable("the engine refuses to read its log: " + err.Error()))
}

// expectRefusal checks that nothing reads the producer's log.
func (l *link) expectRefusal(when string, want error) {
	_, err := l.tryCatchUp(receive.CatchUpOptions{})
	l.t.refused("a catch-up "+when, err, want, "")
	_, err = l.tryVerify(receive.VerifyOptions{})
	l.t.refused("verify "+when, err, want, "")
}

// next returns the next step of each key.
func (l *link) next(keys ...string) []outbox.Message {
	messages := l.t.spread(len(keys), func(i int) string { return keys[i] })
	for i := range messages {
		m := &messages[i]
		m.Topic, m.Type, m.ContentType, m.Payload = linkTopic, placed.Type, "application/json", fmt.Append(nil, m.Revision)
		m.Headers = map[string]string{"name": "Zoë " + m.ID.String()}
	}
	return messages
}

// ship publishes the next step of each key, and returns the steps.
func (l *link) ship(keys ...string) []outbox.Message { return l.publish(l.next(keys...)...) }

// tryOpen opens the producer's log, with pages of a few rows.
func (l *link) tryOpen() (log *donelog.Log, err error) {
	l.t.awaitCall("the log to open", func() { log, err = donelog.Open(l.t.ctx, engine.Of(l.from.Outbox), l.from.Outbox.DB()) })
	if err == nil {
		log.Page = 4
	}
	return log, err
}

func (l *link) open() *donelog.Log {
	log, err := l.tryOpen()
	l.t.must(err, "open the log")
	return log
}

// read returns the messages that wait, and then the entries of the span.
func (l *link) read(log *donelog.Log) (waiting, done []donelog.Entry) {
	into := func(list *[]donelog.Entry) func([]donelog.Entry) error {
		return func(page []donelog.Entry) error {
			*list = append(*list, page...)
			l.t.advance()
			return nil
		}
	}
	l.t.must(log.Waiting(l.t.ctx, into(&waiting)), "read the waiting messages")
	l.t.must(log.Walk(l.t.ctx, donelog.Span{Since: log.From(l.since)}, into(&done)), "walk the log")
	return waiting, done
}

// expectLog checks that the span has exactly these messages.
func (l *link) expectLog(when string, want ...outbox.Message) {
	_, done := l.read(l.open())
	l.t.expectEntries(when+", the log", done, want)
}

// expectEntries checks that there is one entry for each message and no other, and that each key's steps are in order.
func (t *trial) expectEntries(what string, entries []donelog.Entry, want []outbox.Message) {
	left := make(map[uuid.UUID]*outbox.Message)
	for i := range want {
		left[want[i].ID] = &want[i]
	}
	slices.SortFunc(entries, func(a, b donelog.Entry) int { return cmp.Compare(a.Seq, b.Seq) })
	last := make(map[string]int64)
	for _, e := range entries {
		m := left[e.ID]
		delete(left, e.ID)
		switch {
		case m == nil:
			t.fail("%s has step %d of %.40q twice, or should not have it", what, e.Revision, e.Key.V)
		case e.Key.V != m.Key || e.Key.Valid != m.HasKey() || e.Topic != m.Topic || e.Type != m.Type || e.Revision != m.Revision:
			t.fail("%s has %.200v for step %d of %.40q", what, e, m.Revision, m.Key)
		case e.Revision < last[m.Key]:
			t.fail("%s has step %d of %.40q behind step %d", what, e.Revision, m.Key, last[m.Key])
		}
		last[m.Key] = e.Revision
	}
	for _, m := range left {
		t.fail("%s lacks %d of %d messages, such as step %d of %.40q", what, len(left), len(want), m.Revision, m.Key)
	}
}

// tryCatchUp runs a catch-up. Its span is the link's by default.
func (l *link) tryCatchUp(opts receive.CatchUpOptions) (result receive.CatchUpResult, err error) {
	l.t.awaitCall("a catch-up to end", func() { result, err = l.runCatchUp(l.from, opts) })
	return result, err
}

// runCatchUp is like tryCatchUp, in any goroutine.
func (l *link) runCatchUp(from receive.Producer, opts receive.CatchUpOptions) (receive.CatchUpResult, error) {
	opts.Who, opts.Since = "Zoë", cmp.Or(opts.Since, l.since)
	opts.BeforeFirstRun = true // the scenarios move messages back in time
	result, err := receive.CatchUp(l.t.ctx, from, l.mender, opts)
	result.Since = time.Time{}
	return result, err
}

// expectCatchUp runs a catch-up, and checks its result.
func (l *link) expectCatchUp(when string, opts receive.CatchUpOptions, want receive.CatchUpResult) {
	got, err := l.tryCatchUp(opts)
	l.t.must(err, "catch up %s", when)
	if got != want {
		l.t.fail("%s, a catch-up reports %+v, want %+v", when, got, want)
	}
}

// expectShort checks that the log admits that it lacks a part of the span that begins so long ago.
func (l *link) expectShort(when string, ago time.Duration) {
	since := time.Now().Add(-ago)
	got, err := l.tryCatchUp(receive.CatchUpOptions{Since: since, DryRun: true})
	l.t.must(err, "catch up %s", when)
	if !got.KeptSince.After(since) || got.Complete() {
		l.t.fail("%s, a catch-up reports %+v, and not that the log lacks messages", when, got)
	}
	// This filter selects nothing, so only the log can cause a doubt.
	found, err := l.tryVerify(receive.VerifyOptions{Since: since, Filter: outbox.Filter{Key: "unused"}})
	l.t.must(err, "verify %s", when)
	if found.Verdict() != receive.CannotKnow {
		l.t.fail("%s, verify says %q, and not that the log lacks messages", when, found.Verdict())
	}
}

// An instance is a running consumer, and its [receive.Source].
type instance struct {
	l     *link
	calls chan func(context.Context, receive.Sink)
	stop  func()
}

// start runs the consumer until the instance is stopped, or the scenario ends.
func (l *link) start(cfg receive.Config) *instance {
	t := l.t
	in := &instance{l: l, calls: make(chan func(context.Context, receive.Sink), 1)}
	cfg.Owner = "instance"
	c, err := consumer.New(l.to, consumer.Config{Name: "consumer", Source: in, Logger: silent, Receive: cfg, Relay: quick(t.nextName())})
	t.must(err, "new consumer")
	consumer.Handle(c, placed, func(context.Context, *sql.Tx, int64) error { return nil })
	consumer.HandleBatch(c, bulk, func(context.Context, *sql.Tx, []int64) error { return nil })
	consumer.Handle(c, fatal, func(context.Context, *sql.Tx, int64) error { return consumer.Permanent(errRefused) })
	c.Ignore(ignored.Type)
	c.Use(func(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
		outcome, err := next(ctx)
		if outcome == consumer.Handled && m.Type == placed.Type {
			l.noteHandled(&m.Message)
		}
		t.advance()
		return outcome, err
	})
	in.stop = t.background("a consumer", c.Run)
	in.do(func(context.Context, receive.Sink) error { return nil })
	return in
}

// The further types of a link's messages. Its consumer notes only those of the type placed.
var bulk, fatal, ignored = outbox.Event[int64]{Type: "bulk"}, outbox.Event[int64]{Type: "fatal"}, outbox.Event[int64]{Type: "ignored"}

// noteHandled checks a message's content, and notes its step.
func (l *link) noteHandled(m *outbox.Message) {
	sent := l.checkContent(m)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handled[m.Key] = append(l.handled[m.Key], sent.Revision)
}

// String implements [receive.Source].
func (*instance) String() string { return "the conformance suite" }

// Receive implements [receive.Source].
func (in *instance) Receive(ctx context.Context, sink receive.Sink) error {
	for {
		select {
		case call := <-in.calls:
			call(ctx, sink)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// begin lets the source make a call. The result is closed when that has returned.
func (in *instance) begin(call func(context.Context, receive.Sink) error) <-chan struct{} {
	done := make(chan struct{})
	in.calls <- func(ctx context.Context, sink receive.Sink) {
		defer close(done)
		if err := call(ctx, sink); err != nil && ctx.Err() == nil {
			in.l.t.error("a source's call: %v", err)
		}
	}
	return done
}

// do is like begin, and waits for the call.
func (in *instance) do(call func(context.Context, receive.Sink) error) {
	done := in.begin(call)
	in.l.t.await("the receiver to answer its source", func() bool { return closed(done) })
}

// storing returns a source's call that delivers messages.
func storing(messages ...outbox.Message) func(context.Context, receive.Sink) error {
	events := make([]relay.Message, len(messages))
	for i := range messages {
		events[i].Message = messages[i]
	}
	return func(ctx context.Context, sink receive.Sink) error { return sink.Store(ctx, deliveries(events...)) }
}

// finish stops the instance once it has handled what it can.
func (in *instance) finish() {
	t := in.l.t
	t.await("the consumer to handle its messages", func() bool {
		s, err := in.l.to.Stats(t.ctx)
		t.must(err, "stats")
		return s.Ready+s.Retry == 0 && (s.Held == 0 || s.Dead > 0)
	})
	in.stop()
}

// deliver runs the consumer until it has handled these messages, and those that it has stored before.
func (l *link) deliver(messages ...outbox.Message) {
	in := l.start(receive.Config{})
	if len(messages) > 0 {
		in.do(storing(messages...))
	}
	in.finish()
}

// expectHandled lets the consumer handle what it has stored, and checks what it has handled since the last call.
func (l *link) expectHandled(when string, want steps) {
	l.deliver()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !maps.EqualFunc(l.handled, want, slices.Equal) {
		l.t.fail("%s, the consumer has handled the steps %v, want %v", when, l.handled, want)
	}
	clear(l.handled)
}

// tryVerify verifies the consumer. The span is the link's by default.
func (l *link) tryVerify(opts receive.VerifyOptions) (result receive.VerifyResult, err error) {
	opts.Since = cmp.Or(opts.Since, l.since)
	l.t.awaitCall("verify to end", func() { result, err = receive.Verify(l.t.ctx, l.from, l.mender, opts) })
	return result, err
}

// expectVerdict verifies the consumer, and checks the verdict and the counts. A message that the consumer lacks is
// unknown, unless its source has counted.
func (l *link) expectVerdict(when string, verdict receive.Verdict, counts receive.VerifyResult) {
	got, err := l.tryVerify(receive.VerifyOptions{})
	l.t.must(err, "verify %s", when)
	if got.Verdict() != verdict || got.String() != counts.String() {
		l.t.fail("%s, verify says %q with %v and the doubts %q, want %q with %v", when, got.Verdict(), got, got.Doubts, verdict, counts)
	}
}

func (l *link) expectAllHandled(when string, n int) {
	l.expectVerdict(when, receive.AllHandled, receive.VerifyResult{Published: n, Handled: n})
}
