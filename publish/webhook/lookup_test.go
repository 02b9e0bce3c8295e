package webhook_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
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

func TestControlsHoldAfterAFailedLookup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) { obeysItsHostsControls(t, startService(t, failingBetween(0, 10*time.Second))) })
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
		webhook.Config{Transport: roundTrip(byPath)})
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
