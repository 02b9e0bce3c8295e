package incidents

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
)

// Billing is the page's service: it has a consumer, and an outbox to which the ledger subscribes.
func TestMoveWithSubscribers(t *testing.T) {
	const page = "switch/porting.md"
	plan, move := cover(t, page, "Porting to another database"), cover(t, page, "2. Move")
	service, subscribers := cover(t, page, "3. Switch the service"), cover(t, page, "4. Switch the subscribers")
	t.Parallel()
	for name, isBehind := range map[string]bool{"the subscriber runs": false, "the subscriber is behind": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, options{})
			old, target := s.billing.db, s.newDatabase("target")
			s.env["OLD"], s.env["NEW"] = old.dsn(owner), target.dsn(owner)
			s.Replace(`'mysql://.*'`, `"$$OLD"`)
			s.Replace(`'postgres://.*'`, `"$$NEW"`)
			s.Replace(`-role shop-api`, "-role "+s.user("billing"))
			s.Replace(`-role ledger`, "-role "+s.user("ledger"))
			if isBehind {
				s.ledger.stop()
				s.flow()
				s.Replace(`--done 72h`, "--done 1ms")
				s.run(plan, `^export OUTBOX_DSN`)
				s.run(plan, `^export OUTBOX_TO_DSN`)
				if output := s.runTo(1, plan, `--dry-run$`); !strings.Contains(output, `subscriber "ledger" has not read`) {
					t.Fatalf("the dry run does not name the subscriber:\n%s", output)
				}
				s.Replace(` --done 1ms`, "")
			}

			s.runBlock(plan, `--dry-run`)
			s.runBlock(move, `^outbox move`)
			s.ledger.awaitAlarm()
			s.billing.stop()
			s.sh(`pg_dump "$OLD" -t invoices -t ` + s.billing.effects() + ` | psql -v ON_ERROR_STOP=1 "$NEW"`)
			s.runBlock(service, `--grants`)
			s.billing.db, s.invoices.db = target, target
			s.billing.start()
			s.runUntil(0, service, `^outbox health$`)
			s.runUntil(0, service, `^outbox health --prefix`)

			s.run(subscribers, `--grants`)
			s.ledger.stop()
			s.ledger.start()
			s.flow()
			s.orders.stopTraffic() // the page shows a subscriber that has read all
			s.runUntil(0, subscribers, `^outbox subscribers`)
			s.orders.startTraffic()

			for _, prefix := range []string{outbox.DefaultPrefix, "billing"} { // for the judge
				target.grant(prefix, operator, "operator")
			}
			old.drop()
			s.judge()
		})
	}
}
