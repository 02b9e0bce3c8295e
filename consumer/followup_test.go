package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/deadlock"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var shipped = outbox.Event[time.Time]{Topic: "shipments", Type: "shipped"}

// A shipper has a database of its own, and two handlers that each enqueue two follow-ups for each key.
type shipper struct {
	*fixture
	box     *outbox.Outbox
	keys    []string
	failure error                // returned once
	ids     map[string]uuid.UUID // by step, handler, key and number
}

func newShipper(t *testing.T, name string) *shipper {
	t.Helper()
	s := &shipper{fixture: &fixture{t: t}, box: outboxtest.New(t, outbox.Config{}), keys: []string{"a", "b", ""}, ids: map[string]uuid.UUID{}}
	var err error
	s.Consumer, err = consumer.Open(t.Context(), s.box.DB(), deadlock.Allow(s.box.Dialect()), consumer.Config{Name: name, Source: groupSource{name: "orders"}})
	s.must(err)
	for handler := range 2 {
		consumer.Handle(s.Consumer, exported, func(_ context.Context, tx *sql.Tx, step int64) error {
			for i, key := range slices.Repeat(s.keys, 2) {
				// Neither a wrapper nor another context hides the transaction.
				id, err := shipped.Enqueue(t.Context(), s.box, struct{ *sql.Tx }{tx}, key, time.Now())
				if err != nil {
					return err
				}
				s.ids[fmt.Sprintln(step, handler, key, i/len(s.keys))] = id
			}
			failure := s.failure
			s.failure = nil
			return failure
		})
	}
	return s
}

func wantDistinct(t *testing.T, ids []uuid.UUID, want int) {
	t.Helper()
	distinct := slices.Compact(slices.Sorted(slices.Values(uuid.UUIDs(ids).Strings())))
	if len(distinct) != want {
		t.Errorf("got %d distinct ids among %d, want %d", len(distinct), len(ids), want)
	}
}

func TestFollowUpsKeepTheirIDs(t *testing.T) {
	first := newShipper(t, "shipping")
	first.deliver("", exports(1, 2)...)
	for name, prepare := range map[string]func(*shipper){
		"another database": func(*shipper) {},
		"another order":    func(s *shipper) { slices.Reverse(s.keys) },
		"another branch":   func(s *shipper) { s.keys = s.keys[1:] },
		"retry":            func(s *shipper) { s.failure = errors.New("not yet") },
		"deadlock":         func(s *shipper) { s.failure = deadlock.Err },
		"shared":           func(s *shipper) { s.wantVerdict(exports(1, 2), "done") },
		"middleware": func(s *shipper) {
			s.failure = errors.New("not yet")
			s.Use(func(ctx context.Context, _ relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
				_, _ = next(ctx)
				return next(ctx)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShipper(t, "shipping")
			prepare(s)
			s.deliver("", exports(1, 2)...)
			wantDistinct(t, slices.Collect(maps.Values(s.ids)), 8*len(s.keys))
			for which, id := range s.ids {
				if id != first.ids[which] {
					t.Errorf("follow-up %q has the id %v, want %v", which, id, first.ids[which])
				}
			}
		})
	}
}

func TestOtherConsumersAndEditsYieldOtherIDs(t *testing.T) {
	var ids []uuid.UUID
	for _, c := range []struct{ name, edit string }{{"shipping", ""}, {"billing", ""}, {"shipping", "2"}, {"shipping", "3"}} {
		s := newShipper(t, c.name)
		m := exports(1)[0]
		if c.edit != "" {
			m.Payload = []byte("{")
			s.deliver("does not decode", m)
			s.edit(m, c.edit)
		}
		s.deliver("", m)
		ids = slices.AppendSeq(ids, maps.Values(s.ids))
	}
	wantDistinct(t, ids, 4*12)
}

func TestBatchesAndOtherTransactionsGetRandomIDs(t *testing.T) {
	var ids []uuid.UUID
	for range 2 {
		box, elsewhere := outboxtest.New(t, outbox.Config{}), outboxtest.New(t, outbox.Config{})
		f := &fixture{t: t, Consumer: outboxtest.NewConsumer(t, box, consumer.Config{Name: "shipping"})}
		ship := func(ctx context.Context, tx *sql.Tx) error {
			id, err := shipped.Enqueue(ctx, box, tx, "k", time.Time{})
			ids = append(ids, id)
			return err
		}
		consumer.Handle(f.Consumer, stepped, func(ctx context.Context, _ *sql.Tx, _ int64) error { return elsewhere.InTx(ctx, nil, ship) })
		consumer.HandleBatch(f.Consumer, exported, func(ctx context.Context, tx *sql.Tx, _ []int64) error { return ship(ctx, tx) })
		f.deliver("", slices.Concat(steps("k", 1), exports(2))...)
	}
	wantDistinct(t, ids, 4)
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

func TestWaitingFollowUpFailsNoHandler(t *testing.T) {
	s := newShipper(t, "shipping")
	for range 2 {
		s.wantVerdict(exports(1), "done")
		_, err := s.box.DB().ExecContext(t.Context(), "DELETE FROM shipping_inbox")
		s.must(err)
	}
	s.wantRows("outbox", 2*12)
}

// groupSource is a source that only has a name.
type groupSource struct {
	receive.Source
	name string
}

func (s groupSource) String() string { return s.name }

// Tenants have a database each, and consumers of one name. Each answers the same message.
func TestTenantsYieldOtherIDs(t *testing.T) {
	var ids []uuid.UUID
	for _, cfg := range []consumer.Config{{}, {Receive: receive.Config{Name: "a"}}, {Source: groupSource{name: "a"}}, {Source: groupSource{name: "b"}}} {
		cfg.Name = "shipping"
		box := outboxtest.New(t, outbox.Config{})
		f := &fixture{t: t, Consumer: outboxtest.NewConsumer(t, box, cfg)}
		consumer.Handle(f.Consumer, exported, func(ctx context.Context, tx *sql.Tx, _ int64) error {
			id, err := shipped.Enqueue(ctx, box, tx, "k", time.Time{})
			ids = append(ids, id)
			return err
		})
		f.deliver("", exports(1)...)
	}
	wantDistinct(t, ids, 4)
}

// Without a broker's group, two tenants with equal settings can get one message. Only equal answers may share an id.
func TestContentTellsTenantsApart(t *testing.T) {
	hooks, err := webhook.NewSource(webhook.SourceConfig{Unsigned: true})
	if err != nil {
		t.Fatal(err)
	}
	wrapped := receive.Wrap(hooks, func(ctx context.Context, all []receive.Delivery, next func(context.Context, []receive.Delivery) error) error {
		return next(ctx, all)
	})
	for name, source := range map[string]receive.Source{"no source": nil, "webhooks": hooks, "wrapped": wrapped} {
		t.Run(name, func(t *testing.T) {
			var ids []uuid.UUID
			for _, answer := range []struct{ payload, tenant string }{{"1", "eu"}, {"2", "eu"}, {"1", "us"}, {"1", "eu"}} {
				box := outboxtest.New(t, outbox.Config{})
				f := &fixture{t: t, Consumer: outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing", Source: source})}
				consumer.Handle(f.Consumer, exported, func(ctx context.Context, tx *sql.Tx, _ int64) error {
					got, err := box.Enqueue(ctx, tx, outbox.Message{
						Topic: "reports", Type: "report", Payload: []byte(answer.payload), Headers: map[string]string{"tenant": answer.tenant},
					})
					ids = append(ids, got...)
					return err
				})
				f.deliver("", exports(1)...)
			}
			wantDistinct(t, ids[:3], 3)
			wantDistinct(t, ids, 3)
		})
	}
}
