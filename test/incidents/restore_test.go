package incidents

import (
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

const restoring = "operate/restoring.md"

// backUp dumps a database while all runs. The first backup sets the page's time.
func (s *site) backUp(db *database, file string) {
	s.t.Helper()
	s.Replace(`2026-01-31T02:00:00Z`, s.justBefore())
	s.sh(`pg_dump --format=custom --dbname "$DSN" --file `+file, "DSN="+db.dsn(owner))
}

// justBefore returns the time, and then waits until the consumers have handled all that is older. A backup may begin next.
func (s *site) justBefore() string {
	at := now()
	if s.orders.traffic != nil {
		s.flow()
	}
	return at
}

// restoreBilling takes the steps of "A subscriber" up to the consumer's start. Traffic goes on meanwhile.
func (s *site) restoreBilling(subscriber *pagetest.Page) {
	s.t.Helper()
	s.billing.stop()
	s.billing.db.empty()
	s.env["OWNER_DSN"] = s.billing.db.dsn(owner)
	s.connect(s.billing.db)
	s.runBlock(subscriber, `^pg_restore`)
	s.billing.db.age("billing")
	s.billing.db.age(outbox.DefaultPrefix)
	s.run(subscriber, `^outbox status`)
}

// age ends the leases and heartbeats in a restored outbox. A real backup is older than they last.
func (db *database) age(prefix string) {
	db.s.t.Helper()
	db.exec("UPDATE " + prefix + "_lane SET lease_until = lease_until - interval '5 minutes' WHERE owner <> ''")
	db.exec("UPDATE " + prefix + "_receiver SET seen_at = seen_at - interval '5 minutes'")
}

// loseBilling lets billing work beyond its backup, and then restores it.
func (s *site) loseBilling(subscriber *pagetest.Page) {
	s.t.Helper()
	s.flow()
	s.restoreBilling(subscriber)
	s.flow()
	if len(s.billing.lacking(s.ledger.handled())) == 0 {
		s.t.Fatal("the restore has undone nothing that the ledger has got")
	}
}

// startAndVerify takes the last steps of "A subscriber". The traffic rests for verify, which would seldom find that no message waits.
func (s *site) startAndVerify(subscriber *pagetest.Page) {
	s.t.Helper()
	s.billing.start()
	s.flow()
	s.orders.stopTraffic()
	s.runUntil(0, subscriber, `^outbox verify`)
	s.orders.startTraffic()
}

func TestRestoreSubscriber(t *testing.T) {
	page := cover(t, restoring, "A subscriber")
	for name, o := range map[string]options{"stable ids": {}, "revisions": {revisions: true}} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, o)
			s.backUp(s.billing.db, "billing.dump")
			s.loseBilling(page)
			s.startAndVerify(page)
			s.judge()
		})
	}
	t.Run("random ids", func(t *testing.T) {
		s := newSite(t, options{randomIDs: true})
		s.backUp(s.billing.db, "billing.dump")
		s.loseBilling(page)
		undone := s.billing.lacking(s.ledger.handled())
		s.ledger.mayRepeat("the restore has undone its cause", func(m *message) bool { return slices.Contains(undone, m) })
		s.startAndVerify(page)
		s.judge()
		if got := len(s.ledger.handled()) - len(without(s.ledger.handled(), undone)); got != 2*len(undone) {
			t.Errorf("the ledger has applied %d events %d times, but the page says twice each", len(undone), got)
		}
	})
	t.Run("past the retention", func(t *testing.T) {
		s := newSite(t, options{})
		s.backUp(s.billing.db, "billing.dump")
		s.loseBilling(page)
		kept := s.billing.lacking(s.orders.committed())[0]
		s.await("the purge of a message that billing lacks", func() error {
			s.orders.db.outbox(operator, "purge --older-than 1ms")
			if output := s.orders.db.outbox(operator, "find --state published --limit 0"); strings.Contains(output, kept.id.String()) {
				return exitError("outbox find", 0, output)
			}
			return nil
		})
		s.billing.start()
		s.await("billing to report the loss", func() error {
			if code, output := s.billing.db.health("billing", "billing"); code != 3 || !strings.Contains(output, "lost") {
				return exitError("outbox health", code, output)
			}
			return nil
		})
	})
}

func TestRestoreConsumerOfRedis(t *testing.T) {
	page, rewinding := cover(t, restoring, "A consumer of Kafka, NATS or Redis"), cover(t, "consume/failover.md", "Rewinding")
	subscriber := section(t, restoring, "A subscriber")
	t.Run("with a position", func(t *testing.T) {
		s := newSite(t, options{source: fromRedis})
		s.backUp(s.billing.db, "billing.dump")
		s.loseBilling(subscriber)
		s.run(page, `^outbox positions`)
		s.startAndVerify(subscriber)
		s.judge()
	})
	t.Run("before the first run", func(t *testing.T) {
		s := newSite(t, options{source: fromRedis, prepare: func(s *site) { s.backUp(s.billing.db, "billing.dump") }})
		s.loseBilling(subscriber)
		if output := s.sh(page.In(t).Take(`^outbox positions`)); strings.Contains(output, "orders") {
			t.Fatalf("the backup has a position:\n%s", output)
		}
		s.runQuoted(rewinding, `redis-cli`)
		s.startAndVerify(subscriber)
		s.acknowledgeAtLedger()
		s.judge()
	})
}

// acknowledgeAtLedger ends the alarm of a subscriber whose producer's backup has none of its messages. The judge sees that it lacks nothing.
func (s *site) acknowledgeAtLedger() {
	s.t.Helper()
	s.ledger.awaitAlarm()
	s.ledger.db.outbox(operator, "discard --prefix ledger --type outbox.lost --state scheduled")
}

func TestRestoreConsumerOfQueue(t *testing.T) {
	page, subscriber := cover(t, restoring, "A consumer of a queue"), section(t, restoring, "A subscriber")
	t.Run("usual", func(t *testing.T) {
		s := newSite(t, options{source: fromQueue})
		s.backUp(s.billing.db, "billing.dump")
		s.loseBilling(subscriber)
		s.billing.allowCatchUp()
		s.run(page, `^outbox catch-up`)
		s.startAndVerify(subscriber)
		s.judge()
	})
	t.Run("before the first run", func(t *testing.T) {
		s := newSite(t, options{source: fromQueue, prepare: func(s *site) { s.backUp(s.billing.db, "billing.dump") }})
		s.loseBilling(subscriber)
		s.billing.allowCatchUp()
		s.Replace(`^outbox catch-up.*`, "$0 --before-first-run")
		s.billing.configure = func(cfg *consumer.Config) { cfg.Source = nil }
		s.billing.start()
		s.await("billing to be ready", func() error { return s.billing.instance.Ready(t.Context()) })
		s.billing.stop()
		s.billing.configure = nil
		s.run(page, `^outbox catch-up`)
		s.startAndVerify(subscriber)
		s.acknowledgeAtLedger()
		s.judge()
	})
}
