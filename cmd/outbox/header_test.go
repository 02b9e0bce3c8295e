package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// withTenants returns an outbox with five ready messages: three of acme and two of zeta. Each tenant has one in the region eu.
func withTenants(t *testing.T) *cmdtest.Shell {
	t.Helper()
	s := cmdtest.Migrated(t)
	var lines strings.Builder
	for i, tenant := range strings.Fields("acme zeta acme zeta acme") {
		region := []string{"eu", "us"}[min(i/2, 1)]
		fmt.Fprintf(&lines, `{"topic":"orders","type":"t","key":"k%d","headers":{"tenant":%q,"region":%q}}`+"\n", i, tenant, region)
	}
	s.OK(lines.String(), "enqueue")
	return s
}

func TestCommandsSelectOneTenant(t *testing.T) {
	s := withTenants(t)
	lists := func(line string, want int) {
		t.Helper()
		var list struct {
			Messages []struct{ Headers map[string]string }
		}
		s.JSON(&list, strings.Fields(line+" --header tenant=acme")...)
		if len(list.Messages) != want {
			t.Errorf("%s lists %d messages, want %d", line, len(list.Messages), want)
		}
		for _, m := range list.Messages {
			if m.Headers["tenant"] != "acme" {
				t.Errorf("%s lists a message with the headers %v", line, m.Headers)
			}
		}
	}
	prints(s, "discard --state ready --header tenant=acme --dry-run", "3 messages would be discarded")
	s.Refuse()
	lists("parked", 3)
	lists("parked --limit 2", 2)
	lists("parked --header region=eu --header tenant=acme", 1)
	prints(s, "requeue --header tenant=acme --header region=us --dry-run", "2 messages would be requeued")
	prints(s, "discard --header tenant=acme", "3 messages discarded")
	prints(s, "discard --header tenant=zeta", "2 messages discarded")
	lists("find --state discarded", 3)
	prints(s, "undo --header tenant=acme", "3 messages recovered")
	prints(s, "replay --state discarded --header tenant=zeta", "2 messages replayed")
	s.Deliver()
	lists("find --state published", 3)
	prints(s, "replay --header tenant=acme", "3 messages replayed")

	for _, audit := range []string{s.OK("", "audit"), s.OK("", "audit", "--json")} {
		hides(t, audit, "acme", "zeta")
		if n := strings.Count(audit, "--header tenant=(not recorded)"); n != 5 {
			t.Errorf("the audit log names the header %d times, want 5:\n%s", n, audit)
		}
	}
}

func TestMalformedHeaderSelectsNothing(t *testing.T) {
	s := withTenants(t)
	for header, want := range map[string]string{
		"":                   "is not NAME=VALUE",
		"acme":               "is not NAME=VALUE",
		"tenant: acme":       "is not NAME=VALUE",
		"tenant=":            "has an empty value",
		"=acme":              "has no name",
		"tenant = acme":      "has an invalid name",
		"header:tenant=acme": "has an invalid name",
		"tenant=acme\r":      "has an invalid value",
	} {
		for _, line := range []string{"parked", "find --state published", "requeue --all", "discard --state any", "undo --all", "replay --all"} {
			s.Fails(cli.ExitUsage, "", append(strings.Fields(line), "--header", header), want)
		}
	}
	for _, line := range []string{"parked", "find --state published", "find --state discarded", "requeue", "discard --state any", "undo", "replay"} {
		s.Says(cli.ExitOK, line+" --header tenant=acme,region=eu", "a header must match exactly")
	}
	s.Says(cli.ExitUsage, "discard --state any --header tenant=acme --header tenant=zeta", "has a second value")
	s.Says(cli.ExitUsage, "find --key k0 --header tenant=zeta", "are for --state published, expired or discarded")
	s.Says(cli.ExitUsage, "requeue --payload-file - --header tenant=zeta --id "+someID, "leave out --limit and the other filters")
	if n := s.Status("ready"); n != 5 {
		t.Errorf("%d messages are left, want all 5", n)
	}
}

func TestAuditTableShortensIDs(t *testing.T) {
	s := cmdtest.Migrated(t)
	var ids []string
	for range 1200 {
		ids = append(ids, "--id", uuid.NewString())
	}
	for _, n := range []int{10, 40, 1200} {
		s.OK("", append([]string{"discard", "--topic", "orders"}, ids[:2*n]...)...)
	}
	table := s.OK("", "audit")
	for _, want := range []string{strings.Join(ids[:2*10], " "), "(40 ids) --id " + ids[1], "(1200 ids) --id " + ids[1], "… --topic orders"} {
		if !strings.Contains(table, want) || len(table) > 3000 {
			t.Errorf("the table is\n%s\nwant a short one with %q", table, want)
		}
	}
	var log struct{ Actions []struct{ Selection string } }
	s.JSON(&log, "audit")
	for i, want := range []string{
		"(1200 ids) " + strings.Join(ids[:2*46], " ") + " … --topic orders",
		strings.Join(ids[:2*40], " ") + " --topic orders",
	} {
		if got := log.Actions[i].Selection; got != want {
			t.Errorf("the JSON has %q, want %q", got, want)
		}
	}
}

// One command takes a noisy tenant's ready, shelved and held messages while the relay runs.
func TestNoisyTenantIsDiscarded(t *testing.T) {
	s, r := shelveImport(t, func(url string) []string {
		return strings.Fields("relay --tenant header:tenant --workers 1 --publish-concurrency 1 --publish-timeout 1h --grace 1ms --publish " + url)
	})
	defer r.Stop()
	s.OK(`{"topic":"orders","type":"t","key":"quiet","headers":{"tenant":"zeta"}}`, "enqueue")
	prints(s, "discard --state unscheduled --header tenant=acme", "200 messages discarded")
	prints(s, "discard --state any --dry-run", "1 message would be discarded: 1 ready")
}
