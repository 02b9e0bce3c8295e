package publishtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/harness/freezewatch"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/relay"
)

// trial is one run of a scenario. Only the scenario's goroutine may call methods that wait or that
// can end the scenario. The other methods are safe for concurrent use.
type trial struct {
	*rig.Trial
	target *Target
	// stalled reports whether the test process has stalled during this run.
	stalled func() bool
	// doubtful is set when a slow machine may have caused a failure.
	doubtful atomic.Bool
}

const (
	// soon is how long a call may continue after its context has ended. After that, a relay abandons the call.
	soon = time.Second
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
	found = found.Expect(target.Known, s.Name)
	return Result{Scenario: *s, Status: Status(found.Status), Got: found.Got, Reason: found.Reason, Took: time.Since(began)}
}

// try runs a scenario once. doubtful reports whether a slow machine may have caused a failure.
func try(ctx context.Context, target *Target, s *Scenario) (_ scenario.Result, doubtful bool) {
	t := &trial{target: target}
	broker := rig.Broker{Topic: target.Topic, Kill: target.Kill, Start: target.Start, Secret: target.Secret, Patience: target.Patience}
	found := rig.Run(ctx, broker, 4*max(target.Patience, rig.Patience), func(r *rig.Trial) {
		t.Trial, t.stalled = r, freezewatch.Watch(r.Ctx)
		t.need(s.Needs)
		s.run(t)
	})
	return found, t.doubtful.Load()
}

// need skips the scenario when the publisher lacks an optional interface.
func (t *trial) need(needs []Need) {
	for _, n := range needs {
		switch p := n; p {
		case Ordered:
			if o, ok := relay.As[relay.Orderer](t.publisher()); !ok || !o.KeepsOrder() {
				t.Skip("the publisher does not claim to keep order by itself (relay.Orderer): the relay hands it one message a key")
			}
		case Closing:
			if _, ok := relay.As[io.Closer](t.publisher()); !ok {
				t.Skip("the publisher is not an io.Closer")
			}
		default: // Target.lacks checks the other needs
		}
	}
}

// publisher returns a new publisher, which is closed when the scenario ends.
func (t *trial) publisher() relay.Publisher {
	p, err := t.target.New(t.Ctx)
	t.Must(err, "make a publisher")
	t.CloseLater(p)
	return p
}

// proxied returns a publisher that reaches the broker through a proxy.
func (t *trial) proxied() (relay.Publisher, *proxy.Proxy) {
	x := t.Proxy(t.target.Network.Address)
	p, err := t.target.Network.New(t.Ctx, x.Addr())
	t.Must(err, "make a publisher that goes through a proxy")
	t.CloseLater(p)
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
		t.Must(t.target.Pause(t.Ctx), "pause the broker")
		stalled = true
	}
	p = t.publisher()
	t.Cleanup(resume)
	return p, freeze, resume
}

// outlasting returns a context that outlives the scenario, for undoing faults.
func (t *trial) outlasting() context.Context { return context.WithoutCancel(t.Ctx) }

// messages returns n messages with distinct keys.
func (t *trial) messages(topic string, n int) []relay.Message {
	ms := make([]relay.Message, n)
	for i := range ms {
		ms[i] = t.Message(topic, fmt.Sprintf("key-%d", i))
	}
	return ms
}

// callWithin makes one call with a timeout.
func (t *trial) callWithin(timeout time.Duration, p relay.Publisher, ms ...relay.Message) []error {
	ctx, cancel := context.WithTimeout(t.Ctx, timeout)
	defer cancel()
	return t.call(ctx, p, ms...)
}

// publish makes one call with a relay's timeout.
func (t *trial) publish(p relay.Publisher, ms ...relay.Message) []error {
	return t.callWithin(rig.CallTimeout, p, ms...)
}

// undisturbed is like publish, for calls made while no fault is delaying the broker.
func (t *trial) undisturbed(p relay.Publisher, ms ...relay.Message) []error {
	return t.callWithin(max(t.target.Patience, rig.Patience), p, ms...)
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
		if !freezewatch.Await(soon, done) {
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
		t.KeepsSecret(err)
		if err != nil && !relay.IsPermanent(err) && t.stalled() {
			t.doubtful.Store(true)
		}
	}
	return errs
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
		case time.Now().After(deadline) || t.Ctx.Err() != nil:
			t.Errorf("%d messages were not accepted within %v; the last error: %v", len(ms), t.target.Patience, last)
			return false
		}
		time.Sleep(rig.RetryEvery)
	}
}

// deliver is like persist, but ends the scenario on a failure.
func (t *trial) deliver(p relay.Publisher, ms ...relay.Message) {
	accepted := t.persist(p, ms...)
	if !accepted {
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
		time.Sleep(rig.PollEvery)
		all = t.arrived(topic)
	}
	return all
}

// await reads a topic until done returns true.
func (t *trial) await(topic, what string, done func(got []Received) bool) {
	deadline := time.Now().Add(t.target.Patience)
	for {
		got, err := t.target.Consume(t.Ctx, topic)
		if err == nil && done(got) {
			return
		}
		if time.Now().After(deadline) || t.Ctx.Err() != nil {
			t.Fatalf("waited %v for %s: %d messages have arrived, the last error is %v", t.target.Patience, what, len(got), err)
		}
		time.Sleep(rig.PollEvery)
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
			for _, d := range rig.Differences(&m.Message, &all[i].Message) {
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
