package publishtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/proxy"
	"github.com/outbox-suite/outbox/internal/scenario"
	"github.com/outbox-suite/outbox/internal/stall"
	"github.com/outbox-suite/outbox/internal/text"
	"github.com/outbox-suite/outbox/relay"
)

// trial is one run of a scenario. Only the scenario's goroutine may call methods that wait or that
// can end the scenario. The other methods are safe for concurrent use.
type trial struct {
	scenario.Trial
	// ctx ends at the scenario's deadline.
	ctx    context.Context //nolint:containedctx // of this run
	target *Target
	// stalled reports whether the test process has stalled during this run.
	stalled func() bool
	// doubtful is set when a slow machine may have caused a failure.
	doubtful atomic.Bool
	// seq numbers the messages.
	seq atomic.Int64
}

const (
	// callTimeout bounds a call of Publish, as Config.PublishTimeout does.
	callTimeout = 10 * time.Second
	// soon is how long a call may continue after its context has ended. After that, a relay abandons the call.
	soon = time.Second
	// pollEvery is the interval between reads of a topic.
	pollEvery = 20 * time.Millisecond
	// retryEvery is the pause before a failed publish is tried again.
	retryEvery = 50 * time.Millisecond
	// runs is how many times a scenario is tried if a slow machine may have caused its failure.
	runs = 3
)

// run runs a scenario and returns its result.
func run(ctx context.Context, target *Target, s *Scenario) Result {
	if why := target.lacks(s.Needs); why != "" {
		return Result{Scenario: *s, Status: Skipped, Reason: why}
	}
	began := time.Now()
	found, doubtful := try(ctx, target, s)
	for n := 1; n < runs && found.Got != "" && doubtful && ctx.Err() == nil; n++ {
		found, doubtful = try(ctx, target, s)
	}
	r := Result{Scenario: *s, Status: Status(found.Status), Got: found.Got, Reason: found.Reason, Took: time.Since(began)}
	switch issue, known := target.Known[s.Name]; {
	case known && r.Status == Passed:
		r.Status, r.Got = Failed, fmt.Sprintf("it passes, but Known explains its failure by %s: remove the entry", issue)
	case known && r.Status == Failed:
		r.Status, r.Reason = Known, issue
	}
	return r
}

// try runs a scenario once. doubtful reports whether a slow machine may have caused a failure.
func try(ctx context.Context, target *Target, s *Scenario) (_ scenario.Result, doubtful bool) {
	ctx, cancel := context.WithTimeout(ctx, 4*max(target.Patience, defaultPatience))
	defer cancel()
	t := &trial{Trial: scenario.Trial{MaxFindings: 10}, ctx: ctx, target: target, stalled: stall.Watch(ctx)}
	<-t.Go(func() {
		t.need(s.Needs)
		s.run(t)
	})
	return t.Result(), t.doubtful.Load()
}

// need skips the scenario when the publisher lacks an optional interface.
func (t *trial) need(needs []Need) {
	for _, n := range needs {
		switch p := n; p {
		case Ordered:
			if o, ok := t.publisher().(relay.Orderer); !ok || !o.KeepsOrder() {
				t.Skip("the publisher does not claim to keep order by itself (relay.Orderer): the relay hands it one message a key")
			}
		case Closing:
			if _, ok := t.publisher().(io.Closer); !ok {
				t.Skip("the publisher is not an io.Closer")
			}
		default: // Target.lacks checks the other needs
		}
	}
}

// publisher returns a new publisher, which is closed when the scenario ends.
func (t *trial) publisher() relay.Publisher {
	p, err := t.target.New(t.ctx)
	t.Must(err, "make a publisher")
	t.closeLater(p)
	return p
}

func (t *trial) closeLater(p relay.Publisher) {
	if c, ok := p.(io.Closer); ok {
		t.Cleanup(func() { t.returns("Close", func() { _ = c.Close() }) })
	}
}

// proxied returns a publisher that reaches the broker through a proxy.
func (t *trial) proxied() (relay.Publisher, *proxy.Proxy) {
	x, err := proxy.Listen(t.ctx, t.target.Network.Address)
	t.Must(err, "make a proxy")
	t.Cleanup(x.Close)
	p, err := t.target.Network.New(t.ctx, x.Addr())
	t.Must(err, "make a publisher that goes through a proxy")
	t.closeLater(p)
	return p, x
}

// stalling returns a publisher and functions that freeze and resume its broker.
func (t *trial) stalling() (p relay.Publisher, freeze, resume func()) {
	if t.target.Pause == nil || t.target.Resume == nil {
		p, x := t.proxied()
		return p, func() { x.Silence(true) }, func() { x.Silence(false) }
	}
	stalled := false
	resume = func() {
		if stalled {
			stalled = false
			t.Must(t.target.Resume(t.outlasting()), "resume the broker")
		}
	}
	freeze = func() {
		t.Must(t.target.Pause(t.ctx), "pause the broker")
		stalled = true
	}
	p = t.publisher()
	t.Cleanup(resume)
	return p, freeze, resume
}

// outlasting returns a context that outlives the scenario, for undoing faults.
func (t *trial) outlasting() context.Context { return context.WithoutCancel(t.ctx) }

// kill kills the broker and returns a function that restarts it. Cleanup also restarts it.
func (t *trial) kill() (start func()) {
	t.Must(t.target.Kill(t.ctx), "kill the broker")
	started := false
	start = func() {
		if !started {
			started = true
			t.Must(t.target.Start(t.outlasting()), "start the broker")
		}
	}
	t.Cleanup(start)
	return start
}

func (t *trial) topic() string {
	topic, err := t.target.Topic(t.ctx)
	t.Must(err, "make a topic")
	return topic
}

// message returns a new message. An empty key means no key.
func (t *trial) message(topic, key string) relay.Message {
	n := t.seq.Add(1)
	return relay.Message{
		Message: outbox.Message{
			ID: uuid.Must(uuid.NewV7()), Topic: topic, Key: key, Type: "tried", ContentType: "application/json",
			Payload: fmt.Appendf(nil, `{"n":%d}`, n),
		},
		Seq: n, Lane: 1, Epoch: 1, Attempt: 1,
		CreatedAt: time.Date(2026, 1, 31, 15, 4, 5, 123_456_000, time.UTC),
	}
}

// messages returns n messages with distinct keys.
func (t *trial) messages(topic string, n int) []relay.Message {
	ms := make([]relay.Message, n)
	for i := range ms {
		ms[i] = t.message(topic, fmt.Sprintf("key-%d", i))
	}
	return ms
}

// hangLimit is how long a call may take before it counts as hanging.
func (t *trial) hangLimit() time.Duration { return max(callTimeout, t.target.Patience) }

// returns calls f and reports whether it returned within hangLimit. If not, it fails the scenario.
func (t *trial) returns(what string, f func()) bool {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	if !stall.Await(t.hangLimit(), done) {
		t.Errorf("%s did not return within %v", what, t.hangLimit())
		return false
	}
	return true
}

// callWithin makes one call with a timeout.
func (t *trial) callWithin(timeout time.Duration, p relay.Publisher, ms ...relay.Message) []error {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	return t.call(ctx, p, ms...)
}

// publish makes one call with a relay's timeout.
func (t *trial) publish(p relay.Publisher, ms ...relay.Message) []error {
	return t.callWithin(callTimeout, p, ms...)
}

// undisturbed is like publish, for calls made while no fault is delaying the broker.
func (t *trial) undisturbed(p relay.Publisher, ms ...relay.Message) []error {
	return t.callWithin(max(t.target.Patience, defaultPatience), p, ms...)
}

// call makes one call and returns a result for every message.
func (t *trial) call(ctx context.Context, p relay.Publisher, ms ...relay.Message) []error {
	var errs []error
	done := make(chan struct{})
	// Pass a copy, because a publisher that hangs may keep reading its argument.
	given := slices.Clone(ms)
	go func() {
		defer close(done)
		defer func() {
			if r := recover(); r != nil {
				t.Errorf("Publish panicked: %v", r)
				errs = same(len(ms), errors.New("it panicked"))
			}
		}()
		errs = p.Publish(ctx, given)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		if !stall.Await(soon, done) {
			t.doubtful.Store(true)
			t.Errorf("Publish had not returned %v after its context ended", soon)
			return same(len(ms), errors.New("it did not return"))
		}
	}
	switch {
	case errs == nil:
		errs = make([]error, len(ms))
	case len(errs) != len(ms):
		t.Errorf("Publish returned %d results for %d messages", len(errs), len(ms))
		return same(len(ms), errors.New("it returned a wrong number of results"))
	}
	for _, err := range errs {
		t.keepsSecret(err)
		if err != nil && !relay.IsPermanent(err) && t.stalled() {
			t.doubtful.Store(true)
		}
	}
	return errs
}

func (t *trial) keepsSecret(err error) {
	if err != nil && t.target.Secret != "" && strings.Contains(err.Error(), t.target.Secret) {
		t.Errorf("an error contains Target.Secret: %v", err)
	}
}

// same returns n results that are all err.
func same(n int, err error) []error { return slices.Repeat([]error{err}, n) }

// acceptedOf returns the messages whose results are nil.
func acceptedOf(ms []relay.Message, errs []error) (accepted []relay.Message) {
	for i, err := range errs {
		if err == nil {
			accepted = append(accepted, ms[i])
		}
	}
	return accepted
}

// accept publishes the messages and ends the scenario unless all are accepted.
func (t *trial) accept(p relay.Publisher, ms ...relay.Message) {
	for i, err := range t.undisturbed(p, ms...) {
		if err != nil {
			t.Fatalf("message %d of %d was not accepted: %v", i+1, len(ms), err)
		}
	}
}

// persist retries the messages as a relay would, and reports whether all were accepted.
func (t *trial) persist(p relay.Publisher, ms ...relay.Message) bool {
	deadline := time.Now().Add(t.target.Patience)
	for {
		var left []relay.Message
		var last error
		for i, err := range t.publish(p, ms...) {
			if err != nil {
				ms[i].Attempt++
				left, last = append(left, ms[i]), err
				if relay.IsPermanent(err) {
					t.Errorf("a valid message was refused for good: %v", err)
					return false
				}
			}
		}
		ms = left
		switch {
		case len(ms) == 0:
			return true
		case time.Now().After(deadline) || t.ctx.Err() != nil:
			t.Errorf("%d messages were not accepted within %v; the last error: %v", len(ms), t.target.Patience, last)
			return false
		}
		time.Sleep(retryEvery)
	}
}

// deliver is like persist, but ends the scenario on a failure.
func (t *trial) deliver(p relay.Publisher, ms ...relay.Message) {
	if !t.persist(p, ms...) {
		runtime.Goexit()
	}
}

// arrived returns the topic's current messages.
func (t *trial) arrived(topic string) []Received {
	var all []Received
	t.await(topic, "the topic to be read", func(got []Received) bool { all = got; return true })
	return all
}

// allArrived waits until no more messages arrive at the topic, and returns all of them.
func (t *trial) allArrived(topic string) []Received {
	const quiet = 10
	last, since := -1, 0
	all := t.arrived(topic)
	for since < quiet {
		if len(all) == last {
			since++
		} else {
			last, since = len(all), 0
		}
		time.Sleep(pollEvery)
		all = t.arrived(topic)
	}
	return all
}

// await reads a topic until done returns true.
func (t *trial) await(topic, what string, done func(got []Received) bool) {
	deadline := time.Now().Add(t.target.Patience)
	for {
		got, err := t.target.Consume(t.ctx, topic)
		if err == nil && done(got) {
			return
		}
		if time.Now().After(deadline) || t.ctx.Err() != nil {
			t.Fatalf("waited %v for %s: %d messages have arrived, the last error is %v", t.target.Patience, what, len(got), err)
		}
		time.Sleep(pollEvery)
	}
}

// awaitAll waits until each message has arrived at least once, and checks that it is unchanged.
func (t *trial) awaitAll(topic string, ms ...relay.Message) {
	var all []Received
	t.await(topic, fmt.Sprintf("%d messages that were accepted", len(ms)), func(got []Received) bool {
		all = got
		ids := make(map[uuid.UUID]bool)
		for i := range got {
			ids[got[i].ID] = true
		}
		for i := range ms {
			if !ids[ms[i].ID] {
				return false
			}
		}
		return true
	})
	sent := make(map[uuid.UUID]*relay.Message)
	for i := range ms {
		sent[ms[i].ID] = &ms[i]
	}
	for i := range all {
		if m := sent[all[i].ID]; m != nil {
			for _, d := range differences(m, &all[i]) {
				t.Errorf("%s", d)
			}
		}
	}
}

// count returns how often a message arrived.
func count(got []Received, id uuid.UUID) int {
	n := 0
	for i := range got {
		if got[i].ID == id {
			n++
		}
	}
	return n
}

// differences lists what changed in transit. It treats nil and empty payloads as equal.
func differences(sent *relay.Message, got *Received) []string {
	var found []string
	compare := func(what string, sent, got any, same bool) {
		if !same {
			found = append(found, fmt.Sprintf("%s was sent as %s and arrived as %s", what, quote(sent), quote(got)))
		}
	}
	compare("topic", sent.Topic, got.Topic, sent.Topic == got.Topic)
	compare("key", sent.Key, got.Key, sent.Key == got.Key)
	compare("having a key", sent.HasKey(), got.HasKey(), sent.HasKey() == got.HasKey())
	compare("type", sent.Type, got.Type, sent.Type == got.Type)
	compare("content type", sent.ContentType, got.ContentType, sent.ContentType == got.ContentType)
	compare("payload", sent.Payload, got.Payload, bytes.Equal(sent.Payload, got.Payload))
	compare("revision", strconv.FormatInt(sent.Revision, 10), strconv.FormatInt(got.Revision, 10), sent.Revision == got.Revision)
	compare("headers", sent.Headers, got.Headers, maps.Equal(sent.Headers, got.Headers))
	return found
}

// quote formats a value for a failure message. It shortens a large value and adds its size.
func quote(v any) string {
	const most = 200
	var s string
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case []byte:
		s = fmt.Sprintf("%q", v[:min(len(v), most)])
		if len(v) > most {
			return fmt.Sprintf("%s… (%d bytes)", s, len(v))
		}
	default:
		s = fmt.Sprintf("%q", v)
	}
	if len(s) > 4*most {
		return fmt.Sprintf("%s (%d characters)", text.Clip(s, 4*most), len(s))
	}
	return s
}
