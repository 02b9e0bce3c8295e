// Package rig holds what the suites for publishers and for sources share: a trial against a broker, its
// faults, and sample messages.
package rig

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/freezewatch"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

const (
	// Patience is how long a scenario waits by default for something that must happen.
	Patience = time.Minute
	// CallTimeout bounds a call of Publish, as relay.Config.PublishTimeout does.
	CallTimeout = 10 * time.Second
	// PollEvery is the interval between two looks at a condition.
	PollEvery = 20 * time.Millisecond
	// RetryEvery is the delay before a failed call is tried again.
	RetryEvery = 50 * time.Millisecond
)

// Broker holds the fields that the targets of both suites have.
type Broker struct {
	Topic       func(context.Context) (string, error)
	Kill, Start func(context.Context) error
	Secret      string
	Patience    time.Duration
}

// Trial is one run of a scenario. Only the scenario's goroutine may call methods that can end the
// scenario. The other methods are safe for concurrent use.
type Trial struct {
	scenario.Trial
	// Ctx ends at the scenario's deadline.
	Ctx    context.Context //nolint:containedctx // of this run
	broker Broker
	seq    atomic.Int64 // numbers the messages
}

// Run runs body and its clean-ups, and returns the outcome. The trial's context ends after limit.
func Run(ctx context.Context, broker Broker, limit time.Duration, body func(*Trial)) scenario.Result {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	t := &Trial{Trial: scenario.Trial{MaxFindings: 10}, Ctx: ctx, broker: broker}
	<-t.Go(func() { body(t) })
	return t.Result()
}

// Topic returns a fresh topic.
func (t *Trial) Topic() string {
	topic, err := t.broker.Topic(t.Ctx)
	t.Must(err, "make a topic")
	return topic
}

// Kill kills the broker and returns a function that restarts it. Cleanup also restarts it.
func (t *Trial) Kill() (start func()) {
	t.Must(t.broker.Kill(t.Ctx), "kill the broker")
	started := false
	start = func() {
		if !started {
			started = true
			t.Must(t.broker.Start(context.WithoutCancel(t.Ctx)), "start the broker")
		}
	}
	t.Cleanup(start)
	return start
}

// Proxy returns a proxy to an address. It is closed when the scenario ends.
func (t *Trial) Proxy(address string) *proxy.Proxy {
	x, err := proxy.Listen(t.Ctx, address)
	t.Must(err, "make a proxy")
	t.Cleanup(x.Close)
	return x
}

// CloseLater closes v when the scenario ends, if it is an io.Closer.
func (t *Trial) CloseLater(v any) {
	if c, ok := v.(io.Closer); ok {
		t.Cleanup(func() { t.Returns("Close", func() { _ = c.Close() }) })
	}
}

// HangLimit is how long a call may take before it counts as hanging.
func (t *Trial) HangLimit() time.Duration { return max(CallTimeout, t.broker.Patience) }

// Returns calls f and reports whether it returned within HangLimit. If not, it fails the scenario.
func (t *Trial) Returns(what string, f func()) bool {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	if !freezewatch.Await(t.HangLimit(), done) {
		t.Errorf("%s did not return within %v", what, t.HangLimit())
		return false
	}
	return true
}

// KeepsSecret fails the scenario if err contains the broker's secret.
func (t *Trial) KeepsSecret(err error) {
	if err != nil && t.broker.Secret != "" && strings.Contains(err.Error(), t.broker.Secret) {
		t.Errorf("an error contains Target.Secret: %v", err)
	}
}
