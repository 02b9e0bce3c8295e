package consumer_test

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A stream is a source with steady traffic. It counts right before a fetch, so it never counts zero.
type stream struct {
	fetchEvery time.Duration // default: 500ms
	traffic    int64         // the new messages of each fetch
	backlog    int64         // those that wait at the start, in a partition of their own
	step       int64         // how many of them a fetch takes
	slow       bool          // only a fetch after a count takes any
	others     int64         // the traffic that other instances take
	falseZero  bool          // the first count is zero
	failsAfter time.Duration // later counts fail
	uncounted  bool
	recent     bool // it marks its traffic

	left *atomic.Int64 // gets the rest of the backlog
}

func (stream) String() string { return "a stream" }

func (s stream) Receive(ctx context.Context, sink receive.Sink) error {
	every := cmp.Or(s.fetchEvery, 500*time.Millisecond)
	for age := time.Duration(0); ; age += every {
		counts := age%(5*time.Second) == 0
		switch {
		case !counts:
		case s.uncounted, 0 < s.failsAfter && s.failsAfter < age:
			sink.Waiting(-1)
		case s.falseZero && age == 0:
			sink.Waiting(0)
		default:
			sink.Waiting(s.backlog + s.traffic + s.others)
		}
		var old int64
		if counts || !s.slow {
			old = min(s.step, s.backlog)
		}
		s.backlog -= old
		storing := ctx
		if s.recent && old == 0 {
			storing = passthrough.WithRecent(ctx)
		}
		batch := make([]receive.Delivery, s.traffic+old)
		for i := range batch {
			batch[i] = receive.Delivery{Topic: stepped.Type, Body: []byte("1")}
		}
		if err := sink.Store(storing, batch); err != nil {
			return err
		}
		s.left.Store(s.backlog)
		if !backoff.Sleep(ctx, every) {
			return ctx.Err()
		}
	}
}

// A jobUnderTraffic is a consumer with UntilEmpty, whose handler always has a message.
type jobUnderTraffic struct {
	source   stream
	deadline time.Duration
	endless  bool // Run cannot know that it has caught up
}

func (j jobUnderTraffic) test(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), j.deadline)
	defer cancel()
	var left atomic.Int64
	j.source.left = &left
	c, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{
		Name: "billing", Source: j.source, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Receive: receive.Config{NewIDs: true}, Relay: relay.Config{UntilEmpty: true},
	})
	f := fixture{t: t}
	f.must(err)
	var handled atomic.Int64
	consumer.HandleWithoutTx(c, stepped, func(context.Context, int64) error {
		time.Sleep(600 * time.Millisecond)
		handled.Add(1)
		return nil
	})

	err = c.Run(ctx)
	if j.endless {
		if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "cannot count") != j.source.uncounted {
			t.Errorf("Run returned %v, want an error at the deadline, with its cause", err)
		}
		return
	}
	f.must(err)
	if stored := c.Receiver().State().Stored; handled.Load() != stored {
		t.Errorf("Run handled %d of %d stored messages", handled.Load(), stored)
	}
	if n := left.Load(); n > 0 {
		t.Errorf("Run left %d messages that waited at its start", n)
	}
}

func TestUntilEmptyUnderTraffic(t *testing.T) {
	level.Long(t, "handles minutes of traffic")
	const brief, long = 31 * time.Second, 140 * time.Second
	for name, job := range map[string]jobUnderTraffic{
		"2 a second":              {source: stream{traffic: 1}, deadline: brief},
		"20 a second":             {source: stream{traffic: 10}, deadline: brief},
		"a fetch for each count":  {source: stream{traffic: 20, fetchEvery: 5 * time.Second}, deadline: brief},
		"two instances":           {source: stream{traffic: 2, others: 2}, deadline: brief},
		"a backlog":               {source: stream{traffic: 1, backlog: 120, step: 3}, deadline: long},
		"a small, slow backlog":   {source: stream{traffic: 5, backlog: 5, step: 1, slow: true}, deadline: long},
		"a false zero":            {source: stream{traffic: 1, backlog: 42, step: 4, falseZero: true}, deadline: long},
		"a stuck backlog":         {source: stream{traffic: 2, backlog: 7}, deadline: brief, endless: true},
		"the count fails":         {source: stream{traffic: 1, failsAfter: 5 * time.Second}, deadline: brief, endless: true},
		"no count":                {source: stream{traffic: 1, uncounted: true}, deadline: 70 * time.Second, endless: true},
		"no count, but ages":      {source: stream{traffic: 1, uncounted: true, recent: true}, deadline: long},
		"no count, and a backlog": {source: stream{traffic: 1, backlog: 130, step: 1, uncounted: true, recent: true}, deadline: long},
	} {
		t.Run(name, func(t *testing.T) { bubble.Test(t, job.test) })
	}
}
