package webhook_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// These tests check what a 429 does. A service fails its test if a message loses an attempt.

// limiting answers 429 for the paths that begin with "/limited". An answer takes 50 ms.
func limiting(retryAfter string) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		status := http.StatusOK
		if strings.HasPrefix(r.URL.Path, "/limited") {
			status = http.StatusTooManyRequests
		}
		return answerAfter(r, 50*time.Millisecond, status, http.Header{"Retry-After": {retryAfter}})
	}
}

// A quota is a host that accepts some requests in each second, whatever their URLs.
type quota struct {
	perSecond  int
	retryAfter string

	inSecond          sync.Map
	accepted, refused atomic.Int64
}

func (q *quota) answer(r *http.Request) (*http.Response, error) {
	n, _ := q.inSecond.LoadOrStore(time.Now().Unix(), new(atomic.Int64))
	if n.(*atomic.Int64).Add(1) > int64(q.perSecond) {
		q.refused.Add(1)
		return answerAfter(r, 50*time.Millisecond, http.StatusTooManyRequests, http.Header{"Retry-After": {q.retryAfter}})
	}
	q.accepted.Add(1)
	return answerAfter(r, 50*time.Millisecond, http.StatusOK, nil)
}

// numbered returns n topics that begin with prefix.
func numbered(prefix string, n int) (topics []string) {
	for i := range n {
		topics = append(topics, fmt.Sprint(prefix, i))
	}
	return topics
}

// eachRetryAfter runs f without the header, and with the given value.
func eachRetryAfter(t *testing.T, value string, f func(t *testing.T, retryAfter string)) {
	t.Helper()
	t.Run("without Retry-After", func(t *testing.T) { f(t, "") })
	t.Run("with Retry-After", func(t *testing.T) { f(t, value) })
}

func TestThrottlingEndpointGetsEveryMessage(t *testing.T) {
	eachRetryAfter(t, "1", func(t *testing.T, retryAfter string) {
		withEveryConstructor(t, func(t *testing.T, open opener) {
			host := &quota{perSecond: 5, retryAfter: retryAfter}
			s := newService(t, host.answer)
			s.run(open(webhook.Config{Transport: s}))
			n := level.Load(300, 40)
			s.send(n, "a.test/one")
			for minutes := 0; int(host.accepted.Load()) < n && minutes < 20; minutes++ {
				time.Sleep(time.Minute)
			}
			if int(host.accepted.Load()) != n || host.refused.Load() == 0 {
				t.Errorf("%d messages arrived after %d refusals, want %d after some", host.accepted.Load(), host.refused.Load(), n)
			}
		})
	})
}

func TestLimitedURLsDelayNobody(t *testing.T) {
	level.Long(t, "measures the waits beside throttled URLs")
	limited := numbered("a.test/limited", 40)
	check := func(s *service) {
		s.send(3, limited...)
		for i := range 12 {
			s.enqueue(outbox.Message{Topic: "a.test/healthy"})
			time.Sleep(2 * time.Second)
			s.want("a.test/healthy", i+1)
			time.Sleep(9 * time.Second)
		}
	}
	eachRetryAfter(t, "20", func(t *testing.T, retryAfter string) {
		eachConstructor(t, func(t *testing.T, open constructor) { check(startWith(t, open, byName, limiting(retryAfter))) })
		t.Run("New", func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := newService(t, limiting(retryAfter))
				var routes []router.Route
				for i, topic := range append(limited, "a.test/healthy") {
					routes = append(routes, router.Route{Name: fmt.Sprint(i), Pattern: topic, Publisher: open(t, "http://"+topic, webhook.Config{Transport: s})})
				}
				all, err := router.New(routes...)
				succeed(t, err)
				s.run(all, relay.Config{})
				check(s)
			})
		})
	})
}

// The pause outlasts a change of the URL's signed query.
func TestLimitedTopicWaitsWhenEachURLIsSignedAnew(t *testing.T) {
	eachConstructor(t, func(t *testing.T, open constructor) {
		var nonce atomic.Int64
		s := startWith(t, open, func(_ context.Context, topic string) (webhook.Endpoint, error) {
			return webhook.Endpoint{URL: fmt.Sprint("http://", topic, "?nonce=", nonce.Add(1))}, nil
		}, limiting("600"))
		s.send(1, "a.test/limited")
		s.send(5, "a.test/limited", "a.test/healthy")
		s.want("a.test/limited", 1)
		s.want("a.test/healthy", 5)
	})
}

func TestRateLimitKeepsAHostWithinItsQuota(t *testing.T) {
	withEveryConstructor(t, func(t *testing.T, open opener) {
		host := &quota{perSecond: 5, retryAfter: "600"}
		s := newService(t, host.answer)
		succeed(t, s.operator.Pace(t.Context(), outbox.Scope{Destination: "a.test"}, 3))
		s.run(open(webhook.Config{Transport: s}))
		s.send(2, numbered("a.test/customer", 100)...)
		time.Sleep(time.Minute)
		if host.accepted.Load() != 200 || host.refused.Load() > 0 {
			t.Errorf("%d messages arrived after %d refusals, want 200 after none", host.accepted.Load(), host.refused.Load())
		}
	})
}

// Each key has several messages, and half of them come after the first 429.
func TestTTLEndsALasting429(t *testing.T) {
	for name, scope := range map[string]outbox.Scope{"outbox": {}, "topic": {Topic: "a.test/one"}, "host": {Destination: "a.test"}} {
		t.Run(name, func(t *testing.T) {
			level.LongUnless(t, name == "topic")
			eachRetryAfter(t, "86400", func(t *testing.T, retryAfter string) {
				withEveryConstructor(t, func(t *testing.T, open opener) {
					s := newService(t, (&quota{retryAfter: retryAfter}).answer)
					succeed(t, s.operator.Expire(t.Context(), scope, 5*time.Minute))
					s.run(open(webhook.Config{Transport: s}))
					send := func() {
						for i := range 12 {
							_, err := s.box.Enqueue(t.Context(), new(sql.Tx), outbox.Message{Topic: "a.test/one", Type: "t", Key: fmt.Sprint(i % 4)})
							succeed(t, err)
						}
						time.Sleep(time.Minute)
					}
					send()
					send()
					if n := s.countExpired(); n > 0 {
						t.Errorf("%d messages expired early", n)
					}
					time.Sleep(6 * time.Minute)
					if n := s.countExpired(); n != 24 {
						t.Errorf("%d messages expired, want 24", n)
					}
				})
			})
		})
	}
}
