package webhook_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

func TestGoneStopsOneEndpoint(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		status := http.StatusGone
		p := openHosts(t, func(topic string) string { return "http://host.invalid/" + topic + "?token=" + token }, webhook.Config{
			GonePause: 24 * time.Hour, MinConcurrency: 1,
			Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
				if r.URL.Path != "/orders" {
					return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
				}
				asked.Add(1)
				time.Sleep(time.Millisecond)
				return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {"60"}}, Body: http.NoBody}, nil
			}),
		})
		expect := func(when string, requests int64, waits bool) {
			t.Helper()
			list := messages(3)
			list[2].Topic = "invoices"
			errs := p.Publish(t.Context(), list)
			for _, err := range errs[:2] {
				if relay.IsBackpressure(err) != waits || relay.AskedDelay(err) > 0 || waits && !strings.Contains(err.Error(), "410 Gone") {
					t.Errorf("%s: got %v, want no delay, and backpressure that names the 410 = %v", when, err, waits)
				}
				secretFree(t, err)
			}
			if errs[2] != nil || asked.Load() != requests {
				t.Errorf("%s: %d requests, want %d; the other endpoint returned %v, want nil", when, asked.Load(), requests, errs[2])
			}
		}
		if counted := load(t, p, 2); counted > 0 {
			t.Errorf("%d messages lost an attempt, want none", counted)
		}
		expect("at first", 1, true)
		time.Sleep(23 * time.Hour)
		p.Resume("invoices")
		expect("during the pause", 1, true)
		time.Sleep(time.Hour)
		expect("after the pause", 2, true)
		status = http.StatusOK
		p.Resume("orders")
		expect("after Resume", 4, false)
	})
}
