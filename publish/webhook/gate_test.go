package webhook_test

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// simulated returns a publisher to an endpoint without a network, for tests on a fake clock. The
// endpoint function gets the number of requests in flight, and returns the latency and the status.
func simulated(t *testing.T, header http.Header, endpoint func(active int) (time.Duration, int)) *webhook.Publisher {
	t.Helper()
	var active atomic.Int64
	return open(t, "http://host.invalid", webhook.Config{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		took, status := endpoint(int(active.Add(1)))
		defer active.Add(-1)
		return answerAfter(r, took, status, header)
	})})
}

// answerAfter answers a request after a delay, unless its context ends first.
func answerAfter(r *http.Request, delay time.Duration, status int, header http.Header) (*http.Response, error) {
	if !backoff.Sleep(r.Context(), delay) {
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: status, Header: header, Body: http.NoBody}, nil
}

// load publishes as a default relay does, and returns how many results cost an attempt.
func load(t *testing.T, p relay.Publisher, rounds int) int64 {
	t.Helper()
	var counted atomic.Int64
	var calls sync.WaitGroup
	for range 128 {
		calls.Go(func() {
			for range rounds {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				if err := first(p.Publish(ctx, messages(1))); err != nil && !relay.IsUnavailable(err) {
					counted.Add(1)
				}
				cancel()
			}
		})
	}
	calls.Wait()
	return counted.Load()
}

func TestConcurrencyAdapts(t *testing.T) {
	level.Long(t, "simulates a long load")
	const fast = 20 * time.Millisecond
	for name, c := range map[string]struct {
		took        func(active int) time.Duration
		capacity    int // the endpoint fails concurrent requests beyond this number
		least, most int // the expected range of the peak concurrency
		failures    int64
	}{
		"keeps up":           {func(int) time.Duration { return fast }, 128, 128, 128, 0},
		"slow but parallel":  {func(int) time.Duration { return 7 * time.Second }, 128, 128, 128, 0},
		"ten workers":        {func(n int) time.Duration { return fast * time.Duration(max(n, 10)) / 10 }, 128, 10, 32, 0},
		"one slow worker":    {func(n int) time.Duration { return time.Duration(n) * 300 * time.Millisecond }, 128, 4, 16, 0},
		"fails above twenty": {func(int) time.Duration { return fast }, 20, 20, 64, 128 * 40 / 5},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				peak := 0
				failures := load(t, simulated(t, nil, func(active int) (time.Duration, int) {
					mu.Lock()
					defer mu.Unlock()
					if peak = max(peak, active); active > c.capacity {
						return fast, http.StatusInternalServerError
					}
					return c.took(active), http.StatusOK
				}), 40)
				if peak < c.least || peak > c.most || failures > c.failures {
					t.Errorf("%d requests at a time and %d failed attempts, want %d to %d and at most %d", peak, failures, c.least, c.most, c.failures)
				}
			})
		})
	}
}

// A timeout counts as backpressure if the request first had to wait for a slot. Otherwise it costs an attempt.
func TestWaitingCostsNoAttempt(t *testing.T) {
	for took, want := range map[time.Duration]int64{time.Hour: 4, 4 * time.Second: 0} {
		bubble.Test(t, func(t *testing.T) {
			var requests atomic.Int64
			p := simulated(t, nil, func(int) (time.Duration, int) {
				if requests.Add(1) <= 4 {
					return took, http.StatusOK
				}
				return 7 * time.Second, http.StatusOK
			})
			if got := load(t, p, 1); got != want {
				t.Errorf("the first requests take %v: %d failed attempts, want %d", took, got, want)
			}
		})
	}
}

func TestRetryAfterPausesTheEndpoint(t *testing.T) {
	for _, status := range []int{429, 503} {
		bubble.Test(t, func(t *testing.T) {
			var requests atomic.Int64
			p := simulated(t, http.Header{"Retry-After": {"3600"}}, func(int) (time.Duration, int) {
				if requests.Add(1) <= 4 {
					return time.Second / 2, status
				}
				return time.Second, http.StatusOK
			})
			if failures := load(t, p, 8); failures != 0 || requests.Load() != 4 {
				t.Errorf("status %d: %d requests and %d failed attempts, want 4 and none", status, requests.Load(), failures)
			}
			time.Sleep(59 * time.Minute)
			if err := publishOne(t, p); !relay.IsUnavailable(err) || relay.AskedDelay(err) != time.Minute {
				t.Errorf("status %d: got %v, want a pause of another minute", status, err)
			}
			time.Sleep(time.Minute)
			if err := publishOne(t, p); err != nil {
				t.Errorf("status %d: after the pause: got %v, want it accepted", status, err)
			}
		})
	}
}

// An endpoint may always refuse some messages. They must not keep the others paused.
func TestRefusalsPauseOnlyAtFirst(t *testing.T) {
	for _, status := range []int{302, 403, 404, 409} {
		bubble.Test(t, func(t *testing.T) {
			p := simulated(t, nil, func(int) (time.Duration, int) { return 0, status })
			for _, step := range []struct {
				after  time.Duration
				pauses bool
			}{{0, true}, {29 * time.Second, true}, {time.Second, false}, {5 * time.Minute, false}, {time.Hour, true}} {
				time.Sleep(step.after)
				err := publishOne(t, p)
				if err == nil || relay.IsPermanent(err) || relay.IsUnavailable(err) != step.pauses {
					t.Errorf("status %d, %v later: the error's kind is %q, want unavailable = %v", status, step.after, relay.ErrorKind(err), step.pauses)
				}
			}
		})
	}
}

func TestRetryAfterOfOneMessage(t *testing.T) {
	status := http.StatusInternalServerError
	p := simulated(t, http.Header{"Retry-After": {"3600"}}, func(int) (time.Duration, int) { return 0, status })
	if err := publishOne(t, p); relay.IsUnavailable(err) || relay.AskedDelay(err) != time.Hour {
		t.Errorf("got %s, %v; want a failure that delays this message", relay.ErrorKind(err), err)
	}
	status = http.StatusOK
	if err := publishOne(t, p); err != nil {
		t.Errorf("the next message: got %v, want it accepted", err)
	}
}
