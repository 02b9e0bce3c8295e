package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

func get(t *testing.T, url string) (status int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(b)
}

// awaitStatus polls url until it returns the wanted status.
func awaitStatus(t *testing.T, url string, want int) {
	t.Helper()
	await.NoError(t, fmt.Sprint("status ", want, " from ", url), func(context.Context) error {
		if status, body := get(t, url); status != want {
			return fmt.Errorf("got %d: %s", status, body)
		}
		return nil
	})
}

// metricsOf returns a function that scrapes a relay.
func metricsOf(t *testing.T, base string) func() string {
	return func() string { _, body := get(t, base+"/metrics"); return body }
}

// serving runs a relay that discards messages and serves HTTP, and returns its URL.
func serving(t *testing.T, s *cmdtest.Shell, args ...string) (base string, log *cmdtest.Buffer, stop func()) {
	t.Helper()
	if !slices.Contains(args, "--config") {
		args = append(args, "--publish", "discard:")
	}
	p := s.Go(append([]string{"relay"}, args...)...)
	p.Logs("address=")
	stop = sync.OnceFunc(func() {
		if r := p.Stop(); r.Code != exitOK {
			t.Errorf("the relay ended with %v", r)
		}
	})
	t.Cleanup(stop)
	return "http://127.0.0.1:" + regexp.MustCompile(`address=\S*:(\d+)`).FindStringSubmatch(p.Err.String())[1], &p.Err, stop
}

func TestRelayHTTP(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "key-of-ann")
	s.Env["OUTBOX_HTTP"] = "127.0.0.1:0"
	base, _, stop := serving(t, s, "--metric-topics", "orders")
	awaitStatus(t, base+"/readyz", http.StatusOK)
	awaitStatus(t, base+"/healthz", http.StatusOK)
	awaitText(t, `outbox_relay_messages_total{outcome="published"} 3`, metricsOf(t, base))
	_, metrics := get(t, base+"/metrics")
	for _, want := range []string{
		`messaging_client_sent_messages_total{messaging_destination_name="orders",messaging_operation_name="send",messaging_system="discard"} 3`,
		`outbox_messages{state="dead"} 0`, "go_goroutines ", "go_gc_gogc_percent 400", `go_sql_open_connections{db_name="outbox"}`, `service_name="outbox"`,
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("/metrics lacks %q:\n%s", want, metrics)
		}
	}
	for _, secret := range []string{"key-of-ann", "hunter2"} {
		if strings.Contains(metrics, secret) {
			t.Errorf("/metrics shows %q", secret)
		}
	}
	if status, page := get(t, base+"/"); status != http.StatusOK || !strings.Contains(page, "<html") {
		t.Errorf("/ answers %d: %s", status, page)
	}
	stop()
	if conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(base, "http://")); err == nil {
		conn.Close()
		t.Error("the address is still served")
	}
}

// The operator's page is not exposed to the network.
func TestRelayHTTPOnAllAddresses(t *testing.T) {
	for token, want := range map[string]int{"": http.StatusNotFound, "0123456789abcdef0123456789abcdef": http.StatusUnauthorized} {
		s := cmdtest.Migrated(t)
		s.Env["OUTBOX_UI_TOKEN"] = token
		base, _, _ := serving(t, s, "--http", "0.0.0.0:0")
		if status, page := get(t, base+"/"); status != want {
			t.Errorf("with the token %q / answers %d, not %d: %s", token, status, want, page)
		}
		if status, _ := get(t, base+"/metrics"); status != http.StatusOK {
			t.Errorf("with the token %q /metrics answers %d", token, status)
		}
	}
}

func TestHTTPAddressCannotBeServed(t *testing.T) {
	s := cmdtest.Migrated(t)
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s.Fails(exitFailed, "", []string{"relay", "--publish", "discard:", "--http", l.Addr().String()}, "http: ", "choose another address")
	s.Fails(exitUsage, "", []string{"relay", "--publish", "discard:", "--http", "9464"}, "write host:port")
}

// testSite returns the site of a single relay on ob. The relay does not run, so the test feeds
// the observer.
func testSite(ctx context.Context, t *testing.T, ob *outbox.Outbox) (*site, relay.Observer) {
	t.Helper()
	f := &single{host: &host{relayRun: &relayRun{topics: "orders"}}, o: &opened{Outbox: ob}}
	s, err := newSite(ctx, f, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return s, f.observer
}

// ask calls a site's handler without a listener.
func ask(t *testing.T, s *site, path string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	s.Handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	return w.Code, strings.TrimSpace(w.Body.String())
}

func TestReady(t *testing.T) { bubble.Test(t, testReady) }

func testReady(t *testing.T) {
	ob := outboxtest.New(t, outbox.Config{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s, observer := testSite(ctx, t, ob)
	want := func(status int, text string) {
		t.Helper()
		if code, body := ask(t, s, "/readyz"); code != status || body != text {
			t.Errorf("/readyz is %d %q, want %d %q", code, body, status, text)
		}
	}
	want(503, "the relay has not polled yet")
	observer.Observe(relay.Polled{})
	want(200, "ok")
	if _, err := ob.DB().ExecContext(t.Context(), "DROP TABLE outbox_meta"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(checkEvery - time.Nanosecond)
	want(200, "ok") // the database is not asked again so soon
	time.Sleep(time.Nanosecond)
	want(503, "the database lacks something: see `outbox status`")
	stop()
	want(503, "the relay is stopping")
	if code, _ := ask(t, s, "/healthz"); code != 200 {
		t.Errorf("/healthz is %d while the relay stops", code)
	}
}

// The response does not reveal the driver's error.
func TestReadyHidesTheError(t *testing.T) {
	c := &checks{check: func(context.Context) error { return errors.New("dial tcp 10.1.2.3: user ann") }}
	if got := c.database(t.Context()); got != "the database does not answer" {
		t.Errorf("got %q", got)
	}
}

var usualPatience = patienceOf(new(relayRun))

// The pulse distinguishes a live relay from a stuck one.
func TestPulse(t *testing.T) {
	type events = []relay.Event // nil is a long silence
	for name, test := range map[string]struct {
		events        events
		alone, inShop bool // it is stuck
	}{
		"no poll":          {events{nil}, true, false},
		"idle":             {events{nil, relay.Polled{}}, false, false},
		"database away":    {events{relay.Claimed{}, nil, relay.Erred{Op: "poll"}}, false, false},
		"only purges":      {events{nil, relay.Purged{}, relay.Erred{Op: "purge"}}, true, false},
		"a silent lane":    {events{relay.Claimed{}, nil, relay.Polled{}}, false, false},
		"only calls":       {events{relay.Claimed{}, nil, relay.Attempted{}}, true, true},
		"a long pause":     {events{relay.Claimed{}, relay.BreakerOpened{Wait: time.Hour}, nil}, true, true},
		"lanes given back": {events{relay.Claimed{}, relay.Claimed{Lane: 1}, relay.Released{}, relay.LeaseLost{Lane: 1}, nil}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newPulse(usualPatience, nil)
				for _, e := range test.events {
					if e == nil {
						time.Sleep(p.quiet)
					}
					p.Observe(e)
				}
				time.Sleep(p.quiet / 2)
				if alone, inShop := p.stuck(false), p.stuck(true); (alone != "") != test.alone || (inShop != "") != test.inShop {
					t.Errorf("stuck: %q, and in a shop %q", alone, inShop)
				}
			})
		})
	}
}

// Repeated failures make the relay unready, even though it polls.
func TestPulseFailure(t *testing.T) {
	denied, waiting := errors.New("permission denied"), errors.New("lock timeout")
	type events = []relay.Event // 20 s apart
	claim, settle := relay.Erred{Op: "claim", Err: denied}, relay.SettleRetried{Lane: 1, Err: denied}
	surface, waits := relay.Erred{Op: "surface", Err: denied}, relay.Erred{Op: "surface", Err: waiting}
	for name, test := range map[string]struct {
		events events
		want   string
	}{
		"none":             {events{relay.Polled{}, relay.Polled{}, relay.Polled{}}, ""},
		"claims":           {events{claim, relay.Polled{}, claim, relay.Polled{}, claim}, "failed to claim for"},
		"settles":          {events{settle, settle, relay.Polled{}, settle}, "failed to settle for"},
		"reads":            {events{relay.Erred{Op: "read ready"}, relay.Claimed{}, relay.Erred{Op: "read ready"}}, "failed to read ready for"},
		"not for long":     {events{claim, relay.Polled{}}, ""},
		"a lane is had":    {events{claim, claim, relay.Claimed{}, claim}, ""},
		"settled again":    {events{settle, settle, relay.Settled{Lane: 2}, settle}, ""},
		"others' business": {events{waits, waits, waits}, ""},
		"surfacing":        {events{surface, relay.Claimed{}, surface, waits}, "failed to surface for"},
		"surfaced again":   {events{surface, surface, relay.Surfaced{}, surface}, ""},
		"purges":           {events{relay.Erred{Op: "purge", Err: denied}, relay.Erred{Op: "purge", Err: denied}, relay.Polled{}}, ""},
		"long ago":         {events{claim, claim, claim, nil, nil, nil, nil, nil, nil, nil}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newPulse(usualPatience, func(err error) bool { return errors.Is(err, waiting) })
				for _, e := range test.events {
					if e != nil {
						p.Observe(e)
					}
					time.Sleep(20 * time.Second)
				}
				if got := p.failure(); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
					t.Errorf("failure: %q, want %q", got, test.want)
				}
			})
		})
	}
}

// Failures that each take a long lease still form one streak.
func TestPulseFailsSlowly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const lease = 5 * time.Minute
		p := newPulse(patience{between: failsEvery + lease}, nil)
		for range 3 {
			p.Observe(relay.Erred{Op: "read ready"})
			time.Sleep(lease)
		}
		if got := p.failure(); !strings.Contains(got, "failed to read ready for 15m") {
			t.Errorf("failure: %q", got)
		}
	})
}

// pipes is a listener of connections in memory.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }

// A missing body does not hold the connection, and the body's deadline does not end an action.
func TestWithBody(t *testing.T) {
	for name, test := range map[string]struct{ sent, want string }{
		"none":      {"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n", " 200 "},
		"missing":   {"GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\n", " 400 "},
		"cut short": {"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nwhy", " 400 "},
		"chunked":   {"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nwhy\r\n", " 400 "},
		"too large": {"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 99999\r\n\r\n" + strings.Repeat("x", maxBody+1), " 400 "},
		"whole":     {"POST / HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 3\r\n\r\nwhy", " 200 "},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server := &http.Server{ReadHeaderTimeout: time.Second, Handler: withBody(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					time.Sleep(10 * bodyTimeout) // an action
					if body, err := io.ReadAll(r.Body); err != nil || string(body) != "why" && r.Method == http.MethodPost || r.Context().Err() != nil {
						w.WriteHeader(http.StatusTeapot)
					}
				}))}
				listener := make(pipes)
				go func() { _ = server.Serve(listener) }()
				client, conn := net.Pipe()
				defer client.Close()
				listener <- conn
				close(listener)
				go func() { _, _ = io.WriteString(client, test.sent) }()
				answer, err := io.ReadAll(client)
				if line, _, _ := strings.Cut(string(answer), "\n"); err != nil || !strings.Contains(line, test.want) {
					t.Errorf("answered %q, %v", line, err)
				}
			})
		})
	}
}

func TestSystem(t *testing.T) {
	for url, want := range map[string]string{
		"stdout:": "stdout", "file:x": "file", "HTTPS://h": "webhook", "nats://h": "nats", "tls://h": "nats",
		"kafka://h": "kafka", "rediss://u:secret@h": "redis", "amqps://h": "rabbitmq",
	} {
		if got := system(url); got != want {
			t.Errorf("%s is %q, want %q", url, got, want)
		}
	}
}
