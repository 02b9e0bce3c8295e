package integration_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/shop"
)

// The shop works within a role's limits, and reports no outage.
func testLimits(t *testing.T, s *site, boxes []*outbox.Outbox) {
	var version int
	if !s.isPostgres() || s.admin.QueryRowContext(t.Context(), "SHOW server_version_num").Scan(&version) != nil || version < 140000 {
		t.Skip("it needs idle_session_timeout")
	}
	for _, connections := range []int{1, 20} {
		role := fmt.Sprint(s.stem, connections)
		s.exec(s.admin, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD 'x' CONNECTION LIMIT %d IN ROLE pg_read_all_data, pg_write_all_data", role, connections))
		if connections > 1 {
			s.exec(s.admin, "ALTER ROLE "+role+" SET idle_session_timeout = '200ms'")
		}
		e := s.entry("t", "*")
		e.DB, e.Relay.PollMin, e.Relay.PollMax = s.keep(postgres.Open(dsns.WithUser(s.dsn, role, "x"))), time.Second, time.Second
		sh, stop := s.run(shop.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{
			ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
				if connections > 1 && a.Key == slog.MessageKey && a.Value.String() == "database does not answer, will be tried again" {
					t.Error("the shop reports an outage")
				}
				return a
			},
		}))}, e)
		s.serves(sh, "t/a", "t/b", "t/c")
		for _, o := range boxes {
			s.arrival(s.send(o, 0))
		}
		stop()
		s.must(e.DB.Close())
		s.exec(s.admin, "DROP ROLE "+role)
	}
}
