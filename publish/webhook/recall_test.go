package webhook_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// A lapsing permit ends while its request waits for a connection.
type lapsing struct{}

func (lapsing) Valid(time.Time) bool { return true }
func (lapsing) Use(time.Time) bool   { return false }

func TestRecallOverHTTP2SendsNothingAndKeepsTheConnection(t *testing.T) {
	const recalls = 50
	clients := make(chan string, recalls+2)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		clients <- r.RemoteAddr
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	p, err := webhook.New(server.URL, webhook.Config{Transport: server.Client().Transport})
	succeed(t, err)
	defer p.Close()

	messages := []relay.Message{suite.Message("orders", "a")}
	succeed(t, p.Publish(t.Context(), messages)[0])
	for range recalls { // a request might slip through only at times
		err := p.Publish(passthrough.WithPermit(t.Context(), lapsing{}), messages)[0]
		if !errors.Is(err, passthrough.ErrRecalled) {
			t.Fatalf("got %v, want a recall", err)
		}
	}
	succeed(t, p.Publish(t.Context(), messages)[0])

	if len(clients) != 2 {
		t.Fatalf("the host got %d requests, want the 2 that were not recalled", len(clients))
	}
	first := <-clients
	last := <-clients
	if first != last {
		t.Errorf("the requests came from %s and %s, want one connection", first, last)
	}
}
