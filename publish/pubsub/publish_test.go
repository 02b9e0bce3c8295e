package pubsub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/relay"
)

const endpoint = "https://pubsub.test"

func newPublisher(t *testing.T, cfg Config) (*Publisher, *fake) {
	t.Helper()
	f := new(fake)
	p, err := New(f.client(), endpoint, "shop", cfg)
	must(t, err)
	return p, f
}

func msg(topic, key, payload string) relay.Message {
	return relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: topic, Key: key, Type: "placed", Payload: []byte(payload)}}
}

func publish(t *testing.T, p *Publisher, ms ...relay.Message) []error {
	return p.Publish(t.Context(), ms)
}

func class(err error) string {
	switch {
	case err == nil:
		return "accepted"
	case relay.IsBackpressure(err):
		return "backpressure"
	}
	return relay.ErrorKind(err)
}

// sent describes the requests that have published, in their order.
func (f *fake) sent() (all []string) {
	for _, r := range f.requests("publish") {
		text := []byte(r.name + " " + r.Messages[0].OrderingKey + ":")
		for _, m := range r.Messages {
			text = append(text, m.Data...)
		}
		all = append(all, string(text))
	}
	return all
}

func TestNewRefuses(t *testing.T) {
	for _, c := range []struct{ endpoint, project, want string }{
		{"https://pubsub.googleapis.com", "shop", "same region's endpoint"},
		{"https://PubSub.mtls.googleapis.com.:443/", "shop", "same region's endpoint"},
		{"pubsub.test", "shop", "a scheme and a host"},
		{"https://u:hunter2@pubsub.test", "shop", "a scheme and a host"},
		{endpoint + "/v1", "shop", "a scheme and a host"},
		{endpoint + "?key=hunter2", "shop", "a scheme and a host"},
		{endpoint, "", "give its id"},
		{endpoint, "..", "give its id"},
		{endpoint, "shop/topics/hunter2?", "give its id"},
	} {
		if _, err := New(new(fake).client(), c.endpoint, c.project, Config{}); !says(err, c.want) || says(err, "hunter2") {
			t.Errorf("%s, project %q: got %v, want %q and no secret", c.endpoint, c.project, err, c.want)
		}
	}
}

func TestAnswers(t *testing.T) {
	for _, c := range []struct {
		answer
		class, text string
	}{
		{answer{400, `{"error":{"status":"INVALID_ARGUMENT","message":"hunter2","details":[{},{"reason":"INVALID_JSON"}]}}`}, "permanent", "INVALID_JSON: check the message"},
		{answer{413, "hunter2"}, "permanent", "proxy's limit"},
		{refuse(404, "NOT_FOUND"), "backpressure", "project shop has no such topic"},
		{refuse(403, "PERMISSION_DENIED"), "backpressure", "roles/pubsub.publisher"},
		{refuse(429, "RESOURCE_EXHAUSTED"), "backpressure", "RESOURCE_EXHAUSTED: It is so"},
		{refuse(400, "FAILED_PRECONDITION"), "backpressure", "It is so"},
		{refuse(401, "UNAUTHENTICATED"), "unavailable", "UNAUTHENTICATED"},
		{refuse(500, "INTERNAL"), "unavailable", "INTERNAL"},
		{refuse(504, "DEADLINE_EXCEEDED"), "unavailable", "DEADLINE_EXCEEDED"},
		{answer{502, "<p>hunter2"}, "unavailable", "HTTP 502"},
		{answer{404, "<p>hunter2"}, "unavailable", "check the endpoint"},
		{answer{400, "<p>hunter2"}, "unavailable", "check the endpoint"},
		{answer{307, ""}, "unavailable", "HTTP 307"},
		{answer{200, "<p>hunter2"}, "unavailable", "check the endpoint"},
		{answer{200, "{}"}, "unavailable", "0 ids for 1 messages"},
	} {
		p, f := newPublisher(t, Config{})
		f.obey(on("publish", c.answer))
		if err := publish(t, p, msg("orders", "a", "1"))[0]; class(err) != c.class || !says(err, c.text) || !says(err, `"orders"`) || says(err, "hunter2") {
			t.Errorf("%v: got %s: %v, want %s with the topic and %q", c.answer, class(err), err, c.class, c.text)
		}
		if n := len(f.requests("publish")) + len(f.requests("redirected")); n != 1 {
			t.Errorf("%v: %d requests, want no retry and no redirect", c.answer, n)
		}
	}
}

func TestRequests(t *testing.T) {
	p, f := newPublisher(t, Config{Topic: func(topic string) string { return "shop." + topic }})
	empty, prefixed := msg("orders", "", "6"), msg("orders", "c", "7")
	empty.EmptyKey, prefixed.Prefix = true, "eu%2F"
	must(t, errors.Join(publish(t, p, msg("orders", "a", "1"), msg("orders", "", "2"), msg("orders", "b", "3"), msg("orders", "", "4"), msg("orders", "a", "5"), empty, prefixed)...))
	want := []string{
		"shop.eu%2Forders c:7", "shop.orders :24", "shop.orders a:15", "shop.orders b:3",
		"shop.orders sha256-e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855:6",
	}
	if got := slices.Sorted(slices.Values(f.sent())); !slices.Equal(got, want) {
		t.Errorf("the requests are %q, want %q", got, want)
	}
}

func TestKeyInSeveralTopics(t *testing.T) {
	p, f := newPublisher(t, Config{})
	ms := []relay.Message{msg("orders", "a", "1"), msg("orders", "a", "2"), msg("refunds", "a", "3"), msg("orders", "a", "4"), msg("stock", "a", "5"), msg("orders", "a", "6")}
	f.obey(func(r request) answer {
		if r.verb == "publish" && r.name == "stock" {
			return refuse(503, "UNAVAILABLE")
		}
		return answer{}
	})
	errs := publish(t, p, ms...)
	if want := []string{"orders a:12", "refunds a:3", "orders a:4", "stock a:5"}; !slices.Equal(f.sent(), want) || errors.Join(errs[:4]...) != nil || errs[4] == nil || errs[5] == nil {
		t.Errorf("the requests are %q and the results %v, want %q and the first four accepted", f.sent(), errs, want)
	}
}

func TestInvalidMessageFailsAlone(t *testing.T) {
	p, f := newPublisher(t, Config{})
	f.obey(func(r request) answer {
		if slices.ContainsFunc(r.Messages, func(m message) bool { return string(m.Data) == "bad" }) {
			return refuse(400, "INVALID_ARGUMENT")
		}
		return answer{}
	})
	var got []string
	for _, err := range publish(t, p, msg("orders", "", "1"), msg("orders", "", "bad"), msg("orders", "", "2"),
		msg("orders", "a", "3"), msg("orders", "a", "bad"), msg("orders", "a", "4"), msg("a/b", "b", "5"), msg("orders", "c", strings.Repeat("x", 7_500_000))) {
		got = append(got, class(err))
	}
	if want := strings.Fields("accepted permanent accepted accepted permanent refused permanent permanent"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSubscriptionsAreChecked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newPublisher(t, Config{MissingGrace: 45 * time.Second})
		none := on("list", answer{200, "{}"})
		for i, step := range []struct {
			after  time.Duration
			rule   func(request) answer
			class  string
			checks int
		}{
			{0, on("list", refuse(429, "RESOURCE_EXHAUSTED")), "unavailable", 1},
			{time.Second, none, "backpressure", 2},
			{0, nil, "backpressure", 2},
			{time.Second, nil, "accepted", 3},
			{59 * time.Second, none, "accepted", 3},
			{time.Second, on("list", refuse(429, "RESOURCE_EXHAUSTED")), "accepted", 4},
			{time.Minute, on("list", refuse(403, "PERMISSION_DENIED")), "accepted", 5},
			{0, on("publish", refuse(404, "NOT_FOUND")), "backpressure", 5},
			{0, none, "backpressure", 6},
			{45 * time.Second, on("list", refuse(404, "NOT_FOUND")), "permanent", 7},
		} {
			time.Sleep(step.after)
			f.obey(step.rule)
			for _, err := range publish(t, p, msg("orders", "a", "1"), msg("orders", "b", "2")) {
				if n := len(f.requests("list")); class(err) != step.class || n != step.checks {
					t.Fatalf("step %d: got %s (%v) after %d checks, want %s after %d", i, class(err), err, n, step.class, step.checks)
				}
			}
		}
	})
}

func TestProbe(t *testing.T) {
	for _, c := range []struct {
		endpoint string
		answer
		want string
	}{
		{"https://" + exampleHost, refuse(404, "NOT_FOUND"), "[] <nil>"},
		{"https://pubsub.europe-west1.rep.googleapis.com", answer{}, "[] <nil>"},
		{"https://" + exampleHost, refuse(403, "PERMISSION_DENIED"), "grant pubsub.topics.get on the project] <nil>"},
		{"https://" + exampleHost, refuse(401, "UNAUTHENTICATED"), "[] pubsub publisher: UNAUTHENTICATED"},
		{endpoint, answer{}, "names no region"},
	} {
		p, err := New((&fake{rule: on("list", c.answer)}).client(), c.endpoint, "shop", Config{})
		must(t, err)
		if found, err := p.Probe(t.Context()); !strings.Contains(fmt.Sprint(found.Warnings, err), c.want) {
			t.Errorf("%s, %v: got %+v and %v, want %q", c.endpoint, c.answer, found, err, c.want)
		}
	}
}

// A transport of package oauth2 ignores the context while it waits for a token.
func TestStuckTransport(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newPublisher(t, Config{})
		stuck := make(chan answer)
		defer close(stuck)
		f.obey(func(request) answer { return <-stuck })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Publish(ctx, []relay.Message{msg("orders", "a", "1")})[0]; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the timeout", err)
		}
	})
}

func TestManyKeysTakeFewRoundTrips(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newPublisher(t, Config{})
		f.obey(func(r request) answer { time.Sleep(time.Duration(len(r.Messages)) * time.Second); return answer{} })
		began := time.Now()
		must(t, errors.Join(publish(t, p, manyKeys(500)...)...))
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("500 keys took %v round trips, want 2", took.Seconds())
		}
	})
}

func manyKeys(n int) (ms []relay.Message) {
	for i := range n {
		ms = append(ms, msg("orders", fmt.Sprint(i), "1"))
	}
	return ms
}

func TestConnectionsAreKept(t *testing.T) {
	const keys, calls = 20, 10
	var opened atomic.Int64
	var together atomic.Pointer[sync.WaitGroup]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if all := together.Load(); r.Method == http.MethodPost {
			all.Done()
			all.Wait()
		}
		_, _ = w.Write([]byte(`{"subscriptions":["s"],"messageIds":["1"]}`))
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			opened.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	p, err := New(nil, server.URL, "shop", Config{})
	must(t, err)
	defer p.Close()
	for range calls {
		together.Store(new(sync.WaitGroup))
		together.Load().Add(keys)
		must(t, errors.Join(publish(t, p, manyKeys(keys)...)...))
	}
	if n := opened.Load(); n > 2*keys {
		t.Errorf("%d calls of %d requests opened %d connections", calls, keys, n)
	}
}

func TestFailingLookKeepsTheLastAnswer(t *testing.T) {
	for _, takes := range []time.Duration{0, time.Hour} {
		bubble.Test(t, func(t *testing.T) {
			defer time.Sleep(2 * time.Hour) // for the requests that were given up
			var log strings.Builder
			p, f := newPublisher(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			failing := func(r request) answer {
				if r.verb != "list" {
					return answer{}
				}
				time.Sleep(takes)
				return refuse(503, "UNAVAILABLE")
			}
			f.obey(failing)
			publish(t, p, msg("orders", "a", "1"))
			for i, step := range []struct {
				rule  func(request) answer
				class string
			}{
				{failing, "unavailable"}, // there is no answer yet
				{on("list", answer{200, "{}"}), "backpressure"},
				{failing, "unavailable"},
				{nil, "accepted"},
				{failing, "accepted"},
			} {
				time.Sleep(2 * time.Minute)
				f.obey(step.rule)
				if err := publish(t, p, msg("orders", "a", "1"))[0]; class(err) != step.class {
					t.Errorf("step %d with looks of %v: got %v, want %s", i, takes, err, step.class)
				}
			}
			if strings.Count(log.String(), "cannot see") != 1 {
				t.Errorf("the log is %q, want one warning", &log)
			}
		})
	}
}

func TestWrongProjectKillsNothing(t *testing.T) {
	for _, a := range []answer{refuse(404, "NOT_FOUND"), refuse(400, "INVALID_ARGUMENT")} {
		bubble.Test(t, func(t *testing.T) {
			p, f := newPublisher(t, Config{})
			f.obey(func(request) answer { return a })
			for range 100 {
				if err := publish(t, p, msg("orders", "a", "1"))[0]; !relay.IsUnavailable(err) {
					t.Fatalf("got %v, want an outage", err)
				}
				time.Sleep(time.Minute)
			}
			f.obey(nil)
			must(t, publish(t, p, msg("orders", "a", "1"))[0])
		})
	}
}

func TestQuotaIsMarked(t *testing.T) {
	p, f := newPublisher(t, Config{})
	f.obey(on("publish", refuse(429, "RESOURCE_EXHAUSTED")))
	if err := publish(t, p, msg("orders", "a", "1"))[0]; !passthrough.IsOverQuota(err) {
		t.Errorf("got %v without the mark", err)
	}
}

func TestLateMessageIsRecalled(t *testing.T) {
	p, _ := newPublisher(t, Config{})
	suite.Recalls(t, p, "orders")
}
