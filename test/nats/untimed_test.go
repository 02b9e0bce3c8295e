package nats_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/harness/freezewatch"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// This file keeps a slow machine from failing tests. The network scenarios of the suites test the timeouts.

// patient is an option that makes a connection wait for a slow server.
func patient(o *natsgo.Options) error {
	o.Timeout = await.Patience
	o.FlusherTimeout = await.Patience
	o.PingInterval = time.Hour
	return nil
}

// untimed is a context that turns off the timeouts that are derived from it.
// [context.WithTimeout] starts no timer if the parent reports an earlier deadline.
type untimed struct{ context.Context }

func (untimed) Deadline() (time.Time, bool) { return time.Time{}, true }

// Run is like [numbered.Sink.Run], but the source's requests to a single server never time out.
func (s *shop) Run(source receive.Source) (stop func()) {
	return s.Sink.Run(patientSource{source, s})
}

type patientSource struct {
	receive.Source
	shop *shop
}

func (p patientSource) Receive(ctx context.Context, sink receive.Sink) error {
	receiving := ctx
	if !p.shop.routed {
		receiving = untimed{ctx}
	}
	err := p.Source.Receive(receiving, sink)
	if says(err, "does not answer: check its servers") == nil {
		p.shop.pullTimedOut.Store(true)
		p.shop.shortenAckWait(ctx)
	}
	return err
}

// shortenAckWait brings back what the server has delivered to a pull that timed out, if that would take an hour.
func (s *shop) shortenAckWait(ctx context.Context) {
	c, err := s.js.Consumer(ctx, s.name, numbered.Consumer)
	if err != nil || c.CachedInfo().Config.AckWait != time.Hour {
		return
	}
	config := c.CachedInfo().Config
	config.AckWait = 5 * time.Second
	_, err = s.js.UpdateConsumer(ctx, s.name, config)
	s.t.Log("a pull has timed out, so the test shortens ack_wait; error:", err)
}

// longestAbsence is how long a source counts as present without a pull.
const longestAbsence = 15 * time.Second

// whilePresent runs a test in which the stream drops messages of other subjects, and checks that nothing is lost.
// A source rightly reports a possible loss after an absence, so a run with both a stall and a loss begins again.
// The test reports whether it has seen a stall itself.
func whilePresent(t *testing.T, b *natstest.Server, c jetstream.StreamConfig, test func(*shop, *memory) (stalled bool)) {
	t.Helper()
	runs := 0
	await.True(t, "a run without a stall", func() bool {
		runs++
		again := false
		t.Run(strconv.Itoa(runs), func(t *testing.T) {
			s, m := newShop(t, b.Address, c), newMemory()
			frozen := freezewatch.Watch(t.Context())
			stalled := test(s, m)
			if stalled || frozen() || s.pullTimedOut.Load() {
				m.with(func() { again = len(m.losses) > 0 })
			}
			if !again {
				s.awaitIntact(m)
			}
		})
		return !again
	})
}

// eventually waits until try succeeds. A single server answers each request, so a try there has no timeout of its own.
func (s *shop) eventually(what string, try func(context.Context) error) {
	s.t.Helper()
	if s.routed {
		eventually(s.t, what, try)
		return
	}
	await.NoError(s.t, what, try)
}

// eventually waits until try succeeds. Each try has a timeout, since a server without a leader does not answer.
// The timeout grows whenever it ends a try, since the server may only be slow.
func eventually(tb testing.TB, what string, try func(context.Context) error) {
	tb.Helper()
	timeout := 5 * time.Second
	await.NoError(tb, what, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err := try(ctx)
		if ctx.Err() != nil {
			timeout += timeout / 2
		}
		return err
	})
}
