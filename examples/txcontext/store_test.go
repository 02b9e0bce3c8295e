package txcontext

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

var (
	Requested = outbox.Event[int]{Topic: "requests", Type: "order.requested"}
	Placed    = outbox.Event[int]{Topic: "orders", Type: "order.placed"}

	errRefused = errors.New("refused")
)

// A shop is a service on a Store. All its messages have one key, so they have one order.
type shop struct {
	*Store

	mu      sync.Mutex
	wakeUps []int // for each wake-up, the number of orders that had been committed
}

func newShop(t *testing.T, box *outbox.Outbox) *shop {
	s := &shop{Store: NewStore(box)}
	_, err := box.Migrate(t.Context())
	check(t, err)
	_, err = s.Exec(t.Context(), "CREATE TABLE orders (id integer PRIMARY KEY)")
	check(t, err)
	t.Cleanup(box.OnWake(func() {
		n := s.committed(t)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.wakeUps = append(s.wakeUps, n)
	}))
	return s
}

// Place stores an order and its message. The message's id depends only on the order's.
func (s *shop) Place(ctx context.Context, id int) error {
	return s.WithTx(ctx, func(ctx context.Context) error {
		if _, err := s.Exec(ctx, fmt.Sprintf("INSERT INTO orders VALUES (%d)", id)); err != nil {
			return err
		}
		return s.announce(ctx, id)
	})
}

func (s *shop) announce(ctx context.Context, id int) error {
	m, err := Placed.Message("customer-1", id)
	if err != nil {
		return err
	}
	m.ID = uuid.NewSHA1(uuid.NameSpaceOID, m.Payload)
	return s.Enqueue(ctx, m)
}

// placeAndFail places orders in one call of WithTx, which then fails.
func (s *shop) placeAndFail(ctx context.Context, t *testing.T, ids ...int) {
	t.Helper()
	wantError(t, errRefused, s.WithTx(ctx, func(ctx context.Context) error {
		for _, id := range ids {
			check(t, s.Place(ctx, id))
		}
		return errRefused
	}))
}

// committed counts the orders that another connection sees.
func (s *shop) committed(t *testing.T) (n int) {
	if err := s.box.DB().QueryRowContext(t.Context(), "SELECT count(*) FROM orders").Scan(&n); err != nil {
		t.Error(err)
	}
	return n
}

// wantWakeUps takes, for each wake-up so far, the number of orders that must have been committed before it.
func (s *shop) wantWakeUps(t *testing.T, want ...int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.wakeUps, want) {
		t.Fatalf("the wake-ups found %v committed orders, want %v", s.wakeUps, want)
	}
}

// wantOrders drains the outbox, and compares its messages and the number of stored orders with want.
func (s *shop) wantOrders(t *testing.T, want ...int) []relay.Message {
	t.Helper()
	messages := outboxtest.Published(t, s.box)
	var got []int
	for _, m := range messages {
		id, err := Placed.Decode(m.Payload)
		check(t, err)
		got = append(got, id)
	}
	if n := s.committed(t); !slices.Equal(got, want) || n != len(want) {
		t.Fatalf("published %v and stored %d orders, want %v", got, n, want)
	}
	return messages
}

func wantError(t *testing.T, want, got error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func TestNothingIsSentWithoutACommit(t *testing.T) {
	onEngines(t, outbox.Config{}, func(t *testing.T, s *shop) {
		s.placeAndFail(t.Context(), t, 1, 2)
		wantError(t, errNoTx, s.announce(t.Context(), 3))
		check(t, s.WithTx(t.Context(), func(context.Context) error { return nil }))
		s.wantWakeUps(t)
		s.wantOrders(t)
	})
}

func TestSavepointDropsOnlyItsMessages(t *testing.T) {
	for _, revisions := range []bool{false, true} {
		t.Run(fmt.Sprint("revisions=", revisions), func(t *testing.T) {
			onEngines(t, outbox.Config{Revisions: revisions}, func(t *testing.T, s *shop) {
				check(t, s.WithTx(t.Context(), func(ctx context.Context) error {
					s.placeAndFail(ctx, t, 1) // the key's first message
					check(t, s.Place(ctx, 2))
					s.placeAndFail(ctx, t, 3, 4)
					check(t, s.Place(ctx, 5))
					wantError(t, outbox.ErrDuplicateID, s.WithTx(ctx, func(ctx context.Context) error { return s.announce(ctx, 2) }))
					return s.Place(ctx, 3) // its message's id is free again
				}))
				for i, m := range s.wantOrders(t, 2, 5, 3) {
					if revisions && m.Revision != int64(i+1) {
						t.Errorf("message %d has revision %d", i+1, m.Revision)
					}
				}
			})
		})
	}
}

func TestInterruptedSavepointIsRolledBack(t *testing.T) {
	onEngines(t, outbox.Config{}, func(t *testing.T, s *shop) {
		check(t, s.WithTx(t.Context(), func(ctx context.Context) error {
			short, cancel := context.WithCancel(ctx)
			defer cancel()
			wantError(t, context.Canceled, s.WithTx(short, func(context.Context) error {
				defer cancel()
				return s.Place(ctx, 1)
			}))
			func() {
				defer func() { _ = recover() }()
				check(t, s.WithTx(ctx, func(ctx context.Context) error {
					check(t, s.Place(ctx, 2))
					panic(errRefused)
				}))
			}()
			return s.Place(ctx, 3)
		}))
		s.wantOrders(t, 3)
	})
}

// The statement ROLLBACK does what MySQL does at a deadlock.
func TestLostSavepointEndsTheTransaction(t *testing.T) {
	onEngines(t, outbox.Config{}, func(t *testing.T, s *shop) {
		wantError(t, sql.ErrTxDone, s.WithTx(t.Context(), func(ctx context.Context) error {
			check(t, s.Place(ctx, 1))
			wantError(t, errRefused, s.WithTx(ctx, func(ctx context.Context) error {
				_, err := s.Exec(ctx, "ROLLBACK")
				check(t, err)
				return errRefused
			}))
			return s.announce(ctx, 1)
		}))
		s.wantOrders(t)
	})
}

func TestOutermostCommitWakesTheRelay(t *testing.T) {
	onEngines(t, outbox.Config{}, func(t *testing.T, s *shop) {
		var broker outboxtest.Publisher
		r, err := relay.New(s.box, &broker, relay.Config{PollMin: time.Hour, PollMax: time.Hour})
		check(t, err)
		ctx, stop := context.WithTimeout(t.Context(), await.Patience)
		stopped := make(chan error, 1)
		go func() { stopped <- r.Run(ctx) }()
		defer func() { stop(); check(t, <-stopped) }()

		var wakeUps []int
		for _, n := range []int{2, 4} { // the relay's first poll may find the first two messages
			check(t, s.WithTx(ctx, func(ctx context.Context) error {
				check(t, s.Place(ctx, n-1))
				check(t, s.Place(ctx, n))
				s.wantWakeUps(t, wakeUps...)
				return nil
			}))
			wakeUps = append(wakeUps, n)
			s.wantWakeUps(t, wakeUps...)
			_, err := broker.Wait(ctx, n)
			check(t, err)
		}
	})
}

func TestHandlerCallsTheService(t *testing.T) {
	onEngines(t, outbox.Config{}, func(t *testing.T, s *shop) {
		c := outboxtest.NewConsumer(t, s.box, consumer.Config{Name: "shop"})
		consumer.Handle(c, Requested, func(ctx context.Context, tx *sql.Tx, id int) error {
			return s.Place(Join(ctx, tx), id)
		})
		// A second handler rolls the first attempt back, after Place has returned.
		var once sync.Once
		consumer.Handle(c, Requested, func(context.Context, *sql.Tx, int) (err error) {
			once.Do(func() { err = errRefused })
			if s.committed(t) > 0 {
				t.Error("the order was committed before the handler's transaction")
			}
			return err
		})
		m, err := Requested.Message("customer-1", 1)
		check(t, err)
		m.ID = uuid.New()
		check(t, outboxtest.Deliver(t.Context(), c, m, m))
		s.wantWakeUps(t, 1)
		s.wantOrders(t, 1)
	})
}

// The manual warns of this. On SQLite, the second transaction would wait for the first.
func TestInTxDoesNotJoin(t *testing.T) {
	onEngines(t, outbox.Config{}, func(t *testing.T, s *shop) {
		if s.box.Dialect().Capabilities().SingleWriter {
			t.Skip("the engine has a single writer")
		}
		wantError(t, errRefused, s.WithTx(t.Context(), func(ctx context.Context) error {
			check(t, s.box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error { return s.Place(Join(ctx, tx), 1) }))
			return errRefused
		}))
		s.wantOrders(t, 1)
	})
}
