package integration_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestOpenTrimsAndBounds(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		db := f.Open("\ufeff " + f.DSN + "\r\n")
		f.OK(db.PingContext(t.Context()))
		f.Is("connections", db.Stats().MaxOpenConnections, 20)
	})
}

// TestConnectNamesTheCause connects to a server without TLS.
func TestConnectNamesTheCause(t *testing.T) {
	f := &fixture{storetest.Fixture{TB: t, Engine: engine}}
	u, err := url.Parse(pgcluster.Primary(t))
	f.OK(err)
	u.User = url.UserPassword("postgres", "wrong")
	err = f.Open(with(u.String(), "sslmode", "prefer")).PingContext(t.Context())
	f.Says(err, "password authentication failed")
	if strings.Contains(err.Error(), "tls") || strings.Contains(err.Error(), "\n") {
		t.Errorf("the error says more than its cause: %v", err)
	}
	f.Says(f.Open(with(u.String(), "sslmode", "require")).PingContext(t.Context()), "refused TLS")
}
