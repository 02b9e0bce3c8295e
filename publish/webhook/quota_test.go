package webhook_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// limiting answers 429 for the paths that begin with "/limited", while those are limited. An answer takes 50 ms.
func limiting(retryAfter string, lifted *atomic.Bool) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		status := http.StatusOK
		if strings.HasPrefix(r.URL.Path, "/limited") && (lifted == nil || !lifted.Load()) {
			status = http.StatusTooManyRequests
		}
		return answerAfter(r, 50*time.Millisecond, status, http.Header{"Retry-After": {retryAfter}})
	}
}

// numbered returns n topics that begin with prefix.
func numbered(prefix string, n int) (topics []string) {
	for i := range n {
		topics = append(topics, fmt.Sprint(prefix, i))
	}
	return topics
}

// unnumbered is like byName, but topics that differ only in their numbers share a URL.
func unnumbered(ctx context.Context, topic string) (webhook.Endpoint, error) {
	return byName(ctx, strings.TrimRight(topic, "0123456789"))
}

// byQuery gives each topic a URL that differs only in its query.
func byQuery(_ context.Context, topic string) (webhook.Endpoint, error) {
	return webhook.Endpoint{URL: "http://a.test/limited?customer=" + topic}, nil
}

// signedAnew is like byName, but each URL differs from all earlier ones.
func signedAnew() lookup {
	var nonce atomic.Int64
	return func(_ context.Context, topic string) (webhook.Endpoint, error) {
		return webhook.Endpoint{URL: fmt.Sprint("http://", topic, "?nonce=", nonce.Add(1))}, nil
	}
}

func TestHostRestsWhenItsQuotaIsUsedUp(t *testing.T) {
	for name, c := range map[string]struct {
		find       lookup
		retryAfter string
		rests      int // in five minutes
	}{
		"long delay":  {byName, "600", 10},
		"short delay": {byName, "5", 60},
		"by query":    {byQuery, "600", 10},
		"signed":      {signedAnew(), "600", 10},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var lifted atomic.Bool
				s := startWith(t, openFunc, c.find, limiting(c.retryAfter, &lifted))
				s.send(1, numbered("a.test/limited", 200)...)
				time.Sleep(4 * time.Minute)
				refused := s.count("a.test")
				if most := c.rests * (4 + 3); refused > most { // four slots, and those that the first answers free
					t.Errorf("the host got %d requests, want at most %d", refused, most)
				}
				lifted.Store(true)
				time.Sleep(11 * time.Minute)
				if got := s.count("a.test") - refused; got != 200 {
					t.Errorf("%d messages arrived, want 200", got)
				}
			})
		})
	}
}

func TestThirdURLInARowRestsItsHost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, _ := refusingHost(t, http.StatusTooManyRequests, "600")
		refuse := func(topics ...string) {
			for _, topic := range topics {
				var calls sync.WaitGroup
				for range 4 {
					calls.Go(func() { publishTo(t, p, topic) })
				}
				calls.Wait()
			}
		}
		refuse("bad1", "bad2")
		succeed(t, publishTo(t, p, "good")[0])
		refuse("bad3", "bad4")
		succeed(t, publishTo(t, p, "good")[0])
		refuse("bad5", "bad6", "bad7")
		if err := publishTo(t, p, "good")[0]; relay.AskedDelay(err) != 30*time.Second || costsAttempt(err) {
			t.Errorf("got %v, want a rest of 30s that costs no attempt", err)
		}
		time.Sleep(30 * time.Second)
		succeed(t, publishTo(t, p, "good")[0])
		if err := publishTo(t, p, "bad7")[0]; relay.AskedDelay(err) < 9*time.Minute {
			t.Errorf("got %v, want the rest of the URL's own delay", err)
		}
	})
}

func TestLimitedURLsYieldAfterARest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := openFunc(t, byName, webhook.Config{Transport: limiting("30", nil)})
		publishTo(t, p, "a.test/limited0")
		time.Sleep(30 * time.Second)
		var calls sync.WaitGroup
		for _, topic := range []string{"a.test/limited1", "a.test/limited2", "a.test/limited0"} { // the last answer comes in the rest
			calls.Go(func() { publishTo(t, p, topic) })
			time.Sleep(time.Millisecond)
		}
		calls.Wait()
		time.Sleep(31 * time.Second)
		errs := publishTo(t, p, "a.test/limited1", "a.test/healthy")
		if delay := relay.AskedDelay(errs[0]); delay <= 0 || delay > 2*time.Second || errs[1] != nil {
			t.Errorf("got %v, want a wait of at most 2s, and nil", errs)
		}
	})
}

func TestFewLimitedURLsDelayNobody(t *testing.T) {
	for name, c := range map[string]struct {
		open   constructor
		find   lookup
		topics int
	}{
		"two URLs":              {openFunc, byName, 2},
		"one URL, many topics":  {openFunc, unnumbered, 9},
		"one URL, signed anew":  {openFunc, signedAnew(), 1},
		"many URLs of a lookup": {openLookup, byName, 20},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := startWith(t, c.open, c.find, limiting("20", nil))
				s.send(6, numbered("a.test/limited", c.topics)...)
				for i := range 5 {
					time.Sleep(67 * time.Second) // several refusals in a row
					s.enqueue(outbox.Message{Topic: "a.test/healthy"})
					time.Sleep(2 * time.Second)
					s.want("a.test/healthy", i+1)
				}
			})
		})
	}
}

// The limited URLs have the older messages, and their delays end with each rest.
func TestRestsStarveNoURL(t *testing.T) {
	for _, limited := range []int{3, 12} {
		bubble.Test(t, func(t *testing.T) {
			s := startWith(t, openFunc, unnumbered, limiting("30", nil))
			for _, url := range numbered("a.test/limited", limited) {
				for _, topic := range numbered(url+"/", 8) {
					s.enqueue(outbox.Message{Topic: topic})
				}
			}
			for i := range 5 {
				time.Sleep(67 * time.Second)
				s.enqueue(outbox.Message{Topic: "a.test/healthy"})
				time.Sleep(time.Duration(limited/3) * 33 * time.Second) // a rest takes 30 s, and the limited URLs wait 3 s more
				s.want("a.test/healthy", i+1)
			}
		})
	}
}

func TestLastingLimitsRestTheirHostOnlyAtFirst(t *testing.T) {
	for name, find := range map[string]lookup{"fixed": byName, "signed": signedAnew()} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var lifted atomic.Bool
				s := startWith(t, openFunc, find, limiting("20", &lifted))
				limited := numbered("a.test/limited", 12)
				for _, topic := range limited {
					s.enqueue(outbox.Message{Topic: topic})
				}
				for i := range 300 {
					s.enqueue(outbox.Message{Topic: "a.test/healthy"})
					time.Sleep(3 * time.Second)
					if got := s.count("a.test/healthy"); i >= 100 && got != i+1 {
						t.Fatalf("%d of %d healthy messages arrived at once", got, i+1)
					}
				}

				// URLs that have accepted a message count again.
				lifted.Store(true)
				time.Sleep(time.Minute)
				lifted.Store(false)
				publishTo(t, s.hooks, limited[:3]...)
				if err := publishTo(t, s.hooks, "a.test/healthy")[0]; relay.AskedDelay(err) == 0 {
					t.Errorf("got %v, want a rest", err)
				}
			})
		})
	}
}

func TestLasting429(t *testing.T) {
	for name, c := range map[string]struct {
		open constructor
		dead int
	}{"NewHosts": {openFunc, 1}, "NewLookup": {openLookup, 0}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var lifted atomic.Bool
				s := newService(t, limiting("", &lifted))
				s.mayDie = true
				s.run(c.open(t, byQuery, webhook.Config{Transport: s}), relay.Config{})
				s.send(1, "over its quota")
				time.Sleep(time.Minute)
				s.enqueue(outbox.Message{Topic: "briefly limited"})
				time.Sleep(10 * time.Second)
				lifted.Store(true)
				time.Sleep(time.Minute)
				if dead := s.deaths(); len(dead) != c.dead {
					t.Errorf("the dead letters' errors are %v, want %d", dead, c.dead)
				}
			})
		})
	}
}
