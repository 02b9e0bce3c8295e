package serve

import (
	"context"
	"crypto/rand"
	"database/sql"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// testSite returns the site of a single relay on ob. The relay does not run yet.
func testSite(ctx context.Context, t *testing.T, ob *outbox.Outbox) (*site, *single) {
	t.Helper()
	f := &single{host: &host{Flags: &relayflags.Flags{Topics: "orders"}}, o: &database.Opened{Outbox: ob}}
	f.site = siteOf(ctx, t, f)
	return f.site, f
}

func siteOf(ctx context.Context, t *testing.T, f fleet) *site {
	t.Helper()
	s, err := newSite(ctx, slog.New(slog.DiscardHandler))
	if err == nil {
		err = s.attach(ctx, f, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return s
}

// runSingle runs the relay of a [testSite] until ctx ends.
func runSingle(ctx context.Context, t *testing.T, f *single) {
	t.Helper()
	f.p = &cli.Process{Getenv: func(string) string { return "set" }} // so that the garbage collector stays as it is
	f.logger = f.site.log
	f.Given = new(flag.FlagSet)
	f.publisher = new(outboxtest.Publisher)
	runFleet(ctx, t, f)
}

func runFleet(ctx context.Context, t *testing.T, f fleet) {
	t.Helper()
	ended := make(chan error)
	go func() { ended <- f.run(ctx) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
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
	s, f := testSite(ctx, t, ob)
	want := func(status int, text string) {
		t.Helper()
		if code, body := ask(t, s, "/readyz"); code != status || body != text {
			t.Errorf("/readyz is %d %q, want %d %q", code, body, status, text)
		}
	}
	want(503, "the relay has not polled yet")
	runSingle(ctx, t, f)
	time.Sleep(time.Second)
	want(200, "ok")
	if _, err := ob.DB().ExecContext(t.Context(), "DROP TABLE outbox_meta"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(readiness.CheckEvery - time.Nanosecond)
	want(200, "ok") // the previous result is still cached
	time.Sleep(time.Nanosecond)
	want(503, "the database lacks something: see `outbox status`")
	stop()
	want(503, "the relay is stopping")
	if code, _ := ask(t, s, "/healthz"); code != 200 {
		t.Errorf("/healthz is %d while the relay stops, want 200", code)
	}
}

// Checks in the background find a problem, and the next probe finds its repair.
func TestReadyFollowsAProblem(t *testing.T) {
	for name, start := range map[string]func(*testing.T, *outbox.Outbox) *site{
		"relay": func(t *testing.T, ob *outbox.Outbox) *site {
			s, f := testSite(t.Context(), t, ob)
			runSingle(t.Context(), t, f)
			return s
		},
		"receive": runReceiving,
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ob := outboxtest.New(t, outbox.Config{})
				s := start(t, ob)
				time.Sleep(time.Second)
				for _, step := range []struct {
					change string
					wait   time.Duration
					want   string
				}{
					{"UPDATE outbox_meta SET version = version + 100", 40 * time.Second, "the database lacks something: see `outbox status`"},
					{"UPDATE outbox_meta SET version = version - 100", time.Second, "ok"},
				} {
					if _, err := ob.DB().ExecContext(t.Context(), step.change); err != nil {
						t.Fatal(err)
					}
					time.Sleep(step.wait)
					if _, body := ask(t, s, "/readyz"); body != step.want {
						t.Errorf("after %s, /readyz says %q, want %q", step.change, body, step.want)
					}
				}
			})
		})
	}
}

// idleSource is connected, and has no messages.
type idleSource struct{}

func (idleSource) String() string { return "idle" }

func (idleSource) Receive(ctx context.Context, sink receive.Sink) error {
	sink.Waiting(0)
	<-ctx.Done()
	return ctx.Err()
}

// runReceiving runs the fleet of outbox receive until the test ends, and returns its site.
func runReceiving(t *testing.T, ob *outbox.Outbox) *site {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	r, err := receive.New(ob, receive.Config{Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	f := &receiving{
		host: &host{Flags: new(relayflags.Flags), logger: log}, o: &database.Opened{Outbox: ob},
		source: &broker.Source{Source: idleSource{}}, receiver: r,
	}
	s := siteOf(t.Context(), t, f)
	runFleet(t.Context(), t, f)
	return s
}

// The pulse distinguishes a live relay from a stuck one.
func TestPulse(t *testing.T) {
	type events = []relay.Event // nil is a long silence
	for name, test := range map[string]struct {
		events        events
		alone, inShop bool // whether the relay counts as stuck when it runs alone, and in a shop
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
				p := newPulse(relay.Config{})
				for _, e := range test.events {
					if e == nil {
						time.Sleep(p.quiet)
					}
					p.Observe(e)
				}
				time.Sleep(p.quiet / 2)
				if alone, inShop := p.stuck(false), p.stuck(true); (alone != "") != test.alone || (inShop != "") != test.inShop {
					t.Errorf("stuck returned %q alone and %q in a shop, want a reason: %t and %t", alone, inShop, test.alone, test.inShop)
				}
			})
		})
	}
}

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

func TestServersTimeoutIsNoOutage(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		ctx, cfg := t.Context(), outbox.Config{Schema: "s" + strings.ToLower(rand.Text()[:10])}
		open := func(option string) *outbox.Outbox {
			d, db, err := database.Reopen(server.DSN + option)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = db.Close() })
			o, err := outbox.New(db, d, cfg)
			if err != nil {
				t.Fatal(err)
			}
			return o
		}
		owner := open("")
		if _, err := owner.Migrate(ctx); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = owner.DB().ExecContext(context.Background(), "DROP SCHEMA "+cfg.Schema+" CASCADE") })
		err := owner.InTx(ctx, nil, func(_ context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "LOCK "+cfg.Schema+".outbox_meta")
			for _, limit := range []string{"lock_timeout", "statement_timeout"} {
				o := open(map[bool]string{true: "&", false: "?"}[strings.Contains(server.DSN, "?")] + limit + "=200")
				if plain, probe := o.Check(ctx), readiness.CheckNow(ctx, o); plain == nil || probe != nil {
					t.Errorf("%s: the check says %v and the probe %v, want only the check to fail", limit, plain, probe)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
