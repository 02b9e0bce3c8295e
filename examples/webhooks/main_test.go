package main

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// direct calls a handler without a network, so that a test can run in virtual time.
type direct http.HandlerFunc

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	d(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openService returns a service with an endpoint for each topic, on a host of that name.
func openService(t *testing.T, topics ...string) *service {
	t.Helper()
	db, err := sqlite.Open(":memory:")
	succeed(t, err)
	t.Cleanup(func() { succeed(t, db.Close()) })
	s, err := newService(t.Context(), db)
	succeed(t, err)
	for _, topic := range topics {
		_, err := s.register(t.Context(), topic, "http://"+topic+".invalid")
		succeed(t, err)
	}
	return s
}

func isDisabled(t *testing.T, s *service, topic string) bool {
	t.Helper()
	_, err := s.lookup(t.Context(), topic)
	return errors.Is(err, webhook.ErrGone)
}

func TestExpiryDisablesNoEndpoint(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := openService(t, "healthy")
		succeed(t, s.box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := s.box.Enqueue(ctx, tx, outbox.Message{Topic: "healthy", Type: "order.placed", Deadline: time.Now().Add(-time.Hour)})
			return err
		}))
		succeed(t, s.drain(t.Context(), webhook.Config{Transport: direct(func(http.ResponseWriter, *http.Request) {
			t.Error("the message has not expired")
		})}))
		if isDisabled(t, s, "healthy") {
			t.Error("an endpoint that was never tried is disabled")
		}
	})
}

// network answers with the status for a host, or fails if that is 0.
type network func(host string) int

func (n network) RoundTrip(r *http.Request) (*http.Response, error) {
	status := n(r.URL.Host)
	if status == 0 {
		return nil, errors.New("no route to host")
	}
	return &http.Response{StatusCode: status, Body: http.NoBody}, nil
}

func TestOnlyAnEndpointThatKeepsFailingIsDisabled(t *testing.T) {
	for name, c := range map[string]struct {
		status, others int // the answers of the endpoint and of another; 0 is no connection
		goodHour       int // in which the endpoint answers 200
		noSecret       bool
		want           int // the hour in which it is disabled, or 0
	}{
		"a vanished host":    {others: 200, want: 72},
		"404":                {status: 404, others: 200, want: 72},
		"429":                {status: 429, others: 200, want: 72},
		"503":                {status: 503, others: 200, want: 72},
		"a success":          {status: 500, others: 200, goodHour: 10, want: 82},
		"our network":        {},
		"our proxy":          {status: 502, others: 502},
		"our missing secret": {status: 200, others: 200, noSecret: true},
		"our payload":        {status: 400, others: 200},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := openService(t, "acme", "other")
				_, err := s.db.ExecContext(t.Context(), "UPDATE endpoints SET secrets = '' WHERE topic = 'acme' AND ?", c.noSecret)
				succeed(t, err)
				var hour, got int
				hooks, err := webhook.NewLookup(s.lookup, webhook.Config{Transport: network(func(host string) int {
					switch {
					case host == "other.invalid":
						return c.others
					case hour == c.goodHour:
						return http.StatusOK
					}
					return c.status
				})})
				succeed(t, err)
				defer hooks.Close()
				messages := []relay.Message{{Topic: "other", Type: "order.placed"}, {Topic: "acme", Type: "order.placed"}}
				for hour = 1; hour <= 90 && got == 0; hour++ {
					s = &service{db: s.db, box: s.box} // a restart
					for range 2 {
						s.Observe(relay.Attempted{Messages: messages, Errors: hooks.Publish(t.Context(), messages)})
						s.Observe(relay.Expired{Message: messages[1]})
						s.disableDeparted(t.Context())
					}
					if isDisabled(t, s, "acme") {
						got = hour
					}
					time.Sleep(time.Hour)
				}
				if got != c.want {
					t.Errorf("the endpoint is disabled in hour %d, want %d (0 is never)", got, c.want)
				}
			})
		})
	}
}

func TestQuietCustomersPassTheOthers(t *testing.T) {
	level.Long(t, "sends over 6,000 webhooks")
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c := newCustomers()
		var out strings.Builder
		succeed(t, run(ctx, c, "http://customers.invalid", webhook.Config{Transport: direct(c.ServeHTTP)}, &out))
		t.Log(&out)
		const want = "orders: 197 quiet, 1 slow, 3000 imported\ndisabled: gone\n"
		if !strings.HasSuffix(out.String(), want) || c.imported > importedOrders/2 {
			t.Errorf("want the quiet customers done before half of the import, and:\n%s", want)
		}
	})
}

func TestDepartedCustomerLeavesNothing(t *testing.T) {
	level.Long(t, "waits for retries by the database's clock")
	for _, status := range []int{410, 404, 429, 500, 503} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			s := openService(t, gone, "healthy")
			succeed(t, s.giveUpAfter(ctx, time.Hour))
			if status != http.StatusGone {
				_, err := s.db.ExecContext(ctx, "UPDATE endpoints SET failed_hours = 71")
				succeed(t, err)
			}
			succeed(t, s.placeOrders(ctx, "healthy", 1))
			succeed(t, s.placeOrders(ctx, gone, 3))
			refuse := direct(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Host != "healthy.invalid" {
					w.WriteHeader(status)
				}
			})
			succeed(t, s.drain(ctx, webhook.Config{Transport: refuse}))
			if _, err := s.lookup(ctx, gone); !errors.Is(err, webhook.ErrGone) {
				t.Errorf("status %d: the lookup returns %v, want the endpoint disabled", status, err)
			}

			succeed(t, s.placeOrders(ctx, gone, 3))
			unused := direct(func(http.ResponseWriter, *http.Request) {
				t.Errorf("status %d: a disabled endpoint got a request", status)
			})
			succeed(t, s.drain(ctx, webhook.Config{Transport: unused}))
			waits, err := s.box.Waits(ctx) // the source of OutboxOldestMessage
			if err != nil || len(waits) > 0 {
				t.Errorf("status %d: got the waits %v and %v, want none", status, waits, err)
			}
		})
	}
}
