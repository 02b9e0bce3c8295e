package webhook_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// refusingHost returns a publisher to one host. A topic's path is its name up to a dot. Paths that
// begin with "bad" get the given answer, and are counted. The others take 100 ms.
func refusingHost(t *testing.T, status int, retryAfter string) (webhook.Hosts, *atomic.Int64) {
	t.Helper()
	refused := new(atomic.Int64)
	return openHosts(t, func(topic string) string {
		path, _, _ := strings.Cut(topic, ".")
		return "http://host.invalid/" + path + "?token=" + token
	}, webhook.Config{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		if !strings.HasPrefix(r.URL.Path, "/bad") {
			return answerAfter(r, 100*time.Millisecond, http.StatusOK, nil)
		}
		refused.Add(1)
		return answerAfter(r, time.Millisecond, status, http.Header{"Retry-After": {retryAfter}})
	})}), refused
}

// publishTo publishes a message to each topic, in one call.
func publishTo(t *testing.T, p relay.Publisher, topics ...string) []error {
	t.Helper()
	list := messages(len(topics))
	for i, topic := range topics {
		list[i].Topic = topic
	}
	errs := p.Publish(t.Context(), list)
	for _, err := range errs {
		secretFree(t, err)
	}
	return errs
}

func TestRetryAfterPausesAURLOrItsHost(t *testing.T) {
	for status, wholeHost := range map[int]bool{429: false, 502: true, 503: true, 504: true} {
		bubble.Test(t, func(t *testing.T) {
			p, refused := refusingHost(t, status, "86400")
			for _, topic := range []string{"bad.orders", "bad.invoices"} {
				errs := publishTo(t, p, topic, "good")
				if !relay.IsUnavailable(errs[0]) || relay.AskedDelay(errs[0]) < 24*time.Hour-time.Minute {
					t.Errorf("status %d, %s: got %v, want a day's delay that costs no attempt", status, topic, errs[0])
				}
				if (errs[1] != nil) != wholeHost {
					t.Errorf("status %d: another URL got %v, want a delay = %v", status, errs[1], wholeHost)
				}
			}
			time.Sleep(24 * time.Hour)
			publishTo(t, p, "bad.invoices")
			if refused.Load() != 2 {
				t.Errorf("status %d: %d requests, want one before the pause and one after it", status, refused.Load())
			}
		})
	}
}

func TestRetryAfterOfTheOnlyURLPausesAllTopics(t *testing.T) {
	p := simulated(t, http.Header{"Retry-After": {"60"}}, func(int) (time.Duration, int) { return 0, http.StatusTooManyRequests })
	if err := publishOne(t, p); !relay.IsUnavailable(err) || relay.IsBackpressure(err) {
		t.Errorf("got %v, want an outage of the destination", err)
	}
}

func TestRefusalsCostOtherURLsNothing(t *testing.T) {
	for _, status := range []int{302, 401, 404} {
		bubble.Test(t, func(t *testing.T) {
			p, _ := refusingHost(t, status, "")
			publishTo(t, p, "bad")
			time.Sleep(time.Minute)
			errs := publishTo(t, p, "bad", "bad2", "good")
			if !costsAttempt(errs[0]) {
				t.Errorf("status %d after a minute: got %v, want a failed attempt", status, errs[0])
			}
			if !relay.IsUnavailable(errs[1]) || relay.IsBackpressure(errs[1]) || errs[2] != nil {
				t.Errorf("status %d: the other URLs got %v, want an outage and nil", status, errs[1:])
			}
		})
	}
}

func TestRefusalsCountWhenEachURLIsSignedAnew(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		signed := func(string) string { return fmt.Sprint("http://host.invalid/orders?at=", time.Now().Unix()) }
		p := openHosts(t, signed, webhook.Config{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
			return answerAfter(r, time.Millisecond, http.StatusNotFound, nil)
		})})
		publishTo(t, p, "orders")
		time.Sleep(time.Minute)
		if err := publishTo(t, p, "orders")[0]; !costsAttempt(err) {
			t.Errorf("got %v after a minute, want a failed attempt", err)
		}
	})
}

// Only a 429 without Retry-After lowers the host's concurrency, since nothing else would slow the requests.
func TestRefusalsAndTheHostsConcurrency(t *testing.T) {
	for _, c := range []struct {
		status     int
		retryAfter string
		rounds     int
	}{{404, "", 1}, {429, "60", 1}, {429, "", 4}} {
		bubble.Test(t, func(t *testing.T) {
			p, _ := refusingHost(t, c.status, c.retryAfter)
			load(t, p, 2)
			for range 300 {
				publishTo(t, p, "bad")
			}
			began := time.Now()
			var calls sync.WaitGroup
			for range 16 {
				calls.Go(func() { publishTo(t, p, "good") })
			}
			calls.Wait()
			if took := time.Since(began); took != 100*time.Millisecond*time.Duration(c.rounds) {
				t.Errorf("%+v: 16 requests took %v", c, took)
			}
		})
	}
}
