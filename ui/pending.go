package ui

import (
	"context"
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

// These limits hold for all outboxes of a shop together.
const (
	// maxPending bounds how many actions wait for their confirmation. Each may hold a few megabytes and a file.
	maxPending = 32
	// maxResults bounds how many actions are remembered after their end.
	maxResults = 64
)

// ticket identifies an order. Only its own page knows its random name, so a forged request cannot confirm it.
type ticket struct{ root, who, action, name string }

func (p *Page) ticket(r *http.Request, name string) ticket {
	return ticket{root: p.path, who: whoOf(r), action: r.PathValue("action"), name: name}
}

// path returns the path of the order's page.
func (t ticket) path() string { return t.root + "act/" + t.action + "/" + t.name }

// A stage is how far an order has come.
type stage int

const (
	asked stage = iota
	running
	ended
)

// order is an action, from the question to its result. It has a selection, or else shown has a change.
type order struct {
	ticket ticket
	page   *Page // only this one may carry it out: a shop's name can come to mean other tables
	stage  stage
	shown  confirmData
	// selection is nil once the order has ended.
	selection *outbox.Selection
	expiry    *time.Timer

	confirmed time.Time
	stop      context.CancelFunc // interrupts a running order
	result    result
}

// free closes the selection.
func (o *order) free() {
	o.expiry.Stop()
	if o.selection != nil {
		_ = o.selection.Close() // it only removes a temporary file
		o.selection = nil
	}
}

// ask keeps o for the user of r, and leads to its page. That page has an address of its own, so that a
// reload and Back show this order, and select nothing anew.
func (p *Page) ask(w http.ResponseWriter, r *http.Request, o *order) {
	o.shown.Order = rand.Text()
	o.page, o.ticket = p, ticket{p.path, whoOf(r), o.shown.Name, o.shown.Order}
	p.pending.add(o)
	http.Redirect(w, r, o.ticket.path(), http.StatusSeeOther)
}

// pending holds orders until they expire unconfirmed, or must make room. Its methods return copies.
type pending struct {
	mu     sync.Mutex
	orders []*order // oldest first
}

func (p *pending) add(o *order) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o.expiry = time.AfterFunc(ConfirmWithin, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.drop(func(other *order) bool { return other == o && o.stage == asked })
	})
	p.orders = append(p.orders, o)
	p.keepNewest(maxPending, asked)
}

// keepNewest drops the orders of a stage, except the newest n. The caller holds p.mu.
func (p *pending) keepNewest(n int, s stage) {
	excess := -n
	for _, o := range p.orders {
		if o.stage == s {
			excess++
		}
	}
	p.drop(func(o *order) bool {
		if o.stage == s {
			excess--
		}
		return o.stage == s && excess >= 0
	})
}

// drop frees and removes the orders that match, oldest first. The caller holds p.mu.
func (p *pending) drop(match func(*order) bool) {
	kept := p.orders[:0:0]
	for _, o := range p.orders {
		if match(o) {
			o.free()
		} else {
			kept = append(kept, o)
		}
	}
	p.orders = kept
}

// with calls f for the order with the ticket, and returns that order as it was before.
func (p *pending) with(page *Page, t ticket, f func(*order)) (before order, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.orders, func(o *order) bool { return o.ticket == t && (o.stage != asked || o.page == page) })
	if i < 0 {
		return order{}, false
	}
	before = *p.orders[i]
	f(p.orders[i])
	return before, true
}

func (p *pending) find(page *Page, t ticket) (order, bool) {
	return p.with(page, t, func(*order) {})
}

// confirm starts an order. The result's stage is asked only for the first call, whose caller must carry it out and call end.
func (p *pending) confirm(page *Page, t ticket, why string, stop context.CancelFunc) (order, bool) {
	return p.with(page, t, func(o *order) {
		if o.stage == asked {
			o.stage, o.shown.Why, o.confirmed, o.stop = running, why, time.Now(), stop
		}
	})
}

// end stores the result of a running order.
func (p *pending) end(page *Page, t ticket, r result) {
	p.with(page, t, func(o *order) {
		o.free()
		o.stage, o.result = ended, r
		if r.changed > 0 {
			o.shown.Edit = nil // forget the payload
		}
		p.keepNewest(maxResults, ended)
	})
}
