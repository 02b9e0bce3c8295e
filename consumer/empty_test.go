package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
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
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A tickingSource is called every five seconds, with the number of earlier calls on its connection.
type tickingSource func(ctx context.Context, sink receive.Sink, tick int64) error

func (tickingSource) String() string { return "a clock" }

func (s tickingSource) Receive(ctx context.Context, sink receive.Sink) error {
	for tick := int64(0); ctx.Err() == nil; tick++ {
		if err := s(ctx, sink, tick); err != nil {
			return err
		}
		backoff.Sleep(ctx, 5*time.Second)
	}
	return ctx.Err()
}

func storeStep(ctx context.Context, sink receive.Sink) error {
	return sink.Store(ctx, []receive.Delivery{{Topic: stepped.Type, Body: []byte("1")}})
}

// reporting returns a source that delivers nothing, and gives these counts at each tick.
func reporting(counts ...int64) tickingSource {
	return func(_ context.Context, sink receive.Sink, _ int64) error {
		for _, n := range counts {
			sink.Waiting(n)
		}
		return nil
	}
}

// failingCount returns a source that fails to count at each tick, and then is like rest.
func failingCount(rest tickingSource) tickingSource {
	return func(ctx context.Context, sink receive.Sink, tick int64) error {
		passthrough.ReportCount(ctx, sink, -1)
		return rest(ctx, sink, tick)
	}
}

// delivering returns a source that counts and delivers a message at each of n ticks, and then is like rest.
func delivering(n, count int64, rest tickingSource) tickingSource {
	return func(ctx context.Context, sink receive.Sink, tick int64) error {
		if tick >= n {
			return rest(ctx, sink, tick)
		}
		sink.Waiting(count)
		return storeStep(ctx, sink)
	}
}

// A scheduledJob is a consumer with UntilEmpty and one stored message.
type scheduledJob struct {
	source  receive.Source
	paused  bool
	fault   error  // the handler's result
	handled int64  // the wanted calls of the handler
	failure string // a part of the wanted error
	warns   bool   // the log must say that the source cannot count
}

func (j scheduledJob) test(t *testing.T) {
	const decade = 10 * 365 * 24 * time.Hour // jitter takes any part of it, and no retry may fall within the run
	ctx, cancel := context.WithTimeout(t.Context(), 152*time.Second)
	defer cancel()
	box := outboxtest.New(t, outbox.Config{Prefix: "billing"})
	var log strings.Builder
	c, err := consumer.New(box, consumer.Config{
		Name: "billing", Source: j.source, Logger: slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), &log), nil)),
		Receive: receive.Config{MaxBacklog: 2, NewIDs: true},
		Relay:   relay.Config{UntilEmpty: true, RetryMin: decade, RetryMax: decade},
	})
	f := fixture{t: t}
	f.must(err)
	var handled atomic.Int64
	consumer.Handle(c, stepped, func(context.Context, *sql.Tx, int64) error {
		handled.Add(1)
		return j.fault
	})
	earlier, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	f.must(c.Receiver().Run(earlier, delivering(1, 0, nil)))
	if j.paused {
		f.must(uitest.Operator(t, box, "").Pause(ctx, outbox.Scope{}, 0))
	}

	_, err = box.DB().ExecContext(ctx, "INSERT INTO billing_inbox (consumer, message_id, recorded_at) VALUES ('billing', 'old', 0)")
	f.must(err)

	err = c.Run(ctx)
	var kept bool
	f.must(box.DB().QueryRowContext(t.Context(), "SELECT count(*) > 0 FROM billing_inbox WHERE message_id = 'old'").Scan(&kept))
	if kept != (j.failure != "") { // the broker may still redeliver that message
		t.Errorf("the inbox keeps an id beyond its retention: %t, want that only if the consumer has not caught up", kept)
	}
	if (err == nil) != (j.failure == "") || err != nil && !strings.Contains(err.Error(), j.failure) {
		t.Errorf("Run returned %v, want %q", err, j.failure)
	}
	if ctx.Err() != nil && j.failure != ctx.Err().Error() {
		t.Error("Run did not end by itself")
	}
	if warned := strings.Contains(log.String(), "cannot count"); warned != j.warns {
		t.Errorf("the log says that the source cannot count: %t, want %t", warned, j.warns)
	}
	if got := handled.Load(); got != j.handled {
		t.Errorf("the handler ran %d times, want %d", got, j.handled)
	}
}

func TestUntilEmptyWithSource(t *testing.T) {
	empty := reporting(0)
	pass := func(ctx context.Context, ds []receive.Delivery, next func(context.Context, []receive.Delivery) error) error {
		return next(ctx, ds)
	}
	var down tickingSource = func(context.Context, receive.Sink, int64) error { return errors.New("connection refused") }
	var warning tickingSource = func(ctx context.Context, sink receive.Sink, tick int64) error {
		sink.Warn(errors.New("no such topic"))
		return empty(ctx, sink, tick)
	}
	var shrinking tickingSource = func(_ context.Context, sink receive.Sink, tick int64) error {
		sink.Waiting(max(0, 15-tick))
		return nil
	}
	var late tickingSource = func(ctx context.Context, sink receive.Sink, tick int64) error {
		sink.Waiting(0)
		if tick == 0 {
			return nil
		}
		<-ctx.Done()
		return storeStep(context.WithoutCancel(ctx), sink)
	}
	falseZero := delivering(1, 0, delivering(3, 1, empty))
	reconnected := false
	var cut tickingSource = func(ctx context.Context, sink receive.Sink, tick int64) error {
		if reconnected {
			return falseZero(ctx, sink, tick)
		}
		reconnected = true
		sink.Waiting(0)
		backoff.Sleep(ctx, 10*time.Second)
		return errors.New("connection reset")
	}
	for name, job := range map[string]scheduledJob{
		"empty":                       {source: empty, handled: 1},
		"above the backlog's limit":   {source: delivering(15, 1, empty), handled: 16},
		"wrapped":                     {source: receive.Wrap(delivering(3, 1, empty), pass), handled: 4},
		"a false zero":                {source: falseZero, handled: 4},
		"a zero on each connection":   {source: cut, handled: 4},
		"no count at first":           {source: delivering(3, -1, empty), handled: 4},
		"another instance takes them": {source: shrinking, handled: 1},
		"stored during the stop":      {source: late, handled: 2},
		"failing handler":             {source: delivering(4, 1, empty), fault: errors.New("no"), handled: 5},

		"no count":                {source: delivering(15, -1, reporting(-1)), handled: 16, warns: true},
		"no count in one of many": {source: delivering(3, 1, reporting(0, -1)), handled: 4, warns: true},

		"down":                         {source: down, handled: 1, failure: "connection refused"},
		"missing topic":                {source: warning, handled: 1, failure: "no such topic"},
		"silent":                       {source: reporting(), handled: 1, failure: "does not report"},
		"the count fails":              {source: failingCount(reporting()), handled: 1, failure: "cannot count them all at present: see the log and `outbox status --prefix billing`"},
		"the count fails later":        {source: delivering(3, 1, reporting(-1)), handled: 4, failure: "cannot count"},
		"the count fails after a zero": {source: delivering(1, 0, reporting(-1)), handled: 2, failure: "cannot count"},
		"one count of many fails":      {source: failingCount(reporting(-1, 0)), handled: 1, failure: "cannot count"},
		"held beside no count":         {source: reporting(-1, 0, 7), handled: 1, failure: "counts 7"},
		"held before no count":         {source: reporting(7, 0, -1), handled: 1, failure: "may remain"},
		"held":                         {source: reporting(7), handled: 1, failure: "counts 7"},
		"held in one of many":          {source: reporting(7, 0, 0), handled: 1, failure: "counts 7"},
		"paused and full":              {source: delivering(9, 1, empty), paused: true, failure: "resume"},
		"out of time":                  {source: delivering(22, 1, reporting(1)), handled: 23, failure: context.DeadlineExceeded.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			level.LongUnless(t, job.failure == "" || name == "down" || name == "held") // a failing job polls for minutes
			bubble.Test(t, job.test)
		})
	}
}
