package pull_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/internal/pull"
	"github.com/outbox-suite/outbox/receive"
)

const deadline = 30 * time.Second

// A queue has one message, which it lends again whenever its deadline has passed.
type queue struct {
	mu                  sync.Mutex
	until               time.Time
	deliveries          int
	acked               bool
	checkErr, extendErr error
}

func (q *queue) with(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
}

func (q *queue) Check(context.Context) (n int64, err error) {
	q.with(func() { err = q.checkErr })
	return -1, err
}

func (q *queue) Pull(ctx context.Context, _ string) (deliveries []receive.Delivery, handles []string, _ error) {
	select {
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	case <-time.After(time.Second):
	}
	q.with(func() {
		if !q.acked && time.Now().After(q.until) {
			q.deliveries, q.until = q.deliveries+1, time.Now().Add(deadline)
			deliveries, handles = make([]receive.Delivery, 1), []string{"handle"}
		}
	})
	return deliveries, handles, nil
}

func (q *queue) Extend(context.Context, []string) (err error) {
	q.with(func() {
		if err, q.extendErr = q.extendErr, nil; err == nil {
			q.until = time.Now().Add(deadline)
		}
	})
	return err
}

func (q *queue) Ack(ctx context.Context, _ []string) error {
	time.Sleep(time.Second)
	q.with(func() { q.acked = ctx.Err() == nil })
	return ctx.Err()
}

// A sink stores by calling itself.
type sink func(context.Context) error

func (sink) Consumer() string                                        { return "billing" }
func (sink) Waiting(int64)                                           {}
func (sink) Warn(error)                                              {}
func (s sink) Store(ctx context.Context, _ []receive.Delivery) error { return s(ctx) }

// An insister's Store fails, and its Insist takes an hour.
type insister struct{ sink }

func (insister) Insist(ctx context.Context, _ []receive.Delivery) error { return slow(ctx) }

func slow(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Hour):
		return nil
	}
}

var errDown = errors.New("down")

func refuse(context.Context) error { return errDown }

// wrapped is the Store of a wrapper around a receiver whose database fails.
func wrapped(ctx context.Context) error {
	if passthrough.Insists(ctx) {
		return slow(ctx)
	}
	return errDown
}

func TestWaitingSpendsNoDelivery(t *testing.T) {
	for name, c := range map[string]struct {
		sink  receive.Sink
		fault func(*queue)
		want  error
	}{
		"FullBacklog":     {sink(slow), func(*queue) {}, context.DeadlineExceeded},
		"FailingDatabase": {insister{refuse}, func(*queue) {}, context.DeadlineExceeded},
		"WrappedReceiver": {sink(wrapped), func(*queue) {}, context.DeadlineExceeded},
		"FailedCheck":     {sink(slow), func(q *queue) { q.checkErr = errDown }, errDown},
		"FailedExtension": {sink(slow), func(q *queue) { q.extendErr = errDown }, errDown},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				var q queue
				time.AfterFunc(time.Minute, func() { q.with(func() { c.fault(&q) }) })
				if err := pull.Run(ctx, c.sink, &q, 3, deadline, slog.Default()); !errors.Is(err, c.want) || q.deliveries != 1 || !q.acked {
					t.Errorf("got %v after %d deliveries (acknowledged: %v), want %v after one that is acknowledged", err, q.deliveries, q.acked, c.want)
				}
			})
		})
	}
}

func TestRefusedBatchIsNotAcknowledged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var q queue
		if err := pull.Run(t.Context(), sink(refuse), &q, 3, deadline, slog.Default()); !errors.Is(err, errDown) || q.acked {
			t.Errorf("got %v (acknowledged: %v), want the sink's error and no acknowledgement", err, q.acked)
		}
	})
}

func TestRefusedQueueIsNotRead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		q := queue{checkErr: errDown}
		if err := pull.Run(t.Context(), sink(refuse), &q, 3, deadline, slog.Default()); !errors.Is(err, errDown) || q.deliveries != 0 {
			t.Errorf("got %v after %d deliveries, want the check's error and none", err, q.deliveries)
		}
	})
}

func TestStopAcknowledgesWhatIsStored(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var q queue
		if _ = pull.Run(ctx, sink(func(context.Context) error { stop(); return nil }), &q, 1, deadline, slog.Default()); !q.acked {
			t.Error("the stored message was not acknowledged")
		}
	})
}

// A failureWatch notes whether a count has failed.
type failureWatch struct {
	passthrough.Watch
	failed bool
}

func (w *failureWatch) CountFailed() { w.failed = true }

type uncountedQueue struct{ *queue }

func (uncountedQueue) SentAt(receive.Delivery) time.Time { return time.Time{} }

func TestUnknownCountFailsUnlessQueueIsUncounted(t *testing.T) {
	for q, want := range map[pull.Queue]bool{new(queue): true, uncountedQueue{new(queue)}: false} {
		bubble.Test(t, func(t *testing.T) {
			var w failureWatch
			_ = pull.Run(passthrough.WithWatch(t.Context(), &w), sink(refuse), q, 1, deadline, slog.Default())
			if w.failed != want {
				t.Errorf("%T: the count has failed: %t, want %t", q, w.failed, want)
			}
		})
	}
}

// An aged queue cannot count. Its message was sent at the start.
type aged struct {
	queue
	sent time.Time
}

func (q *aged) SentAt(receive.Delivery) time.Time { return q.sent }

func TestIdleReadersDoNotCatchUpPastAWaitingOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		q := &aged{sent: time.Now()}
		var caughtUp time.Time
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		ctx = passthrough.OnCaughtUp(ctx, func(upTo time.Time) { q.with(func() { caughtUp = upTo }) })
		_ = pull.Run(ctx, sink(slow), q, 2, deadline, slog.New(slog.DiscardHandler))
		if !caughtUp.Equal(q.sent) {
			t.Errorf("caught up to %v, while a message from %v waits", caughtUp, q.sent)
		}
	})
}
