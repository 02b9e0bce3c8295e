package recipes

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// A broker keeps its address and data when it is killed.
type broker interface {
	Kill(context.Context) error
	Start(context.Context) error
}

// A flow leads from the shop's outbox to billing's database.
type flow struct {
	broker          broker // nil for webhooks
	relay, consumer program
	// subscribed, if set, succeeds once the consumer has told the broker what it wants.
	subscribed func(context.Context) error
	// backlog is the number of orders that the stopped consumer misses before the restart. Default: few.
	backlog int
	// padding is the number of bytes to add to each of those.
	padding int
	// refused says that the backlog must wait in the outbox until the consumer is back.
	refused bool
}

// An order's id is its key. Its cents count all orders from 1.
type order struct {
	id    string
	cents int
}

// The orders take turns among the keys, so few gives each key several.
const keys, few = 4, 12

// survive sends orders while all is up, while the consumer is stopped, and during and after a crash of the broker.
// The consumer must then have each order once, in its key's order, and report no loss.
func (s *site) survive(f flow) {
	t := s.t
	consumer := s.consume(f.consumer)
	if f.subscribed != nil {
		s.await("the consumer's subscription", f.subscribed, consumer)
	}
	relay := s.start(f.relay, s.shop)
	s.enqueue(few, 0)
	s.awaitOrders(f.consumer, relay, consumer)
	s.await("an empty outbox at the start", s.published, relay, consumer)
	s.stop(consumer)

	s.enqueue(cmp.Or(f.backlog, few), f.padding)
	if f.refused {
		s.await("a refused order", s.parked, relay)
	} else {
		s.await("an empty outbox", s.published, relay)
	}
	if f.broker != nil {
		must(t, f.broker.Kill(t.Context()))
		s.enqueue(few, 0)
		must(t, f.broker.Start(t.Context()))
	}
	s.enqueue(few, 0)
	if !f.refused {
		s.await("an empty outbox after the restart", s.published, relay)
	}

	consumer = s.consume(f.consumer)
	s.awaitOrders(f.consumer, relay, consumer)
	s.await("an empty outbox at the end", s.published, relay)
	s.stop(relay)
	s.stop(consumer)
	s.check(f.consumer)
}

var prefixFlag = regexp.MustCompile(`--prefix (\w+)`)

// prefix returns a consumer's table prefix.
func (p program) prefix() string {
	if p.command == "" {
		return "billing"
	}
	if found := prefixFlag.FindStringSubmatch(p.command); found != nil {
		return found[1]
	}
	return "outbox"
}

// consume starts a consumer. As docs/consume/setups.md says, the command needs a migration first.
func (s *site) consume(p program) *child.Process {
	s.t.Helper()
	if p.command != "" {
		s.outbox(s.billing).OK("", "migrate", "--prefix", p.prefix())
	}
	return s.start(p, s.billing)
}

// stop interrupts a program, which must end with success.
func (s *site) stop(p *child.Process) {
	s.t.Helper()
	must(s.t, p.Unexpected())
	p.Stop(os.Interrupt)
	must(s.t, p.WaitFor(await.Patience))
}

// await waits until try succeeds. The programs must not end before that.
func (s *site) await(what string, try func(context.Context) error, programs ...*child.Process) {
	s.t.Helper()
	await.NoError(s.t, what, func(ctx context.Context) error {
		for _, p := range programs {
			must(s.t, p.Unexpected())
		}
		return try(ctx)
	})
}

// enqueue adds n orders to the shop's outbox. Their keys are also valid base64.
func (s *site) enqueue(n, padding int) {
	s.t.Helper()
	var lines strings.Builder
	for range n {
		o := order{fmt.Sprint("key", len(s.enqueued)%keys), len(s.enqueued) + 1}
		s.enqueued = append(s.enqueued, o)
		fmt.Fprintf(&lines, `{"topic":"orders","key":%q,"type":"order.placed","data":{"id":%[1]q,"cents":%d,"note":%q}}`+"\n",
			o.id, o.cents, strings.Repeat("x", padding))
	}
	s.outbox(s.shop).OK(lines.String(), "enqueue")
}

// published succeeds if the shop's outbox has published all orders.
func (s *site) published(ctx context.Context) error {
	var n int
	err := s.shop.QueryRowContext(ctx, "SELECT count(*) FROM outbox_done").Scan(&n)
	if err == nil && n < len(s.enqueued) {
		return fmt.Errorf("%d of %d orders are published", n, len(s.enqueued))
	}
	return err
}

// parked succeeds if an order waits for a retry.
func (s *site) parked(ctx context.Context) error {
	return s.shop.QueryRowContext(ctx, "SELECT 1 FROM outbox_parked LIMIT 1").Scan(new(int))
}

// received returns the orders that a consumer has stored or handled, oldest first.
func (s *site) received(ctx context.Context, consumer program) (all []order, err error) {
	query := "SELECT id, cents FROM invoices ORDER BY seq"
	if consumer.command != "" {
		query = "SELECT coalesce(o->>'id', ''), o->>'cents' FROM " + consumer.prefix() +
			", CAST(convert_from(payload, 'UTF8') AS json) o WHERE type = 'order.placed' ORDER BY seq"
	}
	rows, err := s.billing.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var o order
		if err := rows.Scan(&o.id, &o.cents); err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	return all, rows.Err()
}

// awaitOrders waits for each key's newest order. An older one that is missing by then is lost or late.
func (s *site) awaitOrders(consumer program, running ...*child.Process) {
	s.t.Helper()
	s.await("each key's newest order", func(ctx context.Context) error {
		got, err := s.received(ctx, consumer)
		for _, o := range s.enqueued[max(0, len(s.enqueued)-keys):] {
			if err == nil && !slices.Contains(got, o) {
				return fmt.Errorf("the consumer has %d of %d orders", len(got), len(s.enqueued))
			}
		}
		return err
	}, running...)
}

// check compares what a stopped consumer has with what was enqueued.
func (s *site) check(consumer program) {
	t := s.t
	got, err := s.received(t.Context(), consumer)
	must(t, err)
	want := slices.Clone(s.enqueued)
	for _, orders := range [][]order{got, want} {
		slices.SortStableFunc(orders, func(a, b order) int { return cmp.Compare(a.id, b.id) })
	}
	if !slices.Equal(got, want) {
		t.Errorf("the consumer has %d orders, want all %d once, in order for each key: %.600s", len(got), len(want), fmt.Sprint(got))
	}
	var status struct{ Consumer struct{ Losses []any } }
	s.outbox(s.billing).JSON(&status, "status", "--prefix", consumer.prefix())
	if len(status.Consumer.Losses) > 0 {
		t.Errorf("the consumer reports losses: %v", status.Consumer.Losses)
	}
}
