package incidents

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

// orderStated has an order's current state, and orderUndone says that it does not exist.
var (
	orderStated = outbox.Event[order]{Topic: "orders", Type: "order.stated"}
	orderUndone = outbox.Event[order]{Topic: "orders", Type: "order.undone"}
)

// acceptCorrections adds the handlers for those events.
func acceptCorrections(s *site) {
	for _, c := range []*service{s.billing, s.warehouse} {
		usual := c.handlers
		c.handlers = func(i *instance) {
			usual(i)
			i.handle(orderStated, execute("UPDATE "+c.table+" SET cents = $2 WHERE id = $1"))
			i.handle(orderUndone, execute("DELETE FROM "+c.table+" WHERE id = $1 AND $2::bigint = 0"))
		}
	}
}

// backUpOrders dumps the producer while some messages wait, and then lets the shop go on for a while.
func (s *site) backUpOrders() {
	s.t.Helper()
	s.Replace(`2026-01-31T02:00:00Z`, s.justBefore())
	s.orders.stopRelay()
	s.orders.awaitTraffic(6)
	s.sh(`pg_dump --format=custom --dbname "$DSN" --file orders.dump`, "DSN="+s.orders.db.dsn(owner))
	s.orders.startRelay()
	s.flow()
}

// restoreOrders takes the first two steps of "A producer", and returns the messages that this undoes.
func (s *site) restoreOrders(producer *pagetest.Page) (undone []*message) {
	s.t.Helper()
	s.orders.stopTraffic()
	s.warehouse.awaitHandled()
	if s.billing.isRunning() {
		s.billing.awaitHandled()
	}
	s.orders.stopRelay()
	s.orders.db.empty()
	s.env["OWNER_DSN"] = s.orders.db.dsn(owner)
	s.runBlock(producer, `^pg_restore`)
	s.orders.db.age(outbox.DefaultPrefix)

	kept := column[string](s.orders.db, "SELECT id::text FROM outbox UNION SELECT id::text FROM outbox_done")
	undone = slices.DeleteFunc(s.orders.committed(), func(m *message) bool { return slices.Contains(kept, m.id.String()) })
	if len(undone) == 0 {
		s.t.Fatal("the restore has undone nothing")
	}
	for _, c := range []*service{s.billing, s.warehouse} {
		c.excuse("the restore has undone it", func(m *message) bool { return slices.Contains(undone, m) })
	}
	return undone
}

var orderID = regexp.MustCompile(`order-\d+`)

// listKeys takes step 3 of "A producer" at some consumers.
func (s *site) listKeys(producer *pagetest.Page, consumers ...*service) (keys []string) {
	s.t.Helper()
	for _, c := range consumers {
		c.db.awaitEmpty(c.name)
		s.connect(c.db)
		output := s.sh(s.Local(s.t, strings.Replace(producer.In(s.t).Take(`^outbox find`), "billing", c.name, 1)))
		keys = append(keys, orderID.FindAllString(output, -1)...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// startAndCorrect takes the last two steps of "A producer".
func (s *site) startAndCorrect(keys []string) {
	s.t.Helper()
	s.orders.startRelay()
	s.orders.startTraffic()
	existing := column[string](s.orders.db, "SELECT id FROM orders")
	for _, key := range keys {
		if !slices.Contains(existing, key) {
			s.orders.send(orderUndone, func(_ context.Context, _ *sql.Tx, o *order) error { o.ID = key; return nil })
			continue
		}
		s.orders.send(orderStated, func(ctx context.Context, tx *sql.Tx, o *order) error {
			return tx.QueryRowContext(ctx, "SELECT id, cents FROM orders WHERE id = $1 FOR UPDATE", key).Scan(&o.ID, &o.Cents)
		})
	}
}

// runSQL runs the section's SQL that matches at billing and at the warehouse, as the page says.
func (s *site) runSQL(p *pagetest.Page, pattern string) {
	s.t.Helper()
	psql, script := p.In(s.t).Says("`(psql [^`]*)`"), p.In(s.t).Fenced(pattern)
	for _, c := range []*service{s.billing, s.warehouse} {
		cmdtest.WriteFile(s.t, filepath.Join(s.dir, "page.sql"), strings.ReplaceAll(script, "billing", c.name))
		s.sh(psql+` "$DSN" < page.sql`, "DSN="+c.db.dsn(owner))
	}
}

func TestRestoreProducer(t *testing.T) {
	page, revisions := cover(t, restoring, "A producer"), cover(t, restoring, "Revisions after a producer's restore")
	for name, o := range map[string]options{
		"subscribers": {}, "subscribers with revisions": {revisions: true}, "Redis with revisions": {source: fromRedis, revisions: true},
	} {
		t.Run(name, func(t *testing.T) {
			o.prepare = acceptCorrections
			s := newSite(t, o)
			s.backUpOrders()
			s.restoreOrders(page)
			keys := s.listKeys(page, s.billing, s.warehouse)
			if o.revisions {
				s.run(revisions, `^psql`)
				s.runSQL(revisions, `CREATE TEMP`)
			}
			s.startAndCorrect(keys)
			s.judge()
		})
	}
	t.Run("revisions too late", func(t *testing.T) {
		s := newSite(t, options{revisions: true, prepare: acceptCorrections})
		s.backUpOrders()
		s.restoreOrders(page)
		s.startAndCorrect(s.listKeys(page, s.billing, s.warehouse))
		s.billing.awaitAlarm()
		requeue, owed := revisions.In(t).Says("`(outbox requeue [^`]*)`"), s.orders.committed()
		s.await("the dead letters to be handled", func() error {
			s.runSQL(revisions, `billing_parked`)
			var lacking []*message
			for _, c := range []*service{s.billing, s.warehouse} {
				s.sh(strings.Replace(requeue, "billing", c.name, 1), "OUTBOX_DSN="+c.db.dsn(operator))
				lacking = append(lacking, c.lacking(owed)...)
			}
			if len(lacking) > 0 {
				return errors.New(lacking[0].String())
			}
			return nil
		})
		s.judge()
	})
}

func TestRestoreBoth(t *testing.T) {
	page, skipping := cover(t, restoring, "Both"), cover(t, "consume/failover.md", "Skipping ahead")
	subscriber, producer := section(t, restoring, "A subscriber"), section(t, restoring, "A producer")
	skipping.LeaveOut(`^kafka-consumer-groups`, "the site has no Kafka")
	for name, source := range map[string]source{"subscribers": fromSubscription, "Redis": fromRedis} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, options{source: source, prepare: acceptCorrections})
			s.backUp(s.billing.db, "billing.dump")
			s.backUpOrders()
			s.restoreBilling(subscriber)
			undone := s.restoreOrders(producer)
			keys := s.listKeys(producer, s.warehouse)
			if source == fromRedis {
				s.sh(s.Local(t, "redis-cli XREADGROUP GROUP billing stopped COUNT 3 STREAMS orders '>'")) // as if it had stopped before it stored them
				s.connect(s.billing.db)
				s.run(skipping, `^redis-cli`)
				s.run(skipping, `^outbox skip`)
				s.billing.allowCatchUp()
				s.env["RELAY_DSN"] = s.orders.db.dsn("orders")
				s.runBlock(page, `^outbox relay`)
			}
			s.billing.start()
			s.startAndCorrect(keys)
			s.judge()
			if got := without(undone, s.billing.handled()); len(got) < len(undone) {
				t.Errorf("billing has applied undone changes: %v", without(undone, got))
			}
		})
	}
}
