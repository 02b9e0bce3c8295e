package citus_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestGrants(t *testing.T) {
	f := distributed(t, citus.Start(t, 1).Coordinator.DSN)
	as := make(map[string]*storetest.Fixture)
	for _, role := range []string{"producer", "relay", "operator", "consumer"} {
		f.Exec("CREATE ROLE outbox_" + role + " LOGIN")
		as[role] = new(*f)
		as[role].DB = f.Open(dsns.With(f.DSN, "user", "outbox_"+role))
	}
	f.Script(sqlstore.Statements(f.Store.(dialect.Granter).Grants(), func(text string) string { return text })...)
	producer, relay, operator := as["producer"], as["relay"], as["operator"]
	for _, user := range []*storetest.Fixture{producer, relay, operator} {
		f.Is("findings", user.Findings(false), "[]")
	}

	producer.Insert(storetest.Message("published", ""), storetest.Message("dead", ""))
	lease := relay.Claim(1, "relay")
	rows, err := f.Store.Ready(t.Context(), relay.DB, 1, 0, dialect.Limit{Rows: 10})
	f.OK(err)
	f.Is("rows", len(rows), 2)
	relay.Settle(lease, dialect.Settlement{Published: f.Refs("published"), Archive: true})
	relay.Park(lease, true, "dead")
	f.Is("discarded", operator.Discard(dialect.Filter{All: true}, 10), 1)
	n, _, err := f.Store.Replay(t.Context(), operator.DB, dialect.Filter{Topic: "published"}, nil, 10)
	f.OK(err)
	f.Is("replayed", n, 1)
	operator.Audit()

	f.Exec("REVOKE USAGE ON SEQUENCE {schema}.outbox_done_pos_seq FROM outbox_relay")
	f.Says(relay.Inspect().Problems, "outbox migrate", "GRANT USAGE", "outbox_done_pos_seq")
}
