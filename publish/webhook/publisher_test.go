package webhook_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

func TestPublisher(t *testing.T) {
	level.Long(t, "runs the publishers' suite")
	t.Parallel()
	for name, mode := range map[string]webhook.Mode{"structured": webhook.Structured, "binary": webhook.Binary} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEndpoint(t)
			dial := func(_ context.Context, addr string) (relay.Publisher, error) {
				return webhook.New("http://"+addr+"/?token="+token, webhook.Config{
					Mode: mode, Allow: loopback, Secrets: []string{secretNew, secretOld},
				})
			}
			target := publishtest.Target{
				New:     func(ctx context.Context) (relay.Publisher, error) { return dial(ctx, e.Address) },
				Topic:   newTopic,
				Consume: e.consume,
				Kill:    e.Kill, Start: e.Start,
				Pause: e.Pause, Resume: e.Resume,
				Network:  &publishtest.Network{Address: e.Address, New: dial},
				TooLarge: maxBody + 1,
				Unknown:  nowhere, Remedy: "give another url",
				Full: e.refusing(http.StatusTooManyRequests), Later: e.refusing(http.StatusNotFound), Expiring: e.expiring,
				KeepsNil: true, Secret: token,
			}
			if mode == webhook.Structured {
				target.Known = map[string]string{"Accept/PayloadIsExact": "an event in JSON keeps the value of JSON data, not the space between its tokens"}
			} else {
				scenario.Omit(t, "does not depend on the mode",
					"Accept/AckedIsDurable", "Close", "Network", "Order", "Outage", "Pause", "Slow")
			}
			suite.LongExceptMain(t, suite.Publishers)
			publishtest.Run(t, target)
		})
	}
}
