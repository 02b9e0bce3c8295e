package incidents

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

const recoveryPage = "consume/recovery.md"

// newLossSite returns a site whose operator may catch up, and whose shell fills in the page's blanks from its variables.
func newLossSite(t *testing.T, o options) *site {
	t.Helper()
	s := newSite(t, o)
	s.billing.allowCatchUp()
	s.connect(s.billing.db)
	s.Replace(`\b(TIME|ID)\b`, `"$$$1"`)
	s.Replace(`order-42`, `"$$KEY"`)
	return s
}

// trimStream stops billing, and lets Redis drop the messages of some traffic and of meanwhile. The warehouse has read those.
func (s *site) trimStream(meanwhile func()) {
	s.t.Helper()
	s.billing.stop()
	meanwhile()
	s.flow()
	last, _, _ := strings.Cut(s.sh(s.Local(s.t, "redis-cli XREVRANGE orders + - COUNT 1")), "\n")
	s.flow()
	s.sh(s.Local(s.t, "redis-cli XTRIM orders MINID "+last))
}

// readNotices returns the ids in what health has printed, and takes the earliest of the times.
func (s *site) readNotices(output string) (ids []string) {
	s.t.Helper()
	var times []time.Time
	for _, found := range regexp.MustCompile(`--since (\S+)`).FindAllStringSubmatch(output, -1) {
		since, err := time.Parse(time.RFC3339Nano, found[1])
		must(s.t, err)
		times = append(times, since)
		s.env["TIME"] = slices.MinFunc(times, time.Time.Compare).Format(time.RFC3339Nano)
	}
	for _, found := range regexp.MustCompile(`discard --id (\S+)`).FindAllStringSubmatch(output, -1) {
		ids = append(ids, found[1])
	}
	return ids
}

// acknowledge runs the section's discard for each notice. Health must fail until then.
func (s *site) acknowledge(page *pagetest.Page) {
	s.t.Helper()
	for _, s.env["ID"] = range s.readNotices(s.billing.awaitAlarm()) {
		s.run(page, `^outbox discard`)
	}
}

// awaitNotice waits for billing's alarm about a loss, and reads that.
func (s *site) awaitNotice() {
	s.t.Helper()
	s.await("the notice of a loss", func() error {
		output := s.billing.awaitAlarm()
		if len(s.readNotices(output)) == 0 {
			return errors.New(output)
		}
		return nil
	})
}

// verifyUntilNow repeats the section's verify until it passes. The span ends now, since a test is faster than the page's margin.
func (s *site) verifyUntilNow(page *pagetest.Page) {
	s.t.Helper()
	s.Replace(`--until 10s`, `--until "$$UNTIL"`)
	s.env["UNTIL"] = now()
	s.runUntil(0, page, `^outbox verify`)
}

// endLoss takes the last two steps after a loss, and judges.
func (s *site) endLoss() {
	s.t.Helper()
	page := pagetest.Section(s.t, "../../docs/"+recoveryPage, "Losses")
	s.verifyUntilNow(page)
	s.acknowledge(page)
	s.judge()
}

func TestLoss(t *testing.T) {
	page, plain := cover(t, recoveryPage, "Losses"), cover(t, recoveryPage, "Catching up")
	s := newLossSite(t, options{source: fromRedis, prepare: func(s *site) {
		s.orders.step = func(ctx context.Context, box *outbox.Outbox) error { // so no key goes on
			_, err := s.orders.commit(ctx, box, orderPlaced, placeOrder)
			return err
		}
	}})
	s.trimStream(func() {})
	s.billing.start()
	s.readNotices(s.runUntil(3, page, `^outbox health`))
	s.Replace(`--since 2h`, `--since "$$TIME"`)
	s.run(plain, `--dry-run`)
	s.run(page, `^outbox catch-up`)
	s.verifyUntilNow(page)
	s.acknowledge(page)
	s.judge()
}

// leftKeys returns the keys that a catch-up has listed. Only their messages may repeat.
func (s *site) leftKeys(output string) []string {
	s.t.Helper()
	keys := regexp.MustCompile(`(?m)^order-\d+`).FindAllString(output, -1)
	s.billing.mayRepeat("the catch-up has listed its key", func(m *message) bool { return slices.Contains(keys, m.ID) })
	return keys
}

// handleTwice adds billing's handlers as the manual wants them for copies.
func handleTwice(i *instance) {
	i.handle(orderPlaced, execute("INSERT INTO invoices (id, cents) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET cents = $2"))
	i.handle(orderChanged, execute("UPDATE invoices SET cents = $2 WHERE id = $1"))
	consumer.Handle(i.Consumer, orderPlaced, func(ctx context.Context, tx *sql.Tx, o order) error {
		cause := consumer.Message(ctx)
		if cause.Headers["replayof"] != "" {
			return nil
		}
		_, err := invoiceCreated.EnqueueWithID(ctx, i.box, tx, cause.FollowUpID("billing", "invoice"), cause.Key, o)
		return err
	})
}

func TestLossWhoseKeysHaveGoneOn(t *testing.T) {
	page := cover(t, recoveryPage, "If the catch-up exits with 3")
	s := newLossSite(t, options{source: fromRedis})
	// This order has a message before it is placed, so the catch-up repeats billing's INSERT.
	const early = "order-1000000"
	s.trimStream(func() {
		s.orders.send(orderChanged, func(_ context.Context, _ *sql.Tx, o *order) error {
			o.ID = early
			return nil
		})
	})
	s.orders.send(orderPlaced, placeQuietOrder(early))
	s.billing.start()
	s.awaitNotice()
	s.await("the invoice of "+early, func() error {
		if len(column[string](s.billing.db, "SELECT id FROM invoices WHERE id = $1", early)) == 0 {
			return sql.ErrNoRows
		}
		return nil
	})
	if keys := s.leftKeys(s.runTo(3, page, `^outbox catch-up.* TIME$`)); !slices.Contains(keys, early) {
		t.Fatalf("the catch-up lists %q, want %s among them", keys, early)
	}

	page.Says(`(?s)(replays\.md#handlers-that-run-twice).* --again\n`)
	s.billing.stop()
	s.billing.handlers = handleTwice
	s.billing.start()
	s.run(page, `^outbox parked`)
	s.run(page, `--again`)
	s.endLoss()
}

// placeQuietOrder returns a change that places an order, which the traffic then leaves alone.
func placeQuietOrder(id string) handlerOf[*order] {
	return func(ctx context.Context, tx *sql.Tx, o *order) error {
		o.ID, o.Cents = id, 1
		_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, -1)", o.ID, o.Cents)
		return err
	}
}

// changeQuietOrder returns a change of such an order.
func changeQuietOrder(id string) handlerOf[*order] {
	return func(ctx context.Context, tx *sql.Tx, o *order) error {
		o.ID, o.Cents = id, int64(o.Number)
		_, err := tx.ExecContext(ctx, "UPDATE orders SET cents = $2 WHERE id = $1", o.ID, o.Cents)
		return err
	}
}

// insistOnInvoice makes a change fail if its order has no invoice.
func insistOnInvoice(ctx context.Context, tx *sql.Tx, o order) error {
	return tx.QueryRowContext(ctx, "SELECT id FROM invoices WHERE id = $1", o.ID).Scan(new(string))
}

// blockKeys loses some orders, so that their changes fail at billing. It returns the keys that the catch-up leaves.
func blockKeys(t *testing.T) (*site, []string) {
	t.Helper()
	s := newLossSite(t, options{source: fromRedis, prepare: func(s *site) {
		s.billing.handlers = func(i *instance) {
			s.handleInvoices(i)
			consumer.Handle(i.Consumer, orderChanged, insistOnInvoice)
		}
	}})
	const blocked = "order-1000000"
	s.trimStream(func() { s.orders.send(orderPlaced, placeQuietOrder(blocked)) })
	for range 3 {
		s.orders.send(orderChanged, changeQuietOrder(blocked))
	}
	s.billing.start()
	s.awaitNotice()
	s.await("a blocked key", func() error {
		if column[int](s.billing.db, "SELECT count(*) FROM billing_parked WHERE key = $1", blocked)[0] < 3 {
			return sql.ErrNoRows
		}
		return nil
	})
	page := pagetest.Section(t, "../../docs/"+recoveryPage, "If the catch-up exits with 3")
	return s, s.leftKeys(s.runTo(3, page, `^outbox catch-up.* TIME$`))
}

func TestLossThatBlocksKeys(t *testing.T) {
	page := cover(t, recoveryPage, "If a newer message has failed")
	t.Parallel()
	t.Run("before the repair", func(t *testing.T) {
		s, keys := blockKeys(t)
		s.billing.stop()
		failed := strings.Fields(s.run(page, `^outbox parked`))
		for _, key := range keys {
			if s.env["KEY"] = key; slices.Contains(failed, key) {
				s.run(page, `^outbox discard.* --key`)
			}
		}
		s.run(page, `--again`)
		s.billing.start()
		s.endLoss()
	})
	t.Run("after the repair", func(t *testing.T) {
		s, _ := blockKeys(t)
		s.run(page, `--again`)
		s.await("all keys to go on", func() error {
			for _, s.env["ID"] = range column[string](s.billing.db, "SELECT id::text FROM billing_parked WHERE reason LIKE '%no rows%'") {
				s.run(page, `^outbox discard.* --id`)
			}
			if column[int](s.billing.db, "SELECT count(*) FROM billing_parked WHERE type <> 'outbox.lost'")[0] > 0 {
				return errors.New("messages are parked")
			}
			return nil
		})
		s.endLoss()
	})
}

var orderRestated = outbox.Event[order]{Topic: "orders", Type: "order.snapshot"}

// takeSnapshots lets billing and the warehouse write snapshots over their rows.
func takeSnapshots(s *site) {
	for _, c := range []*service{s.billing, s.warehouse} {
		others := c.handlers
		c.handlers = func(i *instance) {
			others(i)
			i.handle(orderRestated, execute("INSERT INTO "+c.table+" (id, cents) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET cents = $2"))
		}
	}
}

// backfillAndAcknowledge takes the steps after a purge. The producer has purged no message from the number kept on.
func (s *site) backfillAndAcknowledge(page *pagetest.Page, kept int) {
	s.t.Helper()
	purged := func(m *message) bool { return m.Number < kept }
	s.billing.excuse("it is purged", purged)
	s.ledger.excuse("billing has missed its cause", purged)
	for _, id := range column[string](s.orders.db, "SELECT id FROM orders") {
		s.orders.send(orderRestated, func(ctx context.Context, tx *sql.Tx, o *order) error {
			return tx.QueryRowContext(ctx, "UPDATE orders SET cents = cents WHERE id = $1 RETURNING id, cents", id).Scan(&o.ID, &o.Cents)
		})
	}
	s.acknowledge(page)
	s.judge()
	const rows = "SELECT id || ' costs ' || cents FROM "
	if lacking := without(column[string](s.orders.db, rows+"orders"), column[string](s.billing.db, rows+"invoices")); len(lacking) > 0 {
		s.t.Errorf("after the backfill, billing lacks %q", lacking)
	}
}

func TestLossThatIsPurged(t *testing.T) {
	page := cover(t, recoveryPage, "If the producer has purged the messages")
	t.Parallel()
	t.Run("subscriber", func(t *testing.T) {
		s := newLossSite(t, options{prepare: takeSnapshots})
		s.billing.stop()
		s.orders.db.outbox(operator, "subscribers --remove billing")
		s.flow()
		unread := s.orders.committed()
		s.await("the purge of an unread message", func() error { // it waits for the warehouse's report
			s.orders.db.outbox(operator, "purge --older-than 0")
			if len(column[int](s.orders.db, "SELECT 1 FROM outbox_done WHERE id = $1", unread[len(unread)-1].id)) > 0 {
				return errors.New("the producer still has it")
			}
			return nil
		})
		kept := len(s.orders.committed())
		s.billing.start()
		s.readNotices(s.runUntil(3, page, `^outbox health`))
		s.backfillAndAcknowledge(page, kept)
	})
	t.Run("broker", func(t *testing.T) {
		s := newLossSite(t, options{source: fromRedis, prepare: takeSnapshots})
		s.trimStream(func() {})
		s.orders.db.outbox(operator, "purge --older-than 0")
		kept := len(s.orders.committed())
		s.billing.start()
		s.awaitNotice()
		s.runTo(4, page, `^outbox catch-up`)
		s.backfillAndAcknowledge(page, kept)
	})
}
