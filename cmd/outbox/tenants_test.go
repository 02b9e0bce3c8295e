package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// shelveImport runs a relay until it has shelved an import of 100 keys with two messages each. The first key's call never ends.
func shelveImport(t *testing.T, flags func(url string) []string) (*cmdtest.Shell, *cmdtest.Running) {
	t.Helper()
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(endpoint.Close)
	s := cmdtest.New(t)
	s.OK("", "migrate", "--lanes", "1")
	var lines strings.Builder
	for i := range 200 {
		fmt.Fprintf(&lines, `{"topic":"orders","type":"t","key":"k%d","headers":{"tenant":"acme"}}`+"\n", i/2)
	}
	s.OK(lines.String(), "enqueue")
	r := s.Go(flags(endpoint.URL + "#allow=127.0.0.1")...)
	r.Await("the import to be shelved", func() bool { return s.Status("ready") == 2 && s.Status("shelved") > 0 })
	return s, r
}

func TestShopFileNamesTenants(t *testing.T) {
	_, r := shelveImport(t, func(url string) []string {
		const shop = "outboxes: {a: {dsn-env: OUTBOX_DSN, publish: %q, tenant: 'header:tenant', workers: 1, publish-concurrency: 1, publish-timeout: 1h, grace: 1ms}}"
		return []string{"relay", "--config", saveShop(t, t.TempDir(), fmt.Sprintf(shop, url))}
	})
	r.Stop()
}

func TestOperatorSeesNoisyTenant(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	s, r := shelveImport(t, func(url string) []string {
		return strings.Fields("relay --tenant header:tenant --workers 1 --publish-concurrency 1 --publish-timeout 1h --grace 1ms --publish " + url)
	})
	r.Stop()
	execSQL(s, "DELETE FROM outbox_relay", "DELETE FROM outbox_control WHERE kind = 'relay'") // its grace may be too short for that
	s.Says(cli.ExitUsage, "relay --publish discard: --tenant acme", `--tenant must be "topic"`)
	s.Says(cli.ExitOK, "status", `tenant backlogs 1, in "orders"`, "shelved messages stand still")
	s.Says(cli.ExitOK, "parked --state shelved", frozen.TenantText)

	// The next message of this key becomes a retry, which is as old as the import. Only a failure or a stall makes it late.
	s.Says(cli.ExitOK, "discard --key k0 --state ready", "2 messages discarded")
	s.Says(cli.ExitOK, "discard --key k50 --state shelved", "1 message discarded")
	ageAll(s)
	for _, c := range []struct {
		reason    string
		dueIn     time.Duration
		explained bool
	}{{"'down'", time.Hour, false}, {"NULL", time.Hour, true}, {"NULL", -time.Hour, false}} {
		execSQL(s, fmt.Sprintf("UPDATE outbox_parked SET reason = %s, available_at = %d WHERE state = 'retry' AND available_at < 4e15", c.reason, time.Now().Add(c.dueIn).UnixMicro()))
		if text := s.OK("", "status"); strings.Contains(text, "because of a tenant's backlog") != c.explained {
			t.Errorf("%+v: got\n%s", c, text)
		}
	}

	// Another message's failure counts, but with its own age.
	execSQL(s, fmt.Sprintf("UPDATE outbox_parked SET available_at = %d WHERE state = 'retry' AND available_at < 4e15", time.Now().Add(time.Hour).UnixMicro()),
		fmt.Sprintf("UPDATE outbox_parked SET reason = 'down', available_at = %d, created_at = %d WHERE state = 'retry' AND key = 'k60'",
			time.Now().Add(time.Hour).UnixMicro(), time.Now().Add(-2*time.Hour).UnixMicro()))
	s.Says(cli.ExitOK, "status", "oldest waits 2h", "because of a tenant's backlog")

	s.Says(cli.ExitOK, "requeue --state retry --topic orders")
	s.Says(cli.ExitOK, "expire --topic orders --after 1h")
	if got := s.Deliver("--take-over", "webhook"); len(got) > 0 || s.Status("shelved")+s.Status("held") > 0 {
		t.Errorf("%d messages were published and %d are shelved, want all expired", len(got), s.Status("shelved"))
	}
	if text := s.OK("", "status"); strings.Contains(text, "tenant") {
		t.Errorf("status still shows a backlog:\n%s", text)
	}
}
