//go:build unix

package upgrade

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/relay"
)

// testTenants lets the current relay shelve a noisy tenant's backlog. A release's pause
// must take another shelf, and its relay must deliver the backlog.
func testTenants(t *testing.T, command string) {
	onEach(t, func(t *testing.T, e engine, server string) {
		const n = 600
		db, dsn := e.database(t, server)
		current, err := outbox.New(db, e.dialect, outbox.Config{})
		must(t, err)
		s := &site{current, t, e, dsn}
		s.must(s.Migrate(t.Context()))
		s.shelveImport(n)

		released := program{command, dsn}
		released.run(t, "", "pause", "--topic", "other")
		var delivered atomic.Int64
		endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { delivered.Add(1) }))
		defer endpoint.Close()
		defer released.relay(t, endpoint.URL)()
		await.True(t, "the backlog", func() bool { return delivered.Load() >= n })
	})
}

// shelveImport enqueues n messages of one tenant, and runs a relay that publishes none until most are shelved.
func (s *site) shelveImport(n int) {
	s.t.Helper()
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	messages := make([]outbox.Message, n)
	for i := range messages {
		messages[i] = message(fmt.Sprint("key", i), 0)
		messages[i].Topic = "noisy"
	}
	s.ok(s.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := s.Enqueue(ctx, tx, messages...)
		return err
	}))
	hangs := relay.PublisherFunc(func(ctx context.Context, _ []relay.Message) []error {
		<-ctx.Done()
		return []error{ctx.Err()}
	})
	r, err := relay.New(s.Outbox, hangs, relay.Config{Tenant: "topic", PublishSize: 1, PublishConcurrency: 1, PublishTimeout: time.Hour, Grace: time.Millisecond})
	s.ok(err)
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx) }()
	await.True(s.t, "shelved messages", func() bool {
		stats, _ := s.Stats(ctx)
		return stats.Shelved > int64(n/2)
	})
	stop()
	s.ok(<-ended)
}
