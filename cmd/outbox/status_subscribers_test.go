package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
)

func TestStatusShowsSubscribers(t *testing.T) {
	s := cmdtest.Migrated(t)
	box := boxOf(s)
	uitest.PublishAgo(t, box, 3, 50*time.Hour)
	for _, line := range []string{"status", "status --json", "health", "health --json"} {
		hides(t, s.Says(cli.ExitOK, line), "subscriber", "max_lag")
	}
	uitest.Subscribe(t, box, "mail", 1, "orders", "refunds")
	uitest.Silence(t, box, 49*time.Hour)
	uitest.Subscribe(t, box, "billing", 3, "orders")
	const remove = "if it is abandoned, run `outbox subscribers --remove mail`"
	s.Says(cli.ExitOK, "status", "subscribers 2, the purge waits up to 168h", "subscriber billing reading, lag 0s, unread 0, last read",
		`subscriber mail silent, lag 2d2h0m0s, unread 2, last read 2d1h0m0s ago, takes "orders", "refunds"; `+remove)
	s.Says(cli.ExitOK, "health", "healthy", `2 subscribers, the slowest "mail": lag 50h`)

	uitest.PublishAgo(t, box, 1, 50*time.Hour)
	const behind = `subscriber "mail" lags 100h`
	s.Says(cli.ExitOK, "status", "subscriber mail behind", "BEHIND "+behind, remove)
	hides(t, s.Says(cli.ExitFinding, "health", "unhealthy: "+behind, "the purge waits for it only another 6", remove), `subscriber "billing"`)
	s.Says(cli.ExitFinding, "health --json", `"healthy": false`, `"at_risk": true`)
	var report struct {
		MaxLag      float64 `json:"max_lag_seconds"`
		Subscribers []struct {
			Name, State string
			Topics      []string
			Unread      int
			Lag         float64 `json:"lag_seconds"`
			LastRead    float64 `json:"last_read_seconds"`
			AtRisk      bool    `json:"at_risk"`
		}
	}
	s.JSON(&report, "status")
	got := fmt.Sprint(report.MaxLag / 3600)
	for _, sub := range report.Subscribers {
		got += fmt.Sprintf("; %s %s %v %d %d %d %t", sub.Name, sub.State, sub.Topics, sub.Unread, int(sub.Lag/3600), int(sub.LastRead/3600), sub.AtRisk)
	}
	if want := "168; billing reading [orders] 1 50 0 false; mail behind [orders refunds] 3 100 49 true"; got != want {
		t.Errorf("status --json has %q, want %q", got, want)
	}

	other := cmdtest.Migrated(t)
	other.EnqueueKeys("orders", 1, "k")
	other.Refuse()
	shop := cmdtest.With(t, map[string]string{
		"OUTBOX_CONFIG": saveShop(t, t.TempDir(), fmt.Sprintf("outboxes:\n  a: {dsn: %q}\n  b: {dsn: %q}\n", other.Env["OUTBOX_DSN"], s.Env["OUTBOX_DSN"])),
	})
	shop.Says(cli.ExitOK, "status", "NOTE b sqlite behind", behind, "--remove mail --config ", "--outbox b`", "2 subscribers, the slowest", "1 behind, 1 stuck")
	shop.Says(cli.ExitFinding, "health --max-dead 1", "b sqlite unhealthy "+behind)

	uitest.Overrun(t, box)
	const overrun = `subscriber "mail" is overrun: the purge has deleted messages that it had not read`
	s.Says(cli.ExitOK, "status", "OVERRUN "+overrun)
	s.Says(cli.ExitFinding, "health", overrun)
	shop.Says(cli.ExitOK, "status", "NOTE b sqlite lost")

	uitest.DamageSubscribers(t, box)
	s.Says(cli.ExitOK, "status", "ready 0", "WARNING the subscribers cannot be read")
	s.Says(cli.ExitOK, "status --json", `"subscribers_error"`)
	s.Says(cli.ExitFailed, "health", "damaged")
}

func TestStatusWarnsIfNobodySubscribes(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK("", "subscribers", "--enable")
	const warning = "WARNING the relays publish only to subscribers, and there is none yet"
	hides(t, s.Says(cli.ExitOK, "status", "subscribers 0"), warning)
	s.Says(cli.ExitOK, "status --json", `"subscribers": []`)

	other := s.Go("relay", "--publish", "discard:")
	s.EnqueueKeys("orders", 1, "k")
	comesToSay(s, cli.ExitOK, "status", "published 1")
	hides(t, s.Says(cli.ExitOK, "status"), warning)
	other.Stop()

	s.Go("relay", "--publish", "subscribers:")
	comesToSay(s, cli.ExitOK, "status", warning)
	s.Says(cli.ExitOK, "health", "healthy", "there is none yet")
	uitest.Subscribe(t, boxOf(s), "mail", 0, "orders")
	hides(t, s.Says(cli.ExitOK, "status"), warning)
}

// Whatever a subscriber's name, it reaches no terminal as it is, and the suggested command removes that subscriber.
func TestSuggestedRemovalRuns(t *testing.T) {
	for name, m := range usualModes(awkwardModes(t)) {
		in := &incident{t: t}
		in.with(func(box *outbox.Outbox) {
			_, err := box.Migrate(t.Context())
			in.check(err)
			uitest.PublishAgo(t, box, 1, 100*time.Hour)
			uitest.Subscribe(t, box, awkward, 0, awkward)
		})
		p := m.Go(slices.Concat([]string{"ui", "--listen", "127.0.0.1:0"}, m.shop)...)
		sources := [][]string{m.said("", "status"), m.said("", "health"), suggested(onPage, pageText(t, pageURL(p)+m.root))}
		p.Stop()
		m.said("", "status", "--json")
		checkPrintable(t, "the shop's status", m.Run(nil, append([]string{"status"}, m.shop...)...).Out)
		for _, found := range sources {
			if len(found) != 1 {
				t.Fatalf("%s: the suggestions are %q, want one in each list", name, sources)
			}
			in.with(func(box *outbox.Outbox) { uitest.Subscribe(t, box, awkward, 0, awkward) })
			paste(m.Shell, found[0])
			shows(t, strings.Join(strings.Fields(m.OK("", append([]string{"status"}, m.flags...)...)), " "), "subscribers 0")
		}
	}
}

// Health has never needed the done table while nothing is late.
func TestHealthWithoutTheSubscribersGrant(t *testing.T) {
	for _, engine := range []string{"postgres", "mysql"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				owner := onServer(t, server)
				s, role := newLogin(owner, engine, "")
				role = strings.TrimSuffix(role, "@%")
				prefix := owner.Env["OUTBOX_PREFIX"]
				for _, table := range []string{"", "_parked", "_lane", "_relay", "_receiver", "_control", "_meta"} {
					execSQL(owner, "GRANT SELECT ON "+prefix+table+" TO "+role)
				}
				const health = "health --timeout 5m"
				hides(t, s.Says(cli.ExitOK, health, "healthy"), "subscriber")
				uitest.Subscribe(t, boxOf(owner), "mail", 0, "orders")
				s.Says(cli.ExitOK, health, "healthy", "warning: the subscribers cannot be read")
				execSQL(owner, "GRANT SELECT ON "+prefix+"_done TO "+role)
				s.Says(cli.ExitOK, health, `subscriber "mail": lag 0s`)
			}
		})
	}
}
