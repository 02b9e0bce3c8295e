package incidents

import (
	"errors"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

const (
	erasingPage = "operate/erasing.md"
	person      = "customer-42"
)

// newErasureSite returns a site whose consumers have handled two messages of the person.
func newErasureSite(t *testing.T) *site {
	t.Helper()
	s := newSite(t, options{})
	s.connect(s.orders.db)
	s.orders.send(orderPlaced, placeQuietOrder(person))
	s.orders.send(orderChanged, changeQuietOrder(person))
	s.flow()
	s.awaitErasable(s.orders.db)
	return s
}

// awaitErasable waits until all subscribers of a producer have reported that they have the person's messages.
func (s *site) awaitErasable(db *database) {
	s.t.Helper()
	s.await("the subscribers' reports", func() error {
		if output := db.outbox(operator, "erase --dry-run --key "+person); strings.Contains(output, "left") {
			return errors.New(output)
		}
		return nil
	})
}

// eraseAlong takes the page's steps for a producer and one of its consumers.
func (s *site) eraseAlong(page *pagetest.Page, c *service) {
	s.t.Helper()
	s.awaitErasable(c.from.db)
	s.connect(c.from.db)
	s.runBlock(page, `--dry-run`)
	s.env["BILLING_DSN"] = c.db.dsn(operator)
	s.Replace(`--prefix \w+`, "--prefix "+c.name)
	s.run(page, `--dsn`)
}

// wantErased fails if an outbox has the content of one of the person's messages, or if its audit log has the key.
func (db *database) wantErased(prefix string) {
	db.s.t.Helper()
	for _, table := range []string{prefix, prefix + "_parked", prefix + "_done"} {
		if n := column[int](db, "SELECT count(*) FROM "+table+" WHERE position($1::bytea IN payload) > 0", []byte(person))[0]; n > 0 {
			db.s.t.Errorf("%s of %s has %d payloads with %s", table, db.name, n, person)
		}
	}
	if audit := db.outbox(operator, "audit --json --prefix "+prefix); strings.Contains(audit, person) {
		db.s.t.Errorf("the audit log of %s has the key:\n%s", db.name, audit)
	}
}

func TestErasureWithAStoppedSubscriber(t *testing.T) {
	page, unread := cover(t, erasingPage, "Erasing a key"), cover(t, erasingPage, "If a subscriber has not read the messages")
	t.Parallel()
	begin := func(t *testing.T) *site {
		s := newErasureSite(t)
		s.billing.stop()
		s.orders.send(orderChanged, changeQuietOrder(person))
		s.flow()
		s.run(unread, `^outbox erase`)
		return s
	}
	t.Run("it returns", func(t *testing.T) {
		s := begin(t)
		s.billing.start()
		s.flow()
		s.eraseAlong(page, s.billing)
		s.eraseAlong(page, s.ledger)
		s.warehouse.db.outbox(operator, "erase --prefix warehouse --key "+person)
		for _, c := range s.services {
			c.from.db.wantErased("outbox")
			c.db.wantErased(c.name)
		}
		s.judge()
	})
	t.Run("it is abandoned", func(t *testing.T) {
		s := begin(t)
		s.run(unread, `--remove`)
		s.billing.retire()
		s.ledger.retire()
		s.eraseAlong(page, s.warehouse)
		s.orders.db.wantErased("outbox")
		s.warehouse.db.wantErased("warehouse")
		s.judge()
	})
}

func TestErasureOfAWaitingMessage(t *testing.T) {
	page := cover(t, erasingPage, "Messages that still wait")
	s := newErasureSite(t)
	s.orders.stopRelay()
	waiting := s.orders.send(orderChanged, changeQuietOrder(person))
	if output := s.run(page, `^outbox find`); !strings.Contains(output, waiting.id.String()) {
		t.Fatalf("find does not list %v", waiting)
	}
	s.Replace(`\bID\b`, waiting.id.String())
	s.run(page, `^outbox discard`)
	for _, c := range s.services {
		c.excuse("it is discarded", func(m *message) bool { return m == waiting })
	}
	s.orders.startRelay()
	s.flow()
	s.eraseAlong(pagetest.Section(t, "../../docs/"+erasingPage, "Erasing a key"), s.billing)
	s.orders.db.wantErased("outbox")
	s.judge()
}
