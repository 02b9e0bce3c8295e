package incidents

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

// replaceRelay starts the section's relay for orders, and then stops the old one.
func (s *site) replaceRelay(page *pagetest.Page) {
	s.t.Helper()
	line, p := s.Local(s.t, page.Take(`^outbox relay`)), s.newProgram("the page's relay")
	env := []string{"PATH=" + s.env["PATH"], "OUTBOX_DSN=" + s.orders.db.dsn(s.orders.name)}
	p.start(s.t, func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, "bash", "-c", "exec "+line)
		cmd.Env, cmd.Stderr = env, &p.log
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		return cmd.Run()
	})
	s.orders.awaitTraffic(12)
	s.orders.stopRelay()
	s.orders.relay, s.orders.ready = p, func(context.Context) error { return nil }
}

// deployWith replaces billing's instance with one that reads another source. Messages arrive in between.
func (s *site) deployWith(source source) {
	s.t.Helper()
	s.billing.stop()
	s.flow()
	s.billing.source = source
	s.billing.start()
}

func TestSwitchToABrokerAndBack(t *testing.T) {
	there, back := cover(t, "consume/subscriptions.md", "Switching to a broker"), cover(t, "consume/subscriptions.md", "Switching from a broker")
	s := newSite(t, options{})
	s.startRedis()
	s.Replace(`--since 2h`, "--since "+s.began)

	s.replaceRelay(there)
	s.run(there, `^outbox close-position`)
	s.deployWith(fromRedis)
	s.verifyUntilNow(there)
	s.run(there, `--remove billing`)
	s.flow()
	s.billing.db.awaitHealth(0, "billing", "billing")
	s.orders.db.outbox(operator, "purge --older-than 0") // nothing keeps what follows the old position

	s.flow()
	s.env["BACK"] = now()
	s.Replace(`--since \S+`, `--since "$$BACK"`)
	s.flow()
	s.verifyUntilNow(back)
	s.deployWith(fromSubscription)
	s.runUntil(0, back, `^outbox subscribers`)
	s.sh(s.Local(t, "redis-cli XGROUP DESTROY orders billing"))
	s.orders.db.grant(outbox.DefaultPrefix, s.orders.name, "operator")
	s.replaceRelay(back)
	s.judge()
}
