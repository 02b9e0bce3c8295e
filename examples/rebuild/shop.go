package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
)

// A shop plays the customers and the mail server.
type shop struct {
	orders *outbox.Outbox
	placed atomic.Int64 // the number of orders

	mu    sync.Mutex
	mails map[string]string // the order of each mail, by the mail's id
}

func newShop(orders *outbox.Outbox) *shop {
	return &shop{orders: orders, mails: make(map[string]string)}
}

func order(n, cents int64) Order { return Order{ID: fmt.Sprint("order-", n), Cents: cents} }

// makeHistory places 30 orders and changes ten. Then it purges their messages, as a relay does after a day.
func (s *shop) makeHistory(ctx context.Context) {
	const orders, changes = 30, 10
	for n := range int64(orders) {
		check(place(ctx, s.orders, order(n, 700)))
	}
	s.placed.Store(orders)
	for n := range int64(changes) {
		check(change(ctx, s.orders, order(n, 500)))
	}
	purged := 0
	retry(func() error {
		n, err := s.orders.Purge(ctx, time.Second, 0)
		if purged += n; err != nil || purged == orders+changes {
			return err
		}
		return errors.New("the purge waits for the subscribers")
	})
}

// serve plays customers until ctx ends.
func (s *shop) serve(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(250 * time.Millisecond):
			if err := s.visit(context.WithoutCancel(ctx)); err != nil {
				return err
			}
		}
	}
}

// visit places an order. It also changes an older one, or deletes it.
func (s *shop) visit(ctx context.Context) error {
	n := s.placed.Load()
	defer s.placed.Add(1)
	if err := place(ctx, s.orders, order(n, 700)); err != nil {
		return err
	}
	older := order(n-20, n)
	if n%3 == 0 {
		return remove(ctx, s.orders, older)
	}
	return change(ctx, s.orders, older)
}

// awaitCustomers waits for three more visits.
func (s *shop) awaitCustomers() {
	want := s.placed.Load() + 3
	retry(func() error {
		if s.placed.Load() < want {
			return errors.New("no customer comes")
		}
		return nil
	})
}

// mail is a [mailer].
func (s *shop) mail(_ context.Context, id string, o Order) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mails[id] = o.ID
	return nil
}

// wronglyMailed counts the orders that have no mail, or several.
func (s *shop) wronglyMailed() (wrong int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mails := make(map[string]int)
	for _, id := range s.mails {
		mails[id]++
	}
	for n := range s.placed.Load() {
		if mails[order(n, 0).ID] != 1 {
			wrong++
		}
	}
	return wrong
}
