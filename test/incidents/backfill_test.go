package incidents

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

// everySetup has the sites on which a backfill and a rebuild must work.
var everySetup = map[string]options{
	"subscribers":                {},
	"subscribers with revisions": {revisions: true},
	"Redis":                      {source: fromRedis},
	"Redis with revisions":       {source: fromRedis, revisions: true},
}

func TestBackfill(t *testing.T) {
	page := coverBackfill(t)
	for name, o := range everySetup {
		t.Run(name, func(t *testing.T) {
			b := newBackfill(t, o)
			b.ignoreSnapshots(b.billing)
			b.startBilling2()

			// The warehouse lacks step 1, and the first snapshot shows that.
			b.snapshot(b.orderIDs()[0])
			b.orders.db.awaitPublished(b.orders.committed())
			b.runUntilCode(4, page, `^outbox verify`)
			b.ignoreSnapshots(b.warehouse)
			b.runUntil(0, page, `^outbox verify`)

			b.sendAll()
			b.judgeAll()
		})
	}
}

func TestBackfillInItsOwnTopic(t *testing.T) {
	page := cover(t, "switch/backfill.md", "Subscribers without revisions")
	b := newBackfill(t, options{})
	b.event.Topic = page.Says("such as `(.*?)`")
	b.billing2.topics = []string{"orders", b.event.Topic}
	b.startBilling2()
	// It must keep each key's order across the topics in a backlog too.
	b.billing2.stop()
	b.sendAll()
	b.billing2.start()
	b.billing2.awaitHandled()
	b.sendAll()
	b.judgeAll()
}

// coverBackfill returns the backfill's only section with a command.
func coverBackfill(t *testing.T) *pagetest.Page {
	t.Helper()
	for _, heading := range []string{"1. Let the other consumers ignore snapshots", "2. Start the consumer that needs them", "4. Send the rest"} {
		cover(t, "switch/backfill.md", heading)
	}
	return cover(t, "switch/backfill.md", "3. Send one snapshot")
}

// A backfill is a site whose producer has purged a part of its history. Its new consumer, billing2, shares billing's database.
// The statements of snapshots and handlers come from the manual.
type backfill struct {
	*site
	manual   *pagetest.Page // the page on backfills
	event    outbox.Event[order]
	billing2 *service
}

var orderRemoved = outbox.Event[order]{Topic: "orders", Type: "order.deleted"}

func newBackfill(t *testing.T, o options) *backfill {
	t.Helper()
	prepare := o.prepare
	o.prepare = func(s *site) {
		s.orders.step = s.orders.touchOldOrders
		for _, c := range []*service{s.billing, s.warehouse} {
			c.addHandlers(func(i *instance) { i.handle(orderRemoved, executeByID("DELETE FROM "+c.table+" WHERE id = $1")) })
		}
		if prepare != nil {
			prepare(s)
		}
	}
	b := &backfill{site: newSite(t, o), manual: pagetest.Read(t, "../../docs/switch/backfill.md")}
	b.event = outbox.Event[order]{Topic: b.manual.Says(`Topic: "(.*?)"`), Type: b.manual.Says(`Type: "(.*?)"`)}
	for _, c := range []*service{b.billing, b.warehouse} {
		c.excuse("it is a snapshot", func(m *message) bool { return m.event.Type == b.event.Type })
	}
	b.purgeHistory()

	b.billing2 = b.newService("billing2", b.billing.db, b.orders.sender)
	b.billing2.db.createTable("billing2", "invoices2 (id text PRIMARY KEY, cents bigint)")
	b.env["BILLING2_DSN"], b.env["WAREHOUSE_DSN"] = b.billing2.db.dsn(operator), b.warehouse.db.dsn(operator)
	return b
}

// addHandlers extends what the service's next start registers.
func (c *service) addHandlers(more func(*instance)) {
	handlers := c.handlers
	c.handlers = func(i *instance) {
		handlers(i)
		more(i)
	}
}

func executeByID(statement string) handler {
	return func(ctx context.Context, tx *sql.Tx, o order) error {
		_, err := tx.ExecContext(ctx, statement, o.ID)
		return err
	}
}

// touchOldOrders is a step of the traffic that also changes and deletes old orders. The two oldest get no messages.
func (p *producer) touchOldOrders(ctx context.Context, box *outbox.Outbox) error {
	const old = "(SELECT id FROM orders ORDER BY number OFFSET 2 + $1::int % 3 LIMIT 1) RETURNING id"
	n := len(p.committed())
	if n < 20 || n%4 != 1 {
		return p.placeOrChange(ctx, box)
	}
	event, statement := orderChanged, "UPDATE orders SET cents = 100 + $1::int WHERE id = "+old
	if n%16 == 1 {
		event, statement = orderRemoved, "DELETE FROM orders WHERE id = "+old
	}
	_, err := p.commit(ctx, box, event, func(ctx context.Context, tx *sql.Tx, o *order) error {
		o.Cents = int64(100 + o.Number)
		return tx.QueryRowContext(ctx, statement, o.Number).Scan(&o.ID)
	})
	return err
}

// purgeHistory removes the first messages from the producer's log, and from the broker.
func (b *backfill) purgeHistory() {
	b.t.Helper()
	read, old := time.Now(), b.orders.committed()
	b.flow()
	if b.source == fromRedis {
		b.sh(b.Local(b.t, fmt.Sprint("redis-cli XTRIM orders MINID ", read.UnixMilli())))
	}
	b.await("the purge", func() error {
		b.orders.db.outbox(operator, "purge --older-than 1s")
		if column[int](b.orders.db, "SELECT count(*) FROM outbox_done WHERE id = $1", old[len(old)-1].id)[0] > 0 {
			return errors.New("it has spared old messages")
		}
		return nil
	})
}

// ignoreSnapshots deploys the page's line to a consumer.
func (b *backfill) ignoreSnapshots(c *service) {
	b.t.Helper()
	ignored := b.manual.Says(`\.Ignore\("(.*?)"\)`)
	c.stop()
	c.addHandlers(func(i *instance) { i.Ignore(ignored) })
	c.start()
}

// startBilling2 starts the new consumer as the page on rebuilding shows, and lets it get changes of orders that it lacks.
func (b *backfill) startBilling2() {
	b.t.Helper()
	page := pagetest.Section(b.t, "../../docs/consume/rebuilding.md", "1. Start the new consumer")
	statement := func(verb string) string { return page.Says(`"(` + verb + ` .*?)"`) }
	page.Says(`(Start: time\.Now\(\))`)
	c := b.billing2
	c.configure = func(cfg *consumer.Config) { cfg.Receive.Start = time.Now() }
	c.handlers = func(i *instance) {
		i.handle(b.event, execute(statement("INSERT")))
		i.handle(orderPlaced, execute(statement("INSERT")))
		i.handle(orderChanged, execute(statement("UPDATE")))
		i.handle(orderRemoved, executeByID(statement("DELETE")))
	}
	c.start()
	first := len(b.orders.committed())
	c.excuse("it is older than its start", func(m *message) bool { return m.Number < first })
	b.runUntil(0, page, `^outbox status`)
	b.orders.awaitTraffic(12)
	b.Replace(`--since \d+[hm]`, "--since "+now()) // the pages' spans would reach the purge
}

func (b *backfill) orderIDs() []string {
	b.t.Helper()
	return column[string](b.orders.db, "SELECT id FROM orders ORDER BY id")
}

// snapshot sends an order's snapshot, unless the order is gone.
func (b *backfill) snapshot(id string) {
	b.t.Helper()
	job := b.newProgram("the backfill")
	defer job.stop()
	lock := b.manual.Says(`"(UPDATE orders .*?)"`)
	_, err := b.orders.commit(b.t.Context(), b.orders.open(job, job.open(b.orders.db, b.orders.name)), b.event, func(ctx context.Context, tx *sql.Tx, o *order) error {
		o.ID = id
		return tx.QueryRowContext(ctx, lock, id).Scan(&o.Cents)
	})
	if !errors.Is(err, sql.ErrNoRows) {
		must(b.t, err)
	}
}

// sendAll stops a backfill halfway, and then begins it again. It returns once all snapshots are published.
func (b *backfill) sendAll() {
	b.t.Helper()
	ids := b.orderIDs()
	for _, id := range ids[:len(ids)/2] {
		b.snapshot(id)
	}
	b.orders.awaitTraffic(6)
	for _, id := range b.orderIDs() {
		b.snapshot(id)
	}
	b.orders.db.awaitPublished(b.orders.committed())
	if b.source == fromRedis && b.revisions { // each key's first revision waits for minutes if the broker's count is never zero
		b.orders.stopTraffic()
		b.billing2.awaitHandled()
		b.orders.startTraffic()
	}
}

// awaitPublished waits until the relay has published these messages.
func (db *database) awaitPublished(messages []*message) {
	db.s.t.Helper()
	db.s.await("the relay", func() error {
		waiting := column[string](db, "SELECT id::text FROM outbox UNION ALL SELECT id::text FROM outbox_parked")
		if at := slices.IndexFunc(messages, func(m *message) bool { return slices.Contains(waiting, m.id.String()) }); at >= 0 {
			return fmt.Errorf("%v waits", messages[at])
		}
		return nil
	})
}

// runUntilCode repeats a page's command until it exits with a code, whatever it prints.
func (s *site) runUntilCode(want int, p *pagetest.Page, pattern string) {
	s.t.Helper()
	line := s.Local(s.t, p.In(s.t).Take(pattern))
	s.await(line, func() error {
		if code, output := s.try(line); code != want {
			return exitError(line, code, output)
		}
		return nil
	})
}

// judgeAll is like site.judge, and also wants billing2 to have every order.
func (b *backfill) judgeAll() {
	b.t.Helper()
	b.began = now() // the judge's verify expects no ignored messages
	b.judge()
	const query = "SELECT id || ' costs ' || cents FROM %s ORDER BY id"
	got, want := column[string](b.billing2.db, fmt.Sprintf(query, "invoices2")), column[string](b.orders.db, fmt.Sprintf(query, "orders"))
	if !slices.Equal(got, want) {
		b.t.Errorf("billing2 has %q, and orders does not; it lacks %q", without(got, want), without(want, got))
	}
}
