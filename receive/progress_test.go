package receive_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/receive"
)

// idle counts for a while in virtual time, as a connected source does. It reports whether the receiver ever looked healthy.
func (f *fixture) idle(d time.Duration, waiting int64) (healthy bool) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		f.must(f.call(func(_ context.Context, sink receive.Sink) error {
			sink.Waiting(waiting)
			return nil
		}))
		healthy = healthy || f.r.State().Failure == ""
	}
	return healthy
}

func (f *fixture) fail() {
	f.calls <- func(context.Context, receive.Sink) error { return errors.New("the broker refuses") }
}

func TestSourceThatCannotAcknowledgeStaysFailed(t *testing.T) {
	for _, c := range []struct {
		waiting int64
		hangs   time.Duration // before the acknowledgement fails
		knownAt int           // the number of failures that show the fault
	}{{50, 0, 1}, {-1, 0, 2}, {50, 20 * time.Second, 2}, {-1, 20 * time.Second, 2}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			level.LongUnless(t, c.knownAt == 1)
			bubble.Test(t, func(t *testing.T) {
				f := start(t, receive.Config{})
				for failures := range level.Size(5, 3) {
					before := f.idle(3*time.Minute, c.waiting) // until the broker lends the batch again
					f.store(step(t, "k", 1))
					after := f.idle(c.hangs, c.waiting)
					if (before || after) && failures >= c.knownAt {
						t.Errorf("the receiver looks healthy after %d failures", failures)
					}
					f.fail()
				}
				f.idle(time.Second, c.waiting)
				f.store(step(t, "k", 1))
				if !f.idle(time.Minute, c.waiting) {
					t.Error("the failure has outlasted an acknowledgement")
				}
			})
		})
	}
}

func TestSourceWhoseReadsTimeOutStaysFailed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		for failures := range 5 {
			if f.idle(30*time.Second, 50) && failures >= 2 {
				t.Errorf("the receiver looks healthy after %d failures", failures)
			}
			f.fail()
		}
		if !f.idle(time.Minute, 50) {
			t.Error("the failure has outlasted a read")
		}
	})
}

func TestStandbyRecoversWithoutAMessage(t *testing.T) {
	for _, counts := range [][2]int64{{0, 0}, {50, 40}, {-1, -1}} {
		bubble.Test(t, func(t *testing.T) {
			f := start(t, receive.Config{})
			f.idle(time.Second, counts[0])
			f.store(step(t, "k", 1))
			f.fail()
			f.idle(time.Second, counts[0])
			if !f.idle(10*time.Second, counts[1]) {
				t.Errorf("the receiver still fails after the counts %v", counts)
			}
		})
	}
}

func TestPassingFailuresEndSoon(t *testing.T) {
	for name, c := range map[string]struct {
		outage, full bool
		waiting      int64
	}{
		"a rolling restart":           {outage: true, waiting: 50},
		"connections that are closed": {waiting: 0},
		"a full backlog":              {full: true, waiting: 50},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := start(t, receive.Config{MaxBacklog: 2})
				for n := range 2 {
					f.idle(time.Second, c.waiting)
					f.store(step(t, "k", n))
					f.idle(time.Minute, c.waiting)
					f.fail()
					if c.outage {
						f.fail()
					}
				}
				if c.full {
					f.calls <- func(ctx context.Context, sink receive.Sink) error {
						go func() { _ = sink.Store(ctx, []receive.Delivery{step(t, "k", 2)}) }() // it waits until the test ends
						return nil
					}
				}
				if !f.idle(10*time.Second, c.waiting) {
					t.Error("the receiver still fails")
				}
			})
		})
	}
}
