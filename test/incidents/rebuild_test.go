package incidents

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

func TestRebuild(t *testing.T) {
	pages := coverRebuild(t)
	for name, o := range everySetup {
		t.Run(name, func(t *testing.T) {
			r := newRebuild(t, o, pages)

			// The old consumer is down at the switch, so it owes events that the new one will never send.
			r.billing.stop()
			r.orders.awaitTraffic(12)
			r.billing2.awaitHandled()
			r.letBilling2Send()
			r.endSpan()
			if code, output := r.try(r.Local(t, pages.remove.In(t).Take(`^outbox verify`))); code == 0 {
				t.Fatalf("verify lets the old consumer go before it has sent its events:\n%s", output)
			}
			r.billing.start()
			r.flow()

			r.removeBilling()
			r.judgeAll()
		})
	}
}

func TestRebuildSwitchesDuringAPause(t *testing.T) {
	pages, page := coverRebuild(t), cover(t, "consume/rebuilding.md", "If a second copy would do harm")
	for name, o := range map[string]options{
		"subscribers with revisions of follow-ups": {prepare: func(s *site) { s.invoices.revisions = true }},
		"Redis with random ids":                    {source: fromRedis, randomIDs: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRebuild(t, o, pages)
			r.run(page, `^outbox pause`)
			r.runUntil(0, page, `^outbox verify.*=billing"`)
			r.runUntil(0, page, `^outbox verify.*=billing2"`)
			r.letBilling2Send()
			r.billing.stop()
			r.billing.handlers = func(i *instance) {
				copyOrders("invoices")(i)
				i.handle(orderRemoved, executeByID("DELETE FROM invoices WHERE id = $1"))
				i.Ignore(r.event.Type)
			}
			r.billing.start()
			r.run(page, `^outbox resume`)
			r.flow()

			r.removeBilling()
			r.judgeAll()
		})
	}
}

// rebuildPages are the sections that every rebuild follows. backfill.startBilling2 follows the first.
type rebuildPages struct{ fill, verify, change, remove *pagetest.Page }

func coverRebuild(t *testing.T) rebuildPages {
	t.Helper()
	section := func(heading string) *pagetest.Page { return cover(t, "consume/rebuilding.md", heading) }
	return rebuildPages{section("2. Backfill"), section("3. Verify"), section("4. Switch"), section("5. Remove the old consumer")}
}

type rebuild struct {
	*backfill
	pages rebuildPages
}

// newRebuild returns a site whose new consumer is filled and verified.
func newRebuild(t *testing.T, o options, pages rebuildPages) *rebuild {
	t.Helper()
	r := &rebuild{newBackfill(t, o), pages}
	r.Replace(`--until 1m`, `--until "$$UNTIL"`)
	r.startBilling2()
	r.run(pages.fill, `^BEGAN=`)
	r.ignoreSnapshots(r.billing)
	r.ignoreSnapshots(r.warehouse)
	r.sendAll()
	r.endSpan()
	r.runUntil(0, pages.verify, `^outbox verify`)
	return r
}

// endSpan stands for the page's waits: what is published now lies before --until.
func (r *rebuild) endSpan() { r.env["UNTIL"] = now() }

// letBilling2Send deploys the release that sends follow-up events, with a relay of its own for billing's outbox.
func (r *rebuild) letBilling2Send() {
	r.t.Helper()
	service := r.pages.change.In(r.t).Says(`FollowUpID\("(.*?)"`)
	c := r.billing2
	c.stop()
	c.sends = r.newSender(c.name, c.db, fromSubscription, "invoices")
	c.sends.revisions = r.invoices.revisions
	c.addHandlers(func(i *instance) {
		consumer.Handle(i.Consumer, orderPlaced, func(ctx context.Context, tx *sql.Tx, o order) error {
			cause := consumer.Message(ctx)
			_, err := invoiceCreated.EnqueueWithID(ctx, i.box, tx, cause.FollowUpID(service, "invoice"), cause.Key, o)
			return err
		})
	})
	c.start()
}

// removeBilling checks the old consumer, stops it, and removes all that it had.
func (r *rebuild) removeBilling() {
	r.t.Helper()
	page := r.pages.remove
	r.endSpan()
	r.runUntil(0, page, `^outbox verify`)
	r.runUntil(0, page, `^outbox health`)
	r.billing.checkEffects()
	r.billing.retire()
	r.ledger.from = r.billing2.sends

	readers := "outbox subscribers --dsn \"$ORDERS_DSN\""
	if r.source == fromRedis {
		readers = r.Local(r.t, "redis-cli XINFO GROUPS orders")
		r.runQuoted(page, `redis-cli`)
	} else {
		r.runQuoted(page, `outbox subscribers`)
	}
	if left := r.sh(readers + " | grep -w billing || true"); left != "" {
		r.t.Errorf("messages still wait for the old consumer:\n%s", left)
	}

	removal := pagetest.Section(r.t, "../../docs/start/development.md", "Removing the outbox")
	r.billing.db.exec("DROP TABLE invoices")
	for _, pattern := range []string{`DROP TABLE`, `DROP FUNCTION`} {
		_, statements, _ := strings.Cut(removal.Take(pattern), "\n")
		r.billing.db.exec(strings.ReplaceAll(strings.TrimSuffix(statements, "```"), "outbox", "billing"))
	}
	if left := column[string](r.billing.db, "SELECT relname::text FROM pg_class WHERE relname ~ '^billing(_|$)'"); len(left) > 0 {
		r.t.Errorf("the old consumer has left %q", left)
	}
}
