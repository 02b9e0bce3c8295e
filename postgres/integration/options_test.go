package integration_test

import (
	"context"
	"database/sql"
	"net/url"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// every lists pgx's query modes.
var every = []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"}

// TestModes runs every operation in every mode of pgx.
func TestModes(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, mode := range every {
			t.Run(mode, func(t *testing.T) {
				g := unmigrated(t, with(f.DSN, "default_query_exec_mode", mode))
				g.Migrate()
				g.everything()
			})
		}
	})
}

func TestUsualDefaultNeedsNoTransaction(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Inspect()
		db := &countingDB{DB: f.DB}
		_, err := f.Store.Poll(t.Context(), db, "me", 1)
		f.OK(err)
		f.Is("transactions", db.begun, 0)
	})
}

type countingDB struct {
	*sql.DB
	begun int
}

func (db *countingDB) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	db.begun++
	return db.DB.BeginTx(ctx, opts)
}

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
		t.Errorf("got %v, want one line that does not mention TLS", err)
	}
	f.Says(f.Open(with(u.String(), "sslmode", "require")).PingContext(t.Context()), "refused TLS")
}
