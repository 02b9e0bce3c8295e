package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A pricing describes a service that adds a tax to each export, and enqueues the total.
type pricing struct {
	service, name string // for a stable id, if they are set
	tax           int64
	batches       bool
}

// start returns the service with a new database, as a failover, a restore or a further tenant has.
func (p pricing) start(t *testing.T) (*fixture, *outbox.Outbox) {
	t.Helper()
	box := outboxtest.New(t, outbox.Config{})
	f := &fixture{t: t, Consumer: outboxtest.NewConsumer(t, box, consumer.Config{Name: "pricing", Source: namedSource{}})}
	price := func(ctx context.Context, tx *sql.Tx, values []int64) error {
		for i, cause := range consumer.Messages(ctx) {
			var id uuid.UUID
			if p.name != "" {
				id = cause.FollowUpID(p.service, p.name)
			}
			if _, err := stepped.EnqueueWithID(ctx, box, tx, id, "total", values[i]+p.tax); err != nil {
				return err
			}
		}
		return nil
	}
	if p.batches {
		consumer.HandleBatch(f.Consumer, exported, price)
	} else {
		consumer.Handle(f.Consumer, exported, func(ctx context.Context, tx *sql.Tx, n int64) error { return price(ctx, tx, []int64{n}) })
	}
	return f, box
}

// namedSource is a source that only has a name.
type namedSource struct{ receive.Source }

func (namedSource) String() string { return "orders" }

// Two databases handle the same messages, and send their follow-ups to one ledger.
func TestFollowUpsOfASecondRun(t *testing.T) {
	named := pricing{service: "north", name: "total"}
	for name, c := range map[string]struct {
		first, second pricing
		want          string
	}{
		"repeat":             {pricing{}, pricing{}, "1 2 1 2"},
		"correction":         {pricing{}, pricing{tax: 10}, "1 2 11 12"},
		"named repeat":       {named, pricing{service: "north", name: "total", batches: true}, "1 2"},
		"named correction":   {named, pricing{service: "north", name: "total", tax: 10}, "1 2"},
		"renamed correction": {named, pricing{service: "north", name: "total-2", tax: 10}, "1 2 11 12"},
		"named tenants":      {named, pricing{service: "south", name: "total"}, "1 2 1 2"},
	} {
		t.Run(name, func(t *testing.T) {
			level.LongUnless(t, strings.HasSuffix(name, "correction"))
			ledger := newFixture(t, consumer.Config{})
			for _, p := range []pricing{c.first, c.second} {
				f, box := p.start(t)
				f.deliver("", exports(1, 2)...)
				f.must(outboxtest.Drain(t.Context(), box, ledger.Receiver()))
			}
			ledger.deliver("")
			ledger.want("total", c.want)
		})
	}
}

func TestNamedFollowUpWaitsForItsFirstCopy(t *testing.T) {
	f, box := pricing{service: "north", name: "total"}.start(t)
	handle := func() error { return f.Publish(t.Context(), []relay.Message{{Message: exports(1)[0]}})[0] }
	f.must(handle())
	_, err := box.DB().ExecContext(t.Context(), "DELETE FROM pricing_inbox")
	f.must(err)
	if err := handle(); !errors.Is(err, outbox.ErrDuplicateID) || relay.IsPermanent(err) {
		t.Errorf("got %v, want a retry for a duplicate id", err)
	}
	outboxtest.Published(t, box)
	f.must(handle())
}

func TestJobEnqueuesItself(t *testing.T) {
	f := newFixture(t, consumer.Config{})
	runs := 0
	consumer.Handle(f.Consumer, stepped, func(ctx context.Context, tx *sql.Tx, n int64) (err error) {
		runs++
		if runs < 4 {
			_, err = stepped.Enqueue(ctx, f.Outbox(), tx, "k", n)
		}
		return err
	})
	f.deliver("", steps("k", 1)...)
	f.want("k", "1 1 1 1")
}
