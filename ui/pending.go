package ui

import (
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
)

// ConfirmWithin is how long an operator has to confirm an action after its messages were counted.
// Only the newest 32 actions stay open, over all users and outboxes.
const ConfirmWithin = 15 * time.Minute

// maxPending bounds how many actions wait for their confirmation, in all outboxes of a shop together.
// Each may hold a few megabytes and a file.
const maxPending = 32

// ticket identifies an order. Only the confirmation page knows its random name, so a forged request cannot confirm it.
type ticket struct {
	page              *Page
	who, action, name string
}

func (p *Page) ticket(r *http.Request, action, name string) ticket {
	return ticket{page: p, who: whoOf(r), action: action, name: name}
}

// order is an action awaiting confirmation. It has a selection, or else shown has a change.
type order struct {
	ticket    ticket
	shown     confirmData
	selection *outbox.Selection
	expiry    *time.Timer
}

// close frees an order that is no longer pending.
func (o *order) close() {
	o.expiry.Stop()
	if o.selection != nil {
		_ = o.selection.Close() // it only removes a temporary file
	}
}

// keep makes o pending for the user of r, and gives it a name.
func (p *Page) keep(r *http.Request, o *order) {
	o.shown.Order = rand.Text()
	o.ticket = p.ticket(r, o.shown.Name, o.shown.Order)
	p.pending.add(o)
}

// pending holds orders until they are taken, expire, or must make room.
type pending struct {
	mu     sync.Mutex
	orders []*order // oldest first
}

func (p *pending) add(o *order) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.orders) == maxPending {
		p.drop(0)
	}
	o.expiry = time.AfterFunc(ConfirmWithin, func() { p.expire(o) })
	p.orders = append(p.orders, o)
}

func (p *pending) expire(o *order) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.orders, o)
	if i >= 0 {
		p.drop(i)
	}
}

// drop closes and removes an order. The caller holds p.mu.
func (p *pending) drop(i int) {
	p.orders[i].close()
	p.orders = slices.Delete(p.orders, i, i+1)
}

// take removes an order, so that it runs only once. The caller must close it.
func (p *pending) take(t ticket) (*order, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, o := range p.orders {
		if o.ticket == t {
			p.orders = slices.Delete(p.orders, i, i+1)
			return o, true
		}
	}
	return nil, false
}

// shown returns what the page has shown of an order.
func (p *pending) shown(t ticket) (confirmData, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.orders {
		if o.ticket == t {
			return o.shown, true
		}
	}
	return confirmData{}, false
}
