// Package sinktest runs a source against a sink in memory, for tests of what is special to one broker.
package sinktest

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
)

// A Sink is shared by the instances of one consumer. It keeps each delivery the first time that it sees its ID.
type Sink struct {
	Name string

	mu     sync.Mutex
	seen   map[string]bool
	stored []receive.Delivery
}

// Stored returns the deliveries in the order of their first arrival.
func (s *Sink) Stored() []receive.Delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.stored)
}

// Await waits for n deliveries and returns them.
func (s *Sink) Await(tb testing.TB, n int) []receive.Delivery {
	tb.Helper()
	await.True(tb, strconv.Itoa(n)+" deliveries", func() bool { return len(s.Stored()) >= n })
	return s.Stored()
}

// Counts waits for n deliveries, and checks that their bodies count from 0 to n-1.
func (s *Sink) Counts(tb testing.TB, n int) {
	tb.Helper()
	for i, d := range s.Await(tb, n) {
		if string(d.Body) != strconv.Itoa(i) || i >= n {
			tb.Fatalf("delivery %d of %d has the body %.20q", i, n, d.Body)
		}
	}
}

// An Instance is one call of Receive.
type Instance struct {
	// Offered counts the deliveries that were passed to Store, repeats included.
	Offered atomic.Int64
	// Reports counts the calls of Waiting, and Lag holds the last one's argument.
	Reports, Lag atomic.Int64
	// Warned reports whether the last call of Warn had an error.
	Warned atomic.Bool

	sink   *Sink
	open   chan struct{}
	cancel func()
	done   chan struct{}
	err    error
}

// Start calls Receive once, until the test ends.
func (s *Sink) Start(tb testing.TB, source receive.Source) *Instance {
	tb.Helper()
	in := s.StartBlocked(tb, source)
	in.Unblock()
	return in
}

// StartBlocked is like Start, but Store waits for [Instance.Unblock].
func (s *Sink) StartBlocked(tb testing.TB, source receive.Source) *Instance {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	in := &Instance{sink: s, open: make(chan struct{}), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(in.done)
		in.err = source.Receive(ctx, in)
	}()
	tb.Cleanup(in.Stop)
	return in
}

// Unblock lets Store proceed.
func (in *Instance) Unblock() { close(in.open) }

// Stop cancels Receive and waits until it has returned.
func (in *Instance) Stop() {
	in.cancel()
	<-in.done
}

func (in *Instance) ended() bool {
	select {
	case <-in.done:
		return true
	default:
		return false
	}
}

// Until waits for a condition. The test fails if Receive returns first.
func (in *Instance) Until(tb testing.TB, what string, done func() bool) {
	tb.Helper()
	await.True(tb, what, func() bool { return in.ended() || done() })
	if in.ended() {
		tb.Fatalf("waiting for %s: Receive returned %v", what, in.err)
	}
}

// Connected waits for the first call of Waiting.
func (in *Instance) Connected(tb testing.TB) {
	tb.Helper()
	in.Until(tb, "a report", func() bool { return in.Reports.Load() > 0 })
}

// Holds waits for the first call of Store.
func (in *Instance) Holds(tb testing.TB) {
	tb.Helper()
	in.Until(tb, "a call of Store", func() bool { return in.Offered.Load() > 0 })
}

// Lags waits until the source reports n waiting messages.
func (in *Instance) Lags(tb testing.TB, n int64) {
	tb.Helper()
	in.Until(tb, "a lag of "+strconv.FormatInt(n, 10), func() bool { return in.Reports.Load() > 0 && in.Lag.Load() == n })
}

// Fails waits until Receive returns, and checks that its error has all the phrases.
func (in *Instance) Fails(tb testing.TB, phrases ...string) {
	tb.Helper()
	await.True(tb, "the end of Receive", in.ended)
	for _, phrase := range phrases {
		if in.err == nil || !strings.Contains(in.err.Error(), phrase) {
			tb.Errorf("Receive = %v, want an error with %q", in.err, phrase)
		}
	}
}

// Consumer implements [receive.Sink].
func (in *Instance) Consumer() string { return in.sink.Name }

// Waiting implements [receive.Sink].
func (in *Instance) Waiting(n int64) {
	in.Lag.Store(n)
	in.Reports.Add(1)
}

// Warn implements [receive.Sink].
func (in *Instance) Warn(err error) { in.Warned.Store(err != nil) }

// Store implements [receive.Sink].
func (in *Instance) Store(ctx context.Context, deliveries []receive.Delivery) error {
	in.Offered.Add(int64(len(deliveries)))
	select {
	case <-in.open:
	case <-ctx.Done():
		return ctx.Err()
	}
	s := in.sink
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen == nil {
		s.seen = make(map[string]bool)
	}
	for _, d := range deliveries {
		if !s.seen[d.ID] {
			d.Body = bytes.Clone(d.Body)
			s.seen[d.ID], s.stored = true, append(s.stored, d)
		}
	}
	return nil
}
