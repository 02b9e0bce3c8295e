package webhook_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/memory"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// A constructor returns a publisher to the URLs that f finds.
type constructor func(t *testing.T, f lookup, cfg webhook.Config) webhook.Hosts

// openFunc is the constructor that uses NewHosts.
func openFunc(t *testing.T, f lookup, cfg webhook.Config) webhook.Hosts {
	t.Helper()
	return openHosts(t, func(topic string) string {
		e, _ := f(t.Context(), topic)
		return e.URL
	}, cfg)
}

// eachConstructor runs f in virtual time.
func eachConstructor(t *testing.T, f func(*testing.T, constructor)) {
	t.Helper()
	for name, open := range map[string]constructor{"NewHosts": openFunc, "NewLookup": openLookup} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { f(t, open) })
		})
	}
}

// An opener returns a publisher that posts to a.test, and the settings that its relay needs.
type opener func(cfg webhook.Config) (relay.Publisher, relay.Config)

// withEveryConstructor is like eachConstructor with [byName], but also uses New, whose one URL is a.test/one.
func withEveryConstructor(t *testing.T, f func(*testing.T, opener)) {
	t.Helper()
	eachConstructor(t, func(t *testing.T, open constructor) {
		f(t, func(cfg webhook.Config) (relay.Publisher, relay.Config) { return open(t, byName, cfg), relay.Config{} })
	})
	t.Run("New", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			f(t, func(cfg webhook.Config) (relay.Publisher, relay.Config) {
				return open(t, "http://a.test/one", cfg), relay.Config{Destination: "a.test"}
			})
		})
	})
}

// byPath answers a path that is a number with that status, and a Retry-After of a day.
func byPath(r *http.Request) (*http.Response, error) {
	status := http.StatusOK
	_, _ = fmt.Sscanf(r.URL.Path, "/%d", &status)
	return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {"86400"}}, Body: http.NoBody}, nil
}

// A service is a relay with webhooks, in virtual time and without a network.
type service struct {
	t        *testing.T
	box      *outbox.Outbox
	operator *outbox.Operator
	hooks    webhook.Hosts
	answer   roundTrip
	mayDie   bool
	down     atomic.Bool // every host answers 503

	mu       sync.Mutex
	requests map[string]int  // by host and path
	open     map[string]bool // the destinations' breakers
	dead     []error
	expired  int
}

func newService(t *testing.T, answer roundTrip) *service {
	t.Helper()
	store := memory.New(2)
	box, err := outbox.New(new(sql.DB), store, outbox.Config{Lanes: 2})
	succeed(t, err)
	s := &service{t: t, box: box, answer: answer, requests: map[string]int{}, open: map[string]bool{}}
	s.operator, err = box.As("ada", "")
	succeed(t, err)
	return s
}

// run starts a relay, whose publisher must have s as its Transport. By default a message has one attempt.
func (s *service) run(p relay.Publisher, cfg relay.Config) (stop func()) {
	s.t.Helper()
	s.hooks, _ = p.(webhook.Hosts)
	wrapped := relay.Wrap(p, func(ctx context.Context, ms []relay.Message, next relay.Publisher) []error {
		return next.Publish(ctx, ms)
	})
	cfg.MaxAttempts = max(1, cfg.MaxAttempts)
	cfg.Observer = s
	r, err := relay.New(s.box, wrapped, cfg)
	succeed(s.t, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(ctx) })
	s.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func startService(t *testing.T, f lookup) *service {
	t.Helper()
	return startWith(t, openLookup, f, byPath)
}

func startWith(t *testing.T, open constructor, f lookup, answer roundTrip) *service {
	t.Helper()
	s := newService(t, answer)
	s.run(open(t, f, webhook.Config{Transport: s, GonePause: time.Hour}), relay.Config{})
	return s
}

func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	s.requests[r.URL.Host+r.URL.Path]++
	s.requests[r.URL.Host]++
	s.mu.Unlock()
	if s.down.Load() {
		return answerAfter(r, 0, http.StatusServiceUnavailable, nil)
	}
	return s.answer(r)
}

func (s *service) Observe(e relay.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch e := e.(type) {
	case relay.Died:
		s.dead = append(s.dead, e.Err)
		if !s.mayDie {
			s.t.Errorf("a message has lost its attempt: %v", e.Err)
		}
	case relay.Expired:
		s.expired++
	case relay.Failed:
		secretFree(s.t, e.Err)
	case relay.BreakerOpened:
		s.open[e.Destination] = true
	case relay.BreakerClosed:
		s.open[e.Destination] = false
	}
}

// enqueue gives m a key of its own.
func (s *service) enqueue(m outbox.Message) {
	s.t.Helper()
	m.Type = "t"
	m.Key = uuid.NewString()
	_, err := s.box.Enqueue(s.t.Context(), new(sql.Tx), m)
	succeed(s.t, err)
}

// send enqueues n messages for each topic, and lets a minute pass.
func (s *service) send(n int, topics ...string) {
	s.t.Helper()
	time.Sleep(5 * time.Second) // the relay learns the controls
	for _, topic := range topics {
		for range n {
			s.enqueue(outbox.Message{Topic: topic})
		}
	}
	time.Sleep(55 * time.Second)
}

// deaths returns the errors of the dead letters.
func (s *service) deaths() []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dead
}

func (s *service) countExpired() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.expired
}

// count returns the number of requests to a host, or to a host and path.
func (s *service) count(address string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests[address]
}

func (s *service) want(address string, requests int) {
	s.t.Helper()
	if got := s.count(address); got != requests {
		s.t.Errorf("%s got %d requests, want %d", address, got, requests)
	}
}

func (s *service) wantBreaker(host string, open bool) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[host] != open {
		s.t.Errorf("the breakers are %v, want %s open = %v", s.open, host, open)
	}
}
