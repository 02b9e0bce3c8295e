package webhook_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/memory"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

type lookup = func(context.Context, string) (webhook.Endpoint, error)

var errLookup = errors.New("the database is away")

func openLookup(t *testing.T, f lookup, cfg webhook.Config) webhook.Hosts {
	t.Helper()
	p, err := webhook.NewLookup(f, cfg)
	succeed(t, err)
	return p
}

// byName finds the topic "host/path" at that address.
func byName(_ context.Context, topic string) (webhook.Endpoint, error) {
	return webhook.Endpoint{URL: "http://" + topic + "?token=" + token}, nil
}

// failingBetween is like byName, but fails for a part of the time from now.
func failingBetween(from, to time.Duration) lookup {
	began := time.Now()
	return func(ctx context.Context, topic string) (webhook.Endpoint, error) {
		if age := time.Since(began); age >= from && age < to {
			return webhook.Endpoint{}, errLookup
		}
		return byName(ctx, topic)
	}
}

// A service is a relay with a lookup, in virtual time and without a network. A path
// that is a number answers with that status, and a Retry-After of a day.
type service struct {
	t        *testing.T
	box      *outbox.Outbox
	operator *outbox.Operator
	hooks    webhook.Hosts

	mu       sync.Mutex
	requests map[string]int  // by host and path
	open     map[string]bool // the destinations' breakers
}

func startService(t *testing.T, f lookup) *service {
	t.Helper()
	store := memory.New(2)
	store.Controlled = true
	box, err := outbox.New(new(sql.DB), store, outbox.Config{Lanes: 2})
	succeed(t, err)
	s := &service{t: t, box: box, requests: map[string]int{}, open: map[string]bool{}}
	s.operator, err = box.As("ada", "")
	succeed(t, err)
	s.hooks = openLookup(t, f, webhook.Config{Transport: s, GonePause: time.Hour})
	wrapped := relay.Wrap(s.hooks, func(ctx context.Context, ms []relay.Message, next relay.Publisher) []error {
		return next.Publish(ctx, ms)
	})
	r, err := relay.New(box, wrapped, relay.Config{MaxAttempts: 1, Observer: s})
	succeed(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return s
}

func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests[r.URL.Host+r.URL.Path]++
	status := http.StatusOK
	_, _ = fmt.Sscanf(r.URL.Path, "/%d", &status)
	answer := &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {"86400"}}, Body: http.NoBody}
	return answer, nil
}

func (s *service) Observe(e relay.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch e := e.(type) {
	case relay.Died:
		s.t.Errorf("a message has lost its attempt: %v", e.Err)
	case relay.Failed:
		secretFree(s.t, e.Err)
	case relay.BreakerOpened:
		s.open[e.Destination] = true
	case relay.BreakerClosed:
		s.open[e.Destination] = false
	}
}

// send enqueues n messages for each topic, and lets a minute pass.
func (s *service) send(n int, topics ...string) {
	s.t.Helper()
	time.Sleep(5 * time.Second) // the relay learns the controls
	for _, topic := range topics {
		for range n {
			_, err := s.box.Enqueue(s.t.Context(), new(sql.Tx), outbox.Message{Topic: topic, Type: "t", Key: uuid.NewString()})
			succeed(s.t, err)
		}
	}
	time.Sleep(55 * time.Second)
}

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

func TestFailingLookupDelaysOnlyItsTopic(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		s := startService(t, func(ctx context.Context, topic string) (webhook.Endpoint, error) {
			switch {
			case repaired.Load():
			case topic == "a.test/fails":
				return webhook.Endpoint{}, errLookup
			case topic == "a.test/hangs":
				<-ctx.Done()
				return webhook.Endpoint{}, ctx.Err()
			case topic == "a.test/late":
				time.Sleep(time.Minute) // it outlasts its call
			}
			return byName(ctx, topic)
		})
		s.send(1, "a.test/late")
		s.send(250, "a.test/fails", "a.test/hangs", "a.test/works")
		s.want("a.test/works", 250)
		repaired.Store(true)
		time.Sleep(2 * time.Minute)
		s.want("a.test/fails", 250)
		s.want("a.test/hangs", 250)
		s.want("a.test/late", 1)
	})
}

func TestLookupObeysTheControlsOfItsHost(t *testing.T) {
	for _, outage := range []time.Duration{0, 10 * time.Second} {
		bubble.Test(t, func(t *testing.T) {
			s := startService(t, failingBetween(0, outage))
			succeed(t, s.operator.Pause(t.Context(), outbox.Scope{Destination: "paused.test"}, 2*time.Minute))
			succeed(t, s.operator.Pace(t.Context(), outbox.Scope{Destination: "paced.test"}, 1))
			s.send(100, "paused.test/", "paced.test/", "free.test/")
			s.want("paused.test/", 0)
			s.want("free.test/", 100)
			if n := s.count("paced.test/"); n > 60 {
				t.Errorf("%d requests in a minute, want at most one a second", n)
			}
			time.Sleep(3 * time.Minute)
			s.want("paused.test/", 100)
			s.want("paced.test/", 100)
		})
	}
}

func TestTopicMovesToAPausedHost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var address atomic.Value
		address.Store("free.test/")
		s := startService(t, func(ctx context.Context, _ string) (webhook.Endpoint, error) {
			return byName(ctx, address.Load().(string))
		})
		succeed(t, s.operator.Pause(t.Context(), outbox.Scope{Destination: "paused.test", Type: "t"}, 150*time.Second))
		s.send(5, "acme")
		address.Store("paused.test/")
		s.send(5, "acme")
		s.want("paused.test/", 0)
		time.Sleep(time.Minute)
		s.want("paused.test/", 5)
	})
}

func TestOldURLDelaysANewOneForAnHourAtMost(t *testing.T) {
	for _, old := range []string{"old.test/429", "old.test/503"} {
		bubble.Test(t, func(t *testing.T) {
			var address atomic.Value
			address.Store(old)
			s := startService(t, func(ctx context.Context, _ string) (webhook.Endpoint, error) {
				return byName(ctx, address.Load().(string))
			})
			s.send(1, "acme")
			time.Sleep(55 * time.Minute)
			address.Store("new.test/")
			s.send(1, "acme")
			time.Sleep(10 * time.Minute)
			s.want(old, 1)
			s.want("new.test/", 2)
		})
	}
}

// An overtaken permit lets another call finish while it asks for the destination.
type overtaken struct {
	passthrough.Permit
	other func()
}

func (o overtaken) Locate() bool { o.other(); return true }

func TestOvertakenLookupIsRecalled(t *testing.T) {
	address := "old.test"
	p := openLookup(t, func(ctx context.Context, _ string) (webhook.Endpoint, error) { return byName(ctx, address) },
		webhook.Config{Transport: &service{requests: map[string]int{}}})
	permit := overtaken{passthrough.PermitOf(t.Context()), func() {
		address = "new.test"
		succeed(t, publishOne(t, p))
	}}
	if err := p.Publish(passthrough.WithPermit(t.Context(), permit), messages(1))[0]; !errors.Is(err, passthrough.ErrRecalled) {
		t.Errorf("got %v, want a recall", err)
	}
}

func TestAnswersOutlastAFailingLookup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startService(t, failingBetween(time.Minute, 70*time.Second))
		refusing := []string{"a.test/429", "a.test/410", "b.test/503"}
		s.send(1, refusing...)
		s.send(3, append(refusing, "a.test/other", "b.test/other")...)
		for _, address := range refusing {
			s.want(address, 1)
		}
		s.want("a.test/other", 3)
		s.want("b.test/other", 0)
		s.wantBreaker("a.test", false)
		s.wantBreaker("b.test", true)
		s.hooks.Resume("a.test/410")
		time.Sleep(time.Minute)
		s.want("a.test/410", 2)
	})
}

func TestLookupResults(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		own := webhook.Verify(r.Header, body, 0, secretNew) == nil
		shared := webhook.Verify(r.Header, body, 0, secretOld) == nil
		switch {
		case r.URL.Path == "/gone":
			w.WriteHeader(http.StatusGone)
		case own == shared, own != (r.URL.Path == "/own"):
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	for name, c := range map[string]struct {
		url, secrets string
		err          error
		kind         string
		gone         bool
	}{
		"own secret":     {url: server.URL + "/own", secrets: secretNew},
		"default secret": {url: server.URL},
		"bad secret":     {url: server.URL, secrets: token, kind: relay.KindUnavailable},
		"failure":        {url: server.URL, err: errLookup, kind: relay.KindUnavailable},
		"no URL":         {kind: relay.KindPermanent},
		"bad URL":        {url: token, kind: relay.KindPermanent},
		"400":            {url: server.URL + "/own", kind: relay.KindPermanent},
		"410":            {url: server.URL + "/gone", kind: relay.KindPermanent, gone: true},
		"gone":           {err: fmt.Errorf("acme: %w", webhook.ErrGone), kind: relay.KindPermanent, gone: true},
	} {
		err := publishOne(t, openLookup(t, func(context.Context, string) (webhook.Endpoint, error) {
			return webhook.Endpoint{URL: c.url, Secrets: strings.Fields(c.secrets)}, c.err
		}, webhook.Config{Allow: loopback, Secrets: []string{secretOld}}))
		if relay.ErrorKind(err) != c.kind || errors.Is(err, webhook.ErrGone) != c.gone || strings.Contains(fmt.Sprint(err), token) {
			t.Errorf("%s: got %v, want kind %q, gone = %v, and no secret", name, err, c.kind, c.gone)
		}
	}
}

func TestLookupPassesTheGuard(t *testing.T) {
	server := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("a private address got a request") })
	err := publishTo(t, openLookup(t, byName, webhook.Config{}), server.Listener.Addr().String())[0]
	if !strings.Contains(fmt.Sprint(err), "not on the public internet") {
		t.Errorf("got %v, want the address refused", err)
	}
}
